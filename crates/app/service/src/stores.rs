//! Keeps a missing, emptied or foreign store from being mistaken for a new one.
//!
//! The embedded queue and the parking store record each other's ids. `comparison` has the rules, `pair` applies them
//! without changing anything, and `guard` applies them in a running process and writes the records. `accept` is the
//! operator's way to continue after a loss. `directories` covers the stores whose loss does not stop delivery.
//! For SQS and PostgreSQL, `control_record` takes the place of the queue's record. `previous` finds the events in stores that
//! are no longer configured. `migration` upgrades the stores on this machine.

mod accept;
mod comparison;
mod control_record;
mod directories;
mod guard;
mod migration;
mod pair;
mod previous;

pub use accept::{accept_parking_loss, accept_queue_loss};
pub(super) use guard::StoreGuard;
use hookgate_api::ControlSettings;
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::settings::WorkerQueue;
use hookgate_config_file::{Problem, Role, Settings};
use hookgate_embedded::identity::QueueIdentity;
pub(super) use migration::migrate_local;
pub use pair::{IdentityError, StorePair};
pub(super) use previous::expect_no_stranded_events;

/// Returns the stores that a running process compares. They include a control store whose secrets are still unusable.
pub(super) fn guarded_pair(
    settings: &Settings,
    environment: &impl Environment,
    control: Option<&ControlSettings>,
) -> Option<StorePair> {
    let location = control.map(|control| control.location.clone());
    Some(
        StorePair::from_settings(settings, environment)?.with_control(
            settings,
            environment,
            location,
        ),
    )
}

/// Warns of each store on this machine that the other processes of a shared queue would need too.
pub(super) fn unshared_store_warnings(settings: &Settings) -> Vec<Problem> {
    let is_shared = match &settings.worker_queue {
        WorkerQueue::Local => false,
        WorkerQueue::Sqs { .. } | WorkerQueue::Postgres(_) => true,
        // Processes beside the gateway's database use the same directories.
        WorkerQueue::Listener { directory, .. } => {
            !directory.as_ref().is_some_and(|path| path.exists())
        }
    };
    if !is_shared {
        return Vec::new();
    }
    let sections = &settings.worker.sections;
    let has_worker = sections.delivers() && settings.role != Role::Gateway;
    hookgate_worker::hosted::LocalStores {
        parking: has_worker && sections.parking_directory().is_some(),
        history: sections.history_directory().is_some(),
        payloads: settings
            .payloads
            .as_ref()
            .is_some_and(|store| store.directory().is_some()),
    }
    .warnings()
}

/// Warns if the queue's record of the other stores cannot be read. The next change replaces it.
pub(super) fn damaged_record_problems(settings: &Settings) -> Vec<Problem> {
    let queue = settings
        .embedded_queue()
        .filter(|queue| QueueIdentity::is_damaged(queue));
    Vec::from_iter(queue.map(|queue| {
        let message = format!(
            "the file IDENTITY in {} is damaged or unreadable, so the queue records the stores that it finds",
            queue.display()
        );
        Problem::warning(KeyPath::new(&["queue"]), message)
    }))
}

/// Records the history and payload directories, and returns the warnings for a start. Call this before either is used.
pub(super) fn prepare_directories(settings: &Settings) -> Vec<Problem> {
    let problems = [
        unshared_store_warnings(settings),
        directories::problems(settings),
    ]
    .concat();
    directories::record(settings);
    problems
}

/// Returns the findings of `check`. They are warnings, because the command may run on another machine than the gateway.
pub(super) fn problems(settings: &Settings, environment: &impl Environment) -> Vec<Problem> {
    let mut problems = directories::problems(settings);
    problems.extend(damaged_record_problems(settings));
    if let Some(pair) = StorePair::from_settings(settings, environment) {
        let warning = |message| Problem::warning(KeyPath::new(&["parking"]), message);
        problems.extend(pair.findings().into_iter().map(warning));
        let stranded = pair::block_on(expect_no_stranded_events(settings, &pair, environment));
        problems.extend(
            stranded
                .err()
                .map(|error| Problem::warning(KeyPath::new(&[]), error.to_string())),
        );
    }
    problems
}
