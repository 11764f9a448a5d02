//! Validates a configuration by running the startup stages without serving. Collects every problem with the file, its
//! plugins, its secrets and its backends.
//!
//! A check opens no listener and only reads the stores, so it can run while a gateway is using the same configuration.

mod permissions;
mod postgres_queue;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config_file::aws_environment::{AwsEnvironment, OFFLINE_ERROR};
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::worker::history::check_history;
use hookgate_config_file::{LoadedConfig, Problem, Problems, Role, Severity, WorkerParts};
use hookgate_history::HistorySettings;
use hookgate_ingest::tenants::Tenants;
use hookgate_interfaces::inspect::Retention;
use hookgate_listeners::client;
use hookgate_plugin_host::SandboxError;
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_providers::registry::Registry;
use hookgate_repair::damage;
use hookgate_telemetry::{SharedTelemetry, Telemetry};
use tokio::time::timeout;

use super::backends::Backends;
use super::start::{self, GatewayParts, ProblemPolicy, StartInputs, StartStage};
use super::{api, monitor, payloads, stores};

/// The total time limit for inspecting the backends.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The time limit for fetching the metrics of a running gateway.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(1);

/// Selects how much a [`check`] examines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckScope {
    /// Checks only the configuration, its plugins and the secrets on this machine.
    Offline,
    /// Also checks the claim store, the queue, the worker's databases, secrets in AWS and the metrics of a running gateway.
    Online,
    /// Also tries every other call that the role needs.
    Live,
}

/// The policy for checks. It collects all problems, and stops only if a later stage cannot run.
struct CheckPolicy {
    problems: Problems,
    /// Whether an error in `[plugins]` may be the reason why no plugin file was loaded. If so, missing plugins are not
    /// reported again for each source.
    lacks_plugins: bool,
}

impl ProblemPolicy for CheckPolicy {
    type Refusal = Problems;

    fn validate(&mut self, stage: StartStage, mut found: Problems) -> Result<(), Problems> {
        if stage == StartStage::Configuration {
            self.lacks_plugins = found.has_errors_in(&["plugins"]);
        }
        if stage == StartStage::Sources && self.lacks_plugins {
            // Still report a misspelled plugin name, which the error in `[plugins]` does not explain.
            let is_typo_hint = |hint: &String| hint.starts_with("did you mean");
            found.retain(|problem| {
                problem.hint.as_ref().is_some_and(is_typo_hint)
                    || !matches!(problem.path.keys(), [_, _, _, _, key] if key == "plugin")
            });
        }
        add_problems(&mut self.problems, found);
        Ok(())
    }

    fn unreadable_config_error(&mut self, found: Problems) -> Problems {
        found
    }

    fn sandbox_error(&mut self, error: &SandboxError) -> Problems {
        let mut all_problems = self.problems.clone();
        all_problems.add(Problem::error(
            KeyPath::new(&["plugins"]),
            error.to_string(),
        ));
        all_problems
    }

    fn validate_plugins(&mut self, plugins: &Registry) -> Result<(), Problems> {
        self.lacks_plugins &= plugins.names().all(|name| plugins.file(name).is_none());
        Ok(())
    }
}

/// Adds problems to `all`. A secret that was not read because of `--offline` is only a note.
fn add_problems(all: &mut Problems, mut found: Problems) {
    let is_skipped_offline = |problem: &Problem| problem.what.ends_with(OFFLINE_ERROR);
    for unasked in found.iter().filter(|problem| is_skipped_offline(problem)) {
        let note = Problem {
            severity: Severity::Note,
            ..unasked.clone()
        };
        if !all.iter().any(|known| *known == note) {
            all.add(note);
        }
    }
    found.retain(|problem| !is_skipped_offline(problem));
    all.extend_new(found);
}

/// Returns every problem with a configuration. Runs the startup stages, and then queries the backends unless `scope` is
/// [`CheckScope::Offline`].
///
/// # Panics
///
/// Panics if called from an asynchronous task with another scope or with a configuration in S3, because it then
/// blocks on its own Tokio runtime.
pub fn check(file: &Path, scope: CheckScope) -> Problems {
    check_role(file, scope, Role::All)
}

