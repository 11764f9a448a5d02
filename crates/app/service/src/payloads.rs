//! Runs the gateway's tasks for the payload store, and finds the problems that `check` reports about it.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::settings::WorkerQueue;
use hookgate_config_file::{Problem, Role, Settings};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::Tenants;
use hookgate_interfaces::inspect::Retention;
use hookgate_payloads::{Directory, PayloadLocation, SPILL_PREFIX};
use hookgate_telemetry::target;
use tokio::task::{JoinSet, spawn_blocking};

use super::backends::Backends;
use super::unused_bodies::BodyCollector;

/// The time by which a large body outlives the retention of its message.
const RETENTION_MARGIN: Duration = Duration::from_hours(24);

/// The interval between clean-ups of the database, whose disk also holds the queue.
const DATABASE_CLEANUP_INTERVAL: Duration = Duration::from_mins(1);

/// The interval between clean-ups of a directory.
const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);

/// Reads the spill, and starts draining it and cleaning up. The tasks run until the result is dropped.
pub(super) async fn start(gateway: &Arc<Gateway<Backends>>, settings: &Settings) -> JoinSet<()> {
    let collector = BodyCollector::new(gateway, settings.consumers.is_some());
    let mut tasks: JoinSet<()> = Arc::clone(gateway).open_spill().await.into_iter().collect();
    tasks.extend(collector.map(BodyCollector::run));
    if let Some(directory) = gateway
        .messages
        .payloads
        .as_ref()
        .and_then(|store| store.location().directory())
    {
        let gateway = Arc::clone(gateway);
        let directory = Directory::new(directory);
        tasks.spawn(async move {
            loop {
                let gateway = Arc::clone(&gateway);
                let directory = directory.clone();
                let earliest_sent_at = gateway.backend.earliest_sent_at(gateway.clock.wall_ms()).await;
                let task = spawn_blocking(move || clean_up(&gateway, &directory, earliest_sent_at));
                if let Ok(Err(error)) = task.await {
                    tracing::warn!(target: target::MONITOR, %error, "expired objects cannot be removed from the payload store");
                }
                tokio::time::sleep(CLEANUP_INTERVAL).await;
            }
        });
    }
    if let Some(store) = gateway.messages.payloads.clone()
        && matches!(store.location(), PayloadLocation::Postgres { .. })
    {
        tasks.spawn(async move {
            loop {
                // The store logs its failures.
                let _ = store.expire_large().await;
                tokio::time::sleep(DATABASE_CLEANUP_INTERVAL).await;
            }
        });
    }
    tasks
}

/// Removes the expired bodies, except those that a message sent since `earliest_sent_at` may refer to.
fn clean_up(
    gateway: &Gateway<Backends>,
    directory: &Directory,
    earliest_sent_at: u64,
) -> std::io::Result<()> {
    let to_system_time = |ms| UNIX_EPOCH + Duration::from_millis(ms);
    let now = gateway.clock.wall_ms();
    let retention = gateway.messages.queue_limits.load().retention;
    directory.clean_up(to_system_time(now), |written| {
        retention.is_some_and(|retention| {
            written + retention.total() + RETENTION_MARGIN < to_system_time(now)
        }) && written + RETENTION_MARGIN < to_system_time(earliest_sent_at)
    })
}

/// Warns of each source that loses events during an outage, unless it says `overload = "reject"`.
pub(super) fn unprotected_sources(settings: &Settings, tenants: &Tenants) -> Vec<Problem> {
    let message =
        "the provider never retries and the source has no spill, so each 429 or 503 loses an event";
    let hint = "add a [payloads] section, in which such events wait";
    let warnings = settings.sources.iter().filter_map(|written| {
        let source = tenants.find(written.tenant.as_str(), written.name.as_str())?;
        let manifest = source.state.as_ref().ok()?.plugin.manifest();
        let is_unprotected =
            written.overload.is_none() && !source.policy.spills && manifest.never_retries();
        is_unprotected.then(|| Problem::warning(written.path(), message).hint(hint))
    });
    warnings.collect()
}

/// Returns the store, unless it is inside the queue's directory, which has its own checks.
fn separate_store(settings: &Settings) -> Option<&PayloadLocation> {
    let queue_directory = settings.backend.queue_directory();
    settings.payloads.as_ref().filter(|location| {
        queue_directory.is_none() || location.directory().and_then(Path::parent) != queue_directory
    })
}

/// Tries the store, and compares a bucket's lifecycle rules with the retention that a remote queue has `reported`.
pub(super) fn inspect(
    settings: &Settings,
    environment: &impl Environment,
    reported: Option<Retention>,
) -> Vec<Problem> {
    let key_path = || KeyPath::new(&["payloads"]);
    let backend = &settings.backend;
    let is_checked = separate_store(settings).is_some() && settings.role != Role::Worker;
    let Some(location) = settings
        .payload_location(environment)
        .filter(|_| is_checked)
    else {
        return Vec::new();
    };
    let policy = &backend.policy;
    // No lifecycle rule is long enough for a queue that keeps its messages until they are consumed.
    let retention = match settings.worker_queue {
        WorkerQueue::Sqs { .. } => reported.or(backend.queue.longest_retention()),
        _ => policy
            .effective_retention()
            .filter(|_| policy.expires && policy.dead_expires),
    };
    let warnings = async {
        location
            .check(SPILL_PREFIX)
            .await
            .map_err(|error| error.to_string())?;
        Ok(location
            .lifecycle_warnings(retention.map(|retention| retention.total() + RETENTION_MARGIN))
            .await)
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    match runtime
        .map_err(|error| error.to_string())
        .and_then(|runtime| runtime.block_on(warnings))
    {
        Ok(warnings) => warnings
            .into_iter()
            .map(|message| Problem::warning(key_path(), message))
            .collect(),
        Err(error) => vec![Problem::error(key_path(), error)],
    }
}
