//! Applies the tenants of the management API to a running worker, and removes the stored events of deleted ones.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use hookgate_backlog::ParkingError;
use hookgate_backlog::command::RelatedStores;
use hookgate_backlog::erasure::drop_command;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::notify::erasure::erase_notifications;
use hookgate_engine::processing::live_routing::TenantRefresh;
use hookgate_engine::reshape::script::Script;
use hookgate_engine::routing::ActiveDestinations;
use hookgate_engine::routing::erased_accounts::ErasedAccounts;
use hookgate_engine::routing::moves::QueueMoves;
use hookgate_engine::routing::route::RouteIndex;
use hookgate_engine::routing::route::source::SourceRules;
use hookgate_engine::routing::tenant::{TenantMode, TenantRouting};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;

use crate::assembly::instance::WorkerInstance;
use crate::sample::{SampleResult, send_sample};

/// The destinations and routes of one tenant. Creating a plan opens no connection.
pub struct TenantPlan {
    /// The destinations, by their full names.
    pub destinations: ActiveDestinations<ConfiguredDestination>,
    /// The tenant's routes.
    pub routes: RouteIndex,
}

impl TenantPlan {
    /// Adds the facts about the tenant's own sources. Without them, all of its sources count as set by a tenant token.
    #[must_use]
    pub fn with_sources(mut self, sources: SourceRules) -> Self {
        self.routes.sources = sources;
        self
    }

    /// Sends a sample event to the destination `TENANT/NAME`. Returns `None` if there is no such HTTP destination.
    pub async fn test(&self, name: &str) -> Option<SampleResult> {
        send_sample(self.destinations.get(name)?).await
    }
}

/// The parts of a tenant that a plan does not build.
#[derive(Default)]
pub struct KeptParts {
    /// The names of the destinations to skip, without the tenant's.
    pub skipped: BTreeSet<String>,
    /// The destinations, by their full names.
    pub destinations: ActiveDestinations<ConfiguredDestination>,
    /// The compiled filters, by their digests.
    pub filters: HashMap<u64, Script>,
}

impl KeptParts {
    /// Leaves these destinations out, for a plan that is only validated.
    pub fn skipping(skipped: BTreeSet<String>) -> Self {
        Self {
            skipped,
            ..Self::default()
        }
    }
}

impl WorkerInstance {
    /// Like [`TenantPlan::test`], for one of this worker's destinations.
    pub async fn test(&self, name: &str) -> Option<SampleResult> {
        let routing = self.work.routing.load_full();
        send_sample(routing.get(name)?).await
    }

    /// Sets the function with which the worker asks for a tenant's current settings. Call this before the worker runs.
    pub fn follow_tenants(&self, refresh: TenantRefresh) {
        self.work.routing.refresh.get_or_init(|| refresh);
    }

    /// Returns a tenant's filters and the named destinations, unless one of them is missing or has an error.
    pub fn kept_parts(&self, tenant: &str, names: &BTreeSet<String>) -> Option<KeptParts> {
        let routing = self.work.routing.load_full();
        let running_tenant = routing.tenant(tenant)?;
        let destinations = names.iter().map(|name| {
            let name = format!("{tenant}/{name}");
            let active_destination = Arc::clone(running_tenant.destinations.get(&name)?);
            active_destination
                .declaration
                .error
                .is_none()
                .then_some((name, active_destination))
        });
        Some(KeptParts {
            skipped: names.clone(),
            destinations: destinations.collect::<Option<_>>()?,
            filters: running_tenant
                .filters()
                .map(|filter| (filter.digest, filter.clone()))
                .collect(),
        })
    }

    /// Replaces a tenant. `version` is the version of the control store in which it last changed.
    pub fn set_tenant(&self, name: &str, plan: TenantPlan, mode: TenantMode, version: u64) {
        let tenant = TenantRouting::new(version, mode, plan.destinations, plan.routes);
        let _changing = self.lock_routing();
        self.work.replace_tenant(name, Some(tenant));
    }

    /// Replaces the names of the shared sources of the API's tenants.
    pub fn set_shared_sources(&self, names: Arc<BTreeSet<String>>) {
        let _changing = self.lock_routing();
        self.work.replace_shared_sources(names);
    }

    /// Returns the tenants that have been moved to another queue.
    pub fn queue_moves(&self) -> &QueueMoves {
        &self.work.routing.moves
    }

    /// Returns the accounts of deleted tenants.
    pub fn erased_accounts(&self) -> &ErasedAccounts {
        &self.work.routing.erased_accounts
    }

    /// Forgets a tenant. Its events wait until the API or the file defines it again.
    pub fn remove_tenant(&self, name: &str) {
        let _changing = self.lock_routing();
        self.work.replace_tenant(name, None);
    }

    /// Drops a deleted tenant's parked events, and ends the pauses of its destinations. Returns whether the parking store
    /// had no events of the tenant left, and then erases its other traces, and the events of its accounts at
    /// `shared_sources`. Its backlogs drain by themselves.
    pub async fn purge_tenant(
        &self,
        name: &str,
        shared_sources: &[&str],
    ) -> Result<bool, ParkingError> {
        let parking = &self.work.parking;
        let now = wall_ms();
        // The backlog is read first, because an entry may be parked meanwhile.
        let overview = parking.overview().await?;
        let is_drained = overview
            .totals
            .iter()
            .all(|((_, tenant), events)| tenant != name || *events == 0);
        let mut settings = BacklogSettings::of(&overview)?;
        for destination in settings.paused_of(name) {
            settings
                .set_paused(&**parking, &destination, false, now)
                .await?;
        }
        let command = drop_command(name);
        let related_stores = self.related_stores();
        let is_empty = !command
            .run_recorded(parking, &related_stores, now)
            .await?
            .changed
            && is_drained;
        if is_empty {
            for source in shared_sources {
                self.purge_accounts(source).await?;
            }
            erase_notifications(Arc::clone(parking), name).await?;
            parking.erase_traces(name).await?;
        }
        Ok(is_empty)
    }

    /// Drops the events that the shared source `OWNER/SOURCE` has stored for the accounts of deleted tenants.
    async fn purge_accounts(&self, source: &str) -> Result<(), ParkingError> {
        let owner = source.split('/').next().unwrap_or_default();
        let mut command = drop_command(owner);
        command.which.source = Some(format!("/{source}"));
        let is_selected = |event: &Event| self.erased_accounts().contains(event);
        let parking = &self.work.parking;
        let related_stores = self.related_stores();
        Box::pin(command.drop_selected(parking, &related_stores, owner, is_selected, wall_ms()))
            .await
    }

    fn related_stores(&self) -> RelatedStores {
        RelatedStores {
            kept: self.work.kept_bodies(),
            ..RelatedStores::default()
        }
    }
}
