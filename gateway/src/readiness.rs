//! Whether this gateway is of use, and what its operator should know: told by what looks after it, asked by health
//! checks. Knows no listener.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};

/// Whether the gateway wants deliveries; shared by the listeners.
#[derive(Debug, Default)]
pub struct Readiness {
    wanted: AtomicBool,
    troubles: ArcSwap<HealthProblems>,
    refresh: ArcSwap<HealthProblems>,
    refused: ArcSwapOption<String>,
}

/// What an operator should know of a gateway that may be of no use.
#[derive(Debug, Default)]
pub struct HealthProblems {
    /// Each in a sentence.
    pub all: Vec<String>,
    /// Whether they make deliveries useless here, while another gateway may take them.
    pub is_grave: bool,
}

impl Readiness {
    /// Sets whether deliveries are wanted.
    pub fn set(&self, ready: bool) {
        self.wanted.store(ready, Ordering::SeqCst);
    }

    /// Sets what is in trouble.
    pub fn trouble(&self, troubles: HealthProblems) {
        self.troubles.store(Arc::new(troubles));
    }

    /// Returns what is in trouble.
    pub fn troubles(&self) -> Arc<HealthProblems> {
        self.troubles.load_full()
    }

    /// Sets what cannot be renewed from AWS.
    pub fn refresh_trouble(&self, troubles: HealthProblems) {
        self.refresh.store(Arc::new(troubles));
    }

    /// Returns what cannot be renewed from AWS.
    pub fn refresh_troubles(&self) -> Arc<HealthProblems> {
        self.refresh.load_full()
    }

    /// Sets what is wrong with the files as they are now, while what was before them holds.
    pub fn refuse(&self, why: Option<String>) {
        self.refused.store(why.map(Arc::new));
    }

    /// Returns what is wrong with the files.
    pub fn refused(&self) -> Option<Arc<String>> {
        self.refused.load_full()
    }

    /// Returns whether deliveries are wanted.
    pub fn get(&self) -> bool {
        let is_grave = self.troubles.load().is_grave || self.refresh.load().is_grave;
        self.wanted.load(Ordering::SeqCst) && !is_grave
    }
}