/// Like [`check`], for a process that runs only one part of the configuration.
pub fn check_role(file: &Path, scope: CheckScope, role: Role) -> Problems {
    let clock: SharedClock = Arc::new(SystemClock);
    let telemetry: SharedTelemetry = Arc::new(Telemetry::default());
    let inputs = StartInputs {
        role,
        has_worker: false,
        clock: &clock,
        telemetry: &telemetry,
        running: None,
    };
    let mut policy = CheckPolicy {
        problems: Problems::of(file),
        lacks_plugins: false,
    };
    let mut aws_environment = AwsEnvironment::with_config_text(file);
    if scope == CheckScope::Offline {
        aws_environment.go_offline();
    }
    let parts = match start::assemble(file, &inputs, &mut aws_environment, &mut policy) {
        Ok(parts) => parts,
        Err(problems) => return problems,
    };
    let loaded = &parts.loaded;
    let mut problems = policy.problems;
    problems.extend(loaded.with_line_numbers(deduplication_notes(loaded, &parts.tenants)));
    let mut extra_problems = problems.none();
    extra_problems.add_all(loaded.settings.ignored_proxies());
    extra_problems.add_all(Vec::from_iter(
        hookgate_trace::problem().map(|message| Problem::warning(KeyPath::new(&[]), message)),
    ));
    extra_problems.add_all(stores::unshared_store_warnings(&loaded.settings));
    extra_problems.add_all(payloads::unprotected_sources(
        &loaded.settings,
        &parts.tenants,
    ));

    problems.extend(loaded.with_line_numbers(extra_problems));
    if !problems.has_errors_in(&["store", "queue"]) {
        problems.extend(loaded.check_embedded_limits());
    }
    let history = loaded
        .history(&aws_environment)
        .unwrap_or_else(|history_problems| {
            add_problems(&mut problems, history_problems);
            None
        });
    if scope != CheckScope::Offline {
        check_online(
            &parts,
            history.as_ref(),
            scope,
            &mut aws_environment,
            &mut problems,
        );
    }
    problems
}

/// Adds the problems of the stores and backends.
fn check_online(
    parts: &GatewayParts,
    history: Option<&HistorySettings>,
    scope: CheckScope,
    fetched: &mut AwsEnvironment,
    problems: &mut Problems,
) {
    let loaded = &parts.loaded;
    let mut found = problems.none();
    found.add_all(history.and_then(check_history).into_iter().collect());
    if let (Some(control), None) = (&parts.control, &parts.control_database_error) {
        found.add_all(api::check::all_problems(loaded, control));
        found.add_all(api::check::plugin_problems(
            control,
            &parts.registry,
            &loaded.settings.pins,
        ));
    }
    problems.extend(loaded.with_line_numbers(found));
    problems.extend(loaded.check_database_directories());
    let knows_backends = !problems.has_errors_in(&["store", "queue", "aws"]);
    let (mut found, retention) = if knows_backends && loaded.settings.backend.is_remote() {
        inspect_backends(loaded, fetched)
    } else {
        (problems.none(), None)
    };
    found.add_all(damage::problems(&loaded.settings));
    found.add_all(stores::problems(&loaded.settings, fetched));
    found.add_all(payloads::inspect(&loaded.settings, fetched, retention));
    problems.extend(loaded.with_line_numbers(found));
    if let Some(worker) = parts.worker.as_ref().filter(|_| knows_backends) {
        problems.extend_new(inspect_worker_backends(loaded, worker));
    }
    problems.extend(unstable_id_problems(loaded, fetched));
    if scope == CheckScope::Live && knows_backends {
        let control = parts.control.as_ref();
        let stores = [
            ("history", history.map(|history| &history.location)),
            ("api", control.map(|control| &control.location)),
        ];
        problems.extend(permissions::check(
            loaded,
            parts.worker.as_ref(),
            &stores,
            fetched,
        ));
    }
}

