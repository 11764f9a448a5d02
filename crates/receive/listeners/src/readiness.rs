//! Holds the gateway's readiness and its current problems. The monitor and the reloader write this state, and health
//! checks read it. This module does not depend on any listener.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};
use hookgate_ingest::pipeline::Gateway;
use hookgate_interfaces::Backend;
use hookgate_worker::hosted::WorkerInstance;

/// Whether the gateway is ready for deliveries, and the problems that `/readyz` reports.
#[derive(Debug, Default)]
pub struct Readiness {
    wanted: AtomicBool,
    problems: ArcSwap<HealthProblems>,
    refresh: ArcSwap<HealthProblems>,
    control: ArcSwap<HealthProblems>,
    parking_loss: ArcSwapOption<String>,
    reload_error: ArcSwapOption<String>,
}

/// A list of current problems to report to the operator.
#[derive(Debug, Default)]
pub struct HealthProblems {
    /// One message for each problem.
    pub all: Vec<String>,
    /// Whether the problems make this gateway not ready, so that deliveries should go to another gateway.
    pub is_severe: bool,
}

impl Readiness {
    /// Sets whether the gateway is serving. This is false during startup and while draining.
    pub fn set(&self, ready: bool) {
        self.wanted.store(ready, Ordering::SeqCst);
    }

    /// Replaces the list of problems with the backends and their clocks.
    pub fn set_problems(&self, problems: HealthProblems) {
        self.problems.store(Arc::new(problems));
    }

    /// Returns the problems with the backends and their clocks.
    pub fn problems(&self) -> Arc<HealthProblems> {
        self.problems.load_full()
    }

    /// Replaces the list of problems with refreshing the configuration or secrets from AWS.
    pub fn set_refresh_problems(&self, problems: HealthProblems) {
        self.refresh.store(Arc::new(problems));
    }

    /// Returns the problems with refreshing the configuration or secrets from AWS.
    pub fn refresh_problems(&self) -> Arc<HealthProblems> {
        self.refresh.load_full()
    }

    /// Replaces the list of problems with the control store.
    pub fn set_control_problems(&self, problems: HealthProblems) {
        self.control.store(Arc::new(problems));
    }

    /// Returns the problems with the control store.
    pub fn control_problems(&self) -> Arc<HealthProblems> {
        self.control.load_full()
    }

    /// Sets the description of the parking store's loss, or clears it with `None`. The gateway stays ready.
    pub fn set_parking_loss(&self, loss: Option<String>) {
        self.parking_loss.store(loss.map(Arc::new));
    }

    /// Returns the description of the parking store's loss, if it is lost.
    pub fn parking_loss(&self) -> Option<String> {
        self.parking_loss.load_full().map(Arc::unwrap_or_clone)
    }

    /// Sets the reason why the latest configuration change was rejected, or clears it with `None`.
    pub fn set_reload_error(&self, reason: Option<String>) {
        self.reload_error.store(reason.map(Arc::new));
    }

    /// Returns the reason why the latest configuration change was rejected, if it was.
    pub fn reload_error(&self) -> Option<Arc<String>> {
        self.reload_error.load_full()
    }

    /// Describes each current problem with the backends, the secrets, the disks and the stores.
    pub fn messages(
        &self,
        gateway: &Gateway<impl Backend>,
        worker: Option<&WorkerInstance>,
    ) -> Vec<String> {
        let groups = [
            self.problems(),
            self.refresh_problems(),
            self.control_problems(),
        ];
        let messages = groups.iter().flat_map(|group| &group.all).cloned();
        let messages = messages.chain(gateway.disk_problem().map(String::from));
        let worker_loss = || worker?.parking_problem().map(String::from);
        messages
            .chain(self.parking_loss().or_else(worker_loss))
            .collect()
    }

    /// Returns whether the gateway is ready: it is serving and has no problem that affects readiness.
    pub fn get(&self) -> bool {
        let is_severe = self.problems.load().is_severe
            || self.refresh.load().is_severe
            || self.control.load().is_severe;
        self.wanted.load(Ordering::SeqCst) && !is_severe
    }
}
