//! Shares the tenants' rates with the other gateways while `limits.scope` is `"fleet"`. The worker has its own exchange.

use std::sync::Arc;

use hookgate_backlog::rate_reports::{ProcessGroup, ReportExchange};
use hookgate_backlog::store::BacklogStore;
use hookgate_config::schema::LimitScope;
use hookgate_config_file::Role;
use hookgate_rates::REPORT_INTERVAL;
use hookgate_worker::hosted::ParkingHandle;
use tokio::time::sleep;

use super::Service;

/// A gateway's side of the exchange.
pub(super) struct RateSharing<'a> {
    service: &'a Service,
    reports: ReportExchange,
}

impl<'a> RateSharing<'a> {
    /// Makes the first exchange, so that a new gateway does not start with the whole of every limit.
    pub async fn start(service: &'a Service) -> Self {
        let rates = Arc::clone(&service.gateway.pressure.rates);
        let reports = ReportExchange::new(rates, ProcessGroup::Gateways);
        let mut rate_sharing = Self { service, reports };
        rate_sharing.exchange().await;
        rate_sharing
    }

    /// Continues the exchange, and follows reloads. Never returns.
    pub async fn run(&mut self) {
        loop {
            sleep(REPORT_INTERVAL).await;
            self.exchange().await;
        }
    }

    /// Gives this gateway's parts to the others.
    pub async fn leave(&self) {
        if let Some(store) = self.store() {
            self.reports.leave(&*store).await;
        }
    }

    /// Returns the parking store, if other processes can use it too.
    fn store(&self) -> Option<Arc<dyn BacklogStore>> {
        let local_parking = self
            .service
            .worker
            .slot
            .get()
            .map(ParkingHandle::from_worker);
        let remote = self.service.remote_parking.iter().flatten().next();
        Some(local_parking.as_ref().or(remote)?.store()).filter(|store| store.is_shared())
    }

    async fn exchange(&mut self) {
        let gateway = &self.service.gateway;
        let active_config = self.service.live.load_full();
        let settings = &active_config.loaded.settings;
        let should_share = settings.role != Role::Worker
            && settings.worker.sections.limit_scope() == LimitScope::Fleet;
        let store = self.store().filter(|_| should_share);
        gateway.pressure.rates.set_enabled(store.is_some());
        let (processes, is_failing) = match store {
            Some(store) => {
                let status = self.reports.exchange(&*store).await;
                (status.processes, status.is_failing)
            }
            None => (0, should_share && self.service.remote_parking.is_err()),
        };
        gateway.telemetry.set_rate_sharing(processes, is_failing);
    }
}
