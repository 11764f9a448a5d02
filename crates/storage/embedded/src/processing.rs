//! The claims that are being processed, which the embedded store keeps only in memory.
//!
//! This is safe because the file lock excludes other processes. The table starts empty, so a restart discards all
//! claims that were in flight.
//!
//! The database takes precedence: once an event is durably accepted, any entry for it in this table is ignored. Reading
//! the database and deciding on a claim must happen under the table's lock. Otherwise a delivery could become the owner
//! of an event that has just been settled.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimState, ClaimToken, Release, rules,
};

/// The table size at which expired claims are first removed.
const MIN_SWEEP_SIZE: usize = 1024;
/// The table size from which claims are also removed if their lease has expired and the queue's deduplication window
/// has passed. A later owner of such an event sends a second message without the `possible-duplicate` flag.
const LEASE_SWEEP_SIZE: usize = 16_384;

/// The claims that are being processed, by key.
pub(super) struct InFlightClaims {
    table: Mutex<ClaimTable>,
}

struct ClaimTable {
    claims: HashMap<String, Claim>,
    /// The queue's deduplication window, in milliseconds. An abandoned claim that is older than this serves only to
    /// flag the next message as a possible duplicate.
    window: u64,
    /// The table size that triggers the next cleanup.
    sweep_at: usize,
}

impl InFlightClaims {
    /// Creates an empty table. `window` is the queue's deduplication window in milliseconds.
    pub(super) fn new(window: u64) -> Self {
        let claims = HashMap::new();
        Self {
            table: Mutex::new(ClaimTable {
                claims,
                window,
                sweep_at: 0,
            }),
        }
    }

    fn table(&self) -> MutexGuard<'_, ClaimTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Claims an event. `durable` reads the event's record from the database, and is called under the table's lock.
    pub(super) fn claim<E>(
        &self,
        request: &ClaimRequest,
        now: u64,
        durable: impl FnOnce() -> Result<Option<Claim>, E>,
    ) -> Result<ClaimResult, E> {
        let mut table = self.table();
        let existing_claim = current_claim(durable()?, table.claims.get(&request.key), now);
        let (claimed, write) = rules::claim(existing_claim, request, now);
        if let Some(record) = write {
            table.sweep(now);
            table.claims.insert(request.key.clone(), record);
        }
        Ok(claimed)
    }

    /// Returns the current claim of an event, given its record in the database, if any.
    pub(super) fn find(&self, key: &str, durable: Option<Claim>, now: u64) -> Option<Claim> {
        current_claim(durable, self.table().claims.get(key), now)
    }

    /// Like [`Self::find`], but reads the database under the table's lock, for callers that may race with a commit.
    pub(super) fn get_claim<E>(
        &self,
        key: &str,
        now: u64,
        durable: impl FnOnce() -> Result<Option<Claim>, E>,
    ) -> Result<Option<Claim>, E> {
        let table = self.table();
        Ok(current_claim(durable()?, table.claims.get(key), now))
    }

    /// Releases a claim if `token` still owns it.
    pub(super) fn release(&self, key: &str, token: ClaimToken, mode: Release) {
        let mut table = self.table();
        let claim = table.claims.get_mut(key);
        match (mode, claim.filter(|claim| rules::can_release(claim, token))) {
            (Release::Delete, Some(_)) => drop(table.claims.remove(key)),
            (Release::EndLease, Some(claim)) => claim.lease_until = 0,
            (_, None) => {}
        }
    }

    /// Removes the in-memory claim of an event that has been durably accepted.
    pub(super) fn remove(&self, key: &str) {
        self.table().claims.remove(key);
    }
}

impl ClaimTable {
    /// Removes old claims to bound memory use, at an amortized constant cost per claim. The claim rules check expiry
    /// themselves and do not rely on this.
    fn sweep(&mut self, now: u64) {
        if self.claims.len() >= self.sweep_at.max(MIN_SWEEP_SIZE) {
            let window = self.window;
            let is_in_dedup_window = |claim: &Claim| now < claim.first_at.saturating_add(window);
            self.claims.retain(|_, claim| !claim.is_expired(now));
            if self.claims.len() >= LEASE_SWEEP_SIZE {
                let is_in_flight = |claim: &Claim| claim.lease_left(now).is_some();
                self.claims
                    .retain(|_, claim| is_in_flight(claim) || is_in_dedup_window(claim));
            }
            self.sweep_at = 2 * self.claims.len();
        }
    }
}

/// Returns the current claim of an event. An accepted record in the database takes precedence, followed by the
/// in-memory claim, followed by a record that was reopened by `forget`, whose lease counts as expired.
fn current_claim(durable: Option<Claim>, in_flight: Option<&Claim>, now: u64) -> Option<Claim> {
    let durable = durable.filter(|claim| !claim.is_expired(now));
    match durable {
        Some(claim) if claim.state == ClaimState::Accepted => Some(claim),
        durable => in_flight
            .filter(|claim| !claim.is_expired(now))
            .cloned()
            .or_else(|| {
                durable.map(|claim| Claim {
                    lease_until: 0,
                    ..claim
                })
            }),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::time::Duration;

    use hookgate_interfaces::store::ContentDigests;

    use super::*;
    use crate::tests::NOON;
    const DEDUPLICATION_WINDOW_MS: u64 = 300_000;

    fn claim(processing: &InFlightClaims, n: usize, now: u64) {
        let request = ClaimRequest {
            key: format!("t.s.e{n}"),
            token: ClaimToken::new(),
            lease: Duration::from_secs(4),
            group: "g".into(),
            queue: "q".into(),
            content: ContentDigests::default(),
            any_content: false,
            ttl: Duration::from_secs(15 * 86_400),
            take_over: None,
        };
        let no_durable_claim = || Ok::<_, Infallible>(None);
        let Ok(claimed) = processing.claim(&request, now, no_durable_claim);
        assert!(matches!(claimed, ClaimResult::Owner(_)));
    }

    #[test]
    fn expired_claims_outside_the_deduplication_window_do_not_accumulate() {
        let in_flight_claims = InFlightClaims::new(DEDUPLICATION_WINDOW_MS);
        for n in 0..10 * LEASE_SWEEP_SIZE {
            // Simulate 100 abandoned claims per second, with a deduplication window of five minutes.
            claim(&in_flight_claims, n, NOON + 10 * n as u64);
        }
        let claim_count = in_flight_claims.table().claims.len();
        assert!(claim_count <= 4 * LEASE_SWEEP_SIZE, "{claim_count}");
        let now = NOON + 100 * LEASE_SWEEP_SIZE as u64;
        let newest_claim =
            in_flight_claims.find(&format!("t.s.e{}", 10 * LEASE_SWEEP_SIZE - 1), None, now);
        assert!(newest_claim.is_some(), "what the queue may know is kept");
    }
}
