//! Restricts a configuration to one role, so that a process reads no secrets and opens no files of the other role.

use std::path::Path;

use hookgate_net::address::connectable;
use hookgate_worker::hosted::LocalStores;

use super::LoadedConfig;
use super::limits::warn_of_separate_file;
use super::listen::ConsumerSettings;
use super::problem::{KeyPath, Problem, Severity};
use super::settings::{PluginDirectory, QueueSettings, Role, Settings, StoreSettings, WorkerQueue};
use crate::worker::file::Parking;

impl LoadedConfig {
    /// Removes the settings that `role` does not use, and adds the problems that depend on the role.
    #[must_use]
    pub fn for_role(mut self, role: Role) -> Self {
        let mut role_problems = self.problems.none();
        role_problems.add_all(role_problem(&self.settings, role).into_iter().collect());
        let sections = &self.settings.worker.sections;
        if role != Role::Gateway
            && sections.delivers()
            && !sections.has_chosen_parking()
            && matches!(self.settings.worker_queue, WorkerQueue::Sqs { .. })
        {
            role_problems.add(Parking::missing_choice());
        }
        self.settings.role = role;
        let mut limits = self.parking_limits.clone();
        // The limits of the API's tenants are not in the file.
        limits.extend(self.settings.api.as_ref().map(|_| KeyPath::new(&["api"])));
        warn_of_separate_file(&self.settings, &limits, &mut role_problems);
        if lacks_disk_shares(&self.settings) {
            role_problems.add(LocalStores::missing_disk_shares());
        }
        let role_problems = self.with_line_numbers(role_problems);
        self.problems.extend_new(role_problems);
        match role {
            Role::All => {}
            Role::Gateway => self.settings.worker.secrets.clear(),
            Role::Worker => {
                remove_gateway(&mut self.settings);
                // A worker serves no API and needs no sources.
                let unused = [KeyPath::new(&["api", "listen"]), KeyPath::new(&["tenants"])];
                self.problems.retain(|problem| {
                    !unused.contains(&problem.path) || problem.severity == Severity::Error
                });
            }
        }
        self
    }
}

/// Returns whether the process is a separate worker whose parking file several tenants can use.
fn lacks_disk_shares(settings: &Settings) -> bool {
    let sources = settings.sources.as_slice();
    let has_several_tenants = settings.api.is_some()
        || sources
            .windows(2)
            .any(|pair| pair[0].tenant != pair[1].tenant);
    settings.role == Role::Worker
        && has_several_tenants
        && settings.worker.sections.parking_directory().is_some()
}

fn role_problem(settings: &Settings, role: Role) -> Option<Problem> {
    let has_delivery = settings.worker.sections.delivers();
    let is_embedded = settings.backend.queue_directory().is_some();
    let key_path = KeyPath::new(&["queue", "listen"]);
    let has_listener = settings.consumers.is_some();
    let add_listener = "omit `--role` to run both in one process, or add [queue.listen] with `hookgate queue keys new`";
    let port = settings
        .consumers
        .as_ref()
        .map(|consumers| consumers.listen.port());
    match role {
        Role::Worker if !has_delivery => Some(
            Problem::error(KeyPath::new(&["routes"]), "`--role worker` needs destinations and routes")
                .hint("add [tenants.TENANT.destinations.NAME] and [[tenants.TENANT.routes]]"),
        ),
        Role::Worker if is_embedded && !has_listener => Some(
            Problem::error(key_path, "a worker in another process needs this listener to reach the embedded queue").hint(add_listener),
        ),
        Role::Worker if port == Some(0) => Some(
            Problem::error(key_path.then("address"), "the worker cannot find a gateway that listens on port 0")
                .hint("set a fixed port, such as 9324"),
        ),
        Role::Gateway if has_delivery && is_embedded && !has_listener => Some(
            Problem::warning(key_path, "no worker can reach the embedded queue, so no events will be delivered").hint(add_listener),
        ),
        Role::All if has_delivery && has_listener => Some(
            Problem::warning(
                key_path,
                "the worker in this process reads the same queue, and each event goes to only one of the consumers",
            )
            .hint("remove this section unless the worker runs separately, with `--role worker`"),
        ),
        Role::All | Role::Gateway | Role::Worker => None,
    }
}

/// Leaves a gateway without sources, plugins or backends. It provides only the admin listener and reloading.
fn remove_gateway(settings: &mut Settings) {
    let directory = settings.backend.queue_directory();
    if let Some(queue) = settings
        .consumers
        .take()
        .and_then(|consumers| queue_via_listener(consumers, directory))
    {
        settings.worker_queue = queue;
    }
    settings.admin_listen = settings
        .worker
        .admin_listen
        .unwrap_or(settings.admin_listen);
    if let Some(api) = &mut settings.api {
        api.admin_token = None;
    }
    settings.sources = Vec::new().into();
    settings.accounts = Vec::new().into();
    settings.pins.clear();
    settings.certificates.clear();
    settings.acme = None;
    settings.claim_ttl = None;
    settings.drain_delay = std::time::Duration::ZERO;
    settings.fetch.certificate_authorities = None;
    settings.backend.store = StoreSettings::Memory;
    settings.backend.queue = QueueSettings::Memory;
    settings.plugin.cache = None;
    settings.plugin.concurrent_calls = 1;
    // An empty path never exists.
    settings.plugin_directory = PluginDirectory {
        path: Path::new("").into(),
        is_named: false,
    };
}

/// Returns how to reach the embedded queue's listener, with the access key named `worker` or else the first.
fn queue_via_listener(
    mut consumers: ConsumerSettings,
    directory: Option<&Path>,
) -> Option<WorkerQueue> {
    let keys = &mut consumers.access_keys;
    let (key_id, secret) = keys.remove_entry("worker").or_else(|| keys.pop_first())?;
    let scheme = if consumers.is_tls { "https" } else { "http" };
    Some(WorkerQueue::Listener {
        directory: directory.map(Path::to_owned),
        origin: format!("{scheme}://{}", connectable(consumers.listen)),
        key_id,
        secret,
    })
}
