//! Remembers the failed attempts of outbox rows between their leases.
//!
//! The table stores only the attempts that count. The time of a row's first failure is known only to this process, so
//! `retry.max_age` starts again after a restart.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_policy::retries::Retries;
use tokio::time::Instant;

/// How long a row is remembered after its latest lease. Another relay may have sent it in the meantime.
const FAILURE_TTL: Duration = Duration::from_hours(24);

/// The rows that are waiting for a retry, by position.
#[derive(Default)]
pub struct FailingRows(Mutex<HashMap<i64, (Retries, Instant)>>);

impl FailingRows {
    pub(super) fn take(&self, position: i64) -> Option<Retries> {
        self.lock().remove(&position).map(|(retries, _)| retries)
    }

    pub(super) fn store_retries(&self, position: i64, retries: Retries) {
        if !retries.is_new() {
            self.lock().insert(position, (retries, Instant::now()));
        }
    }

    pub(super) fn forget_old(&self) {
        self.lock()
            .retain(|_, (_, seen)| seen.elapsed() < FAILURE_TTL);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<i64, (Retries, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