/// Returns a note for each source that explains how its events are identified for deduplication.
fn deduplication_notes(loaded: &LoadedConfig, tenants: &Tenants) -> Problems {
    let mut notes = loaded.problems.none();
    for settings in loaded.settings.sources.as_slice() {
        let source = tenants.find(settings.tenant.as_str(), settings.name.as_str());
        if let Some(rule) =
            source.and_then(|source| hookgate_config_file::describe_identity_rule(source))
        {
            notes.add(Problem::note(settings.path(), rule));
        }
    }
    notes
}

/// Warns about sources whose event ids seem to change between retries, according to the metrics of a running gateway.
/// Returns no problems if no gateway is running.
fn unstable_id_problems(loaded: &LoadedConfig, fetched: &AwsEnvironment) -> Problems {
    let mut problems = loaded.problems.none();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let Ok(runtime) = runtime else {
        return problems;
    };
    let (token, _) = loaded.admin_token(fetched);
    let metrics = runtime.block_on(async {
        let request = client::get_as(token.as_ref(), loaded.settings.admin_listen, "/metrics");
        timeout(GATEWAY_TIMEOUT, request).await.ok()?.ok()
    });
    let Some((_, metrics)) = metrics else {
        return problems;
    };
    let metrics = String::from_utf8_lossy(&metrics);
    for source in loaded.settings.sources.as_slice() {
        let name = hookgate_telemetry::unstable_ids_series(&source.tenant, &source.name);
        let line = metrics.lines().find_map(|line| line.strip_prefix(&name));
        let count = line
            .and_then(|count| count.trim().parse().ok())
            .unwrap_or(0_u64);
        if count > 0 {
            let message = format!(
                "{count} events had a body that arrived with a different id minutes earlier: the provider's retries \
                 may carry new ids, so each retry would be queued as a separate event"
            );
            problems.add(Problem::warning(source.path(), message).hint(
                "in `options`, choose an id that stays the same across retries, or omit the id and set \
                 `no_event_id = \"hash\"` to identify events by their content",
            ));
        }
    }
    problems
}

/// Inspects the worker's queue, parking store and databases.
fn inspect_worker_backends(loaded: &LoadedConfig, worker: &WorkerParts) -> Problems {
    let WorkerParts {
        plan,
        queues,
        database_queue,
        ..
    } = worker;
    let mut problems = loaded.problems.none();
    let queue_policy = database_queue
        .as_ref()
        .map_or(&loaded.settings.backend.policy, |queue| &queue.policy);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let found = match (runtime, queues) {
        (Ok(runtime), Some(queues)) => runtime.block_on(Box::pin(plan.check_remote(queues))),
        (Ok(runtime), None) => {
            if let Some(queue) = database_queue {
                problems.extend(
                    runtime.block_on(Box::pin(postgres_queue::problems(loaded, plan, queue))),
                );
            }
            runtime.block_on(Box::pin(
                plan.check_local(queue_policy.retention, queue_policy.dead_retention),
            ))
        }
        (Err(error), _) => vec![Problem::error(KeyPath::new(&["worker"]), error.to_string())],
    };
    problems.add_all(found);
    loaded.with_line_numbers(problems)
}

/// Inspects the remote backends and returns the problems found, and the queue's retention.
fn inspect_backends(
    loaded: &LoadedConfig,
    fetched: &AwsEnvironment,
) -> (Problems, Option<Retention>) {
    let settings = &loaded.settings;
    let mut problems = loaded.problems.none();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            problems.add(Problem::error(KeyPath::new(&["store"]), error.to_string()));
            return (problems, None);
        }
    };
    let backend_findings = runtime.block_on(async {
        let open_result = Backends::open_remote(settings, fetched).await;
        let remote_backends = open_result.map_err(|error| error.to_string())?;
        let backend_findings = timeout(TIMEOUT, remote_backends.inspect()).await;
        backend_findings.map_err(|_| "the backends did not respond in time".to_owned())
    });
    match backend_findings {
        Ok(backend_findings) => (
            monitor::problems(loaded, &backend_findings, |_| true),
            backend_findings.queue.map(|facts| facts.retention),
        ),
        Err(error) => {
            problems.add(Problem::error(KeyPath::new(&["store"]), error));
            (problems, None)
        }
    }
}
