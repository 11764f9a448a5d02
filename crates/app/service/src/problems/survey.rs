//! One search for problems: who asks, and the state of the process that all of its parts read.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_api::{ListedProblem, ProblemKind, ProblemRequest, ProblemSubject, TenantState};
use hookgate_config_file::Role;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::Tenants;
use hookgate_listeners::admin::WorkerSlot;

use super::routes::TenantDirectory;
use crate::backends::Backends;

pub(super) struct Survey {
    pub request: ProblemRequest,
    pub gateway: Arc<Gateway<Backends>>,
    pub worker: WorkerSlot,
    /// The gateway's sources and accounts.
    pub tenants: Arc<Tenants>,
    pub directory: Arc<TenantDirectory>,
    pub global_destinations: BTreeSet<String>,
    /// The time in milliseconds since the Unix epoch.
    pub now: u64,
}

/// Creates a problem of a tenant.
pub(super) fn tenant_problem(kind: ProblemKind, tenant: &str, text: &str) -> ListedProblem {
    ListedProblem {
        tenant: Some(tenant.to_owned()),
        ..ListedProblem::new(kind, text)
    }
}

impl Survey {
    pub fn new(
        request: ProblemRequest,
        gateway: Arc<Gateway<Backends>>,
        worker: WorkerSlot,
        directory: &Arc<TenantDirectory>,
    ) -> Self {
        let config = directory.config.load();
        let global_destinations = config.loaded.settings.worker.sections.global_destinations();
        Self {
            request,
            worker,
            tenants: gateway.tenants.load_full(),
            directory: Arc::clone(directory),
            global_destinations: global_destinations.cloned().collect(),
            now: gateway.clock.wall_ms(),
            gateway,
        }
    }

    /// Returns the selected tenant, unless all are selected.
    pub fn tenant(&self) -> Option<&str> {
        self.request.tenant.as_deref()
    }

    pub fn selects(&self, tenant: &str) -> bool {
        self.tenant().is_none_or(|only| only == tenant)
    }

    pub fn includes(&self, subject: ProblemSubject) -> bool {
        self.request.about.is_none_or(|only| only == subject)
    }

    /// Returns whether a tenant token asks, which learns nothing about the gateway, other tenants and global destinations.
    pub fn is_restricted(&self) -> bool {
        self.request.visible_destinations.is_some()
    }

    /// Returns whether this process receives deliveries.
    pub fn is_gateway(&self) -> bool {
        self.directory.config.load().loaded.settings.role != Role::Worker
    }

    /// Returns whether the configuration has a worker, in this process or another.
    pub fn delivers(&self) -> bool {
        let config = self.directory.config.load();
        config.loaded.settings.worker.sections.delivers()
    }

    /// Returns whether a tenant is neither paused, disabled nor deleted.
    pub fn is_active(&self, tenant: &str) -> bool {
        (self.directory.state(tenant)).is_none_or(|state| state == TenantState::Active)
    }

    /// Returns the tenant that a destination belongs to, or `None` for a global one, whose name may contain a slash.
    pub fn owner_of<'a>(&self, destination: &'a str) -> Option<&'a str> {
        let (tenant, _) = destination.split_once('/')?;
        (!self.global_destinations.contains(destination)).then_some(tenant)
    }

    /// Replaces the problems at global destinations with the one that a tenant token sees: their most severe kind, and the
    /// number of its own events.
    pub fn summarize_global(
        &self,
        problems: &[ListedProblem],
        text: &str,
    ) -> Option<ListedProblem> {
        let tenant = self.tenant()?;
        let kind = problems.iter().map(|problem| problem.kind).min()?;
        Some(ListedProblem {
            destination: Some(format!("{tenant}/(global)")),
            events: Some(problems.iter().filter_map(|problem| problem.events).sum()),
            ..tenant_problem(kind, tenant, text)
        })
    }
}
