//! The metrics of the control store and the management API.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The metrics of one process. Clones share their values.
#[derive(Clone, Default)]
pub struct ControlMetrics {
    /// 1 if the last check of the control store failed, so that changes are not applied.
    pub unreachable: Gauge,
    /// 1 if the control store is missing, empty, damaged or foreign. It then also counts as unreachable.
    pub lost: Gauge,
    /// 1 if the snapshot of the control store cannot be written.
    pub snapshot_stale: Gauge,
    /// Tenants that the management API defines.
    pub tenants: Gauge,
    /// Tenants whose settings cannot be decrypted or parsed.
    pub unreadable: Gauge,
    /// Tenants whose data is being removed.
    pub deleting: Gauge,
    /// Uploaded plugins and presets that this gateway knows.
    pub plugins: Gauge,
    /// Uploaded plugins and presets whose current version this gateway could not load or save.
    pub failed_plugins: Gauge,
    /// The version of the control store that this process has applied.
    pub version: Gauge,
    /// Checks of the control store for changes.
    pub checks: Counter,
    /// Tenants that were built after a start, a reload or a change.
    pub builds: Counter,
    requests: Family<[(&'static str, u16); 1], Counter>,
    pages: Family<[(&'static str, u16); 1], Counter>,
}

impl ControlMetrics {
    /// Counts a response of the management API.
    pub fn count_request(&self, status: u16) {
        self.requests.get_or_create(&[("status", status)]).inc();
    }

    /// Counts a response of the console.
    pub fn count_page(&self, status: u16) {
        self.pages.get_or_create(&[("status", status)]).inc();
    }

    /// Adds the metrics to a registry.
    pub(crate) fn register(self, to: &mut Registry) {
        for (name, help, gauge) in [
            (
                "control_unreachable",
                "1 if the last check of the control store failed, so that changes are not applied",
                self.unreachable,
            ),
            (
                "control_lost",
                "1 if the control store is missing, empty, damaged or foreign. It then also counts as unreachable",
                self.lost,
            ),
            (
                "control_snapshot_stale",
                "1 if the snapshot of the control store cannot be written",
                self.snapshot_stale,
            ),
            (
                "control_tenants",
                "Tenants that the management API defines",
                self.tenants,
            ),
            (
                "control_tenants_unreadable",
                "Tenants whose settings cannot be decrypted or parsed",
                self.unreadable,
            ),
            (
                "control_tenants_deleting",
                "Tenants whose data is being removed",
                self.deleting,
            ),
            (
                "control_plugins",
                "Uploaded plugins and presets that this gateway knows",
                self.plugins,
            ),
            (
                "control_plugins_failed",
                "Uploaded plugins and presets whose current version this gateway could not load or save",
                self.failed_plugins,
            ),
            (
                "control_version",
                "The version of the control store that this process has applied",
                self.version,
            ),
        ] {
            to.register(name, help, gauge);
        }
        to.register(
            "control_checks",
            "Checks of the control store for changes",
            self.checks,
        );
        to.register(
            "control_tenant_builds",
            "Tenants that were built after a start, a reload or a change",
            self.builds,
        );
        to.register(
            "api_requests",
            "Requests to the management API, including those that the console makes, by status",
            self.requests,
        );
        to.register(
            "console_requests",
            "Requests to the console, by status",
            self.pages,
        );
    }
}
