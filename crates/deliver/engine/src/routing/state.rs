//! The state that the backlog keeps for each destination in memory.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use hookgate_policy::breaker::Breaker;

/// How much of the worker a destination occupies.
#[derive(Debug, Default)]
pub(crate) struct DestinationLoad {
    /// The number of received messages that wait for the destination, directly or behind another message.
    pub held: AtomicUsize,
    /// Whether an event had to move because the destination is slow. New events then move without waiting.
    is_slow: AtomicBool,
}

impl DestinationLoad {
    pub fn is_slow(&self) -> bool {
        self.is_slow.load(Relaxed)
    }

    pub fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, Relaxed);
    }
}

/// Whether a destination was paused in the parking store when this worker last read it.
#[derive(Debug, Default)]
pub struct StoredPause(AtomicBool);

impl StoredPause {
    /// Returns whether the store recorded a pause when it was last read or written.
    pub fn is_paused(&self) -> bool {
        self.0.load(Relaxed)
    }

    /// Makes the circuit breaker follow the store. A pause that has not been stored yet is left alone.
    pub(crate) fn apply(&self, is_paused: bool, breaker: &Breaker) {
        match (self.0.swap(is_paused, Relaxed), is_paused) {
            (false, true) => breaker.pause(),
            (true, false) => breaker.resume(),
            _ => {}
        }
    }
}
