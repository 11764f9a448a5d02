//! Claims at work: in this process's memory alone. The file's lock makes that safe, and a start begins
//! without any, so claims of an earlier boot are dead.
//!
//! What is durable comes first: once an event is recorded as accepted, a claim that is left here means
//! nothing. Read and decide under one lock, or an owner could be made of an event just settled.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::store::{Claim, ClaimRequest, ClaimResult, ClaimState, ClaimToken, Release, rules};

/// Claims that are held before the expired ones are first looked for.
const SWEEP_FROM: usize = 1024;
/// Claims that are held before lapsed ones go that the queue knows no copy of any more: a later owner of one sends
/// a second message without a flag.
const LAPSED_FROM: usize = 16_384;

/// Claims at work, by key.
pub(super) struct InFlightClaims {
    table: Mutex<ClaimTable>,
}

struct ClaimTable {
    claims: HashMap<String, Claim>,
    /// How long the queue knows a copy, in ms. A lapsed claim that is older says nothing that a flag does not.
    window: u64,
    /// How many claims there may be before expired ones are removed.
    sweep_at: usize,
}

impl InFlightClaims {
    /// Makes none yet; the queue knows a copy for `window` ms.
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

    /// Claims an event. `durable` reads what the database says of it.
    pub(super) fn claim<E>(
        &self,
        request: &ClaimRequest,
        now: u64,
        durable: impl FnOnce() -> Result<Option<Claim>, E>,
    ) -> Result<ClaimResult, E> {
        let mut table = self.table();
        let found = current(durable()?, table.claims.get(&request.key), now);
        let (claimed, write) = rules::claim(found, request, now);
        if let Some(record) = write {
            table.sweep(now);
            table.claims.insert(request.key.clone(), record);
        }
        Ok(claimed)
    }

    /// Returns what is known of an event whose durable record, if any, is `durable`.
    pub(super) fn find(&self, key: &str, durable: Option<Claim>, now: u64) -> Option<Claim> {
        current(durable, self.table().claims.get(key), now)
    }

    /// Like [`Self::find`], where what is durable may just be changing.
    pub(super) fn look<E>(
        &self,
        key: &str,
        now: u64,
        durable: impl FnOnce() -> Result<Option<Claim>, E>,
    ) -> Result<Option<Claim>, E> {
        let table = self.table();
        Ok(current(durable()?, table.claims.get(key), now))
    }

    /// Gives a claim up, if the token holds it.
    pub(super) fn release(&self, key: &str, token: ClaimToken, how: Release) {
        let mut table = self.table();
        let claim = table.claims.get_mut(key);
        match (how, claim.filter(|claim| rules::releases(claim, token))) {
            (Release::Delete, Some(_)) => drop(table.claims.remove(key)),
            (Release::EndLease, Some(claim)) => claim.lease_until = 0,
            (_, None) => {}
        }
    }

    /// The event is durably accepted.
    pub(super) fn remove(&self, key: &str) {
        self.table().claims.remove(key);
    }
}

impl ClaimTable {
    /// Conditions never rely on it: it bounds the memory, at a constant cost for each claim.
    fn sweep(&mut self, now: u64) {
        if self.claims.len() >= self.sweep_at.max(SWEEP_FROM) {
            let window = self.window;
            let may_be_known = |claim: &Claim| now < claim.first_at.saturating_add(window);
            self.claims.retain(|_, claim| !claim.is_expired(now));
            if self.claims.len() >= LAPSED_FROM {
                let is_at_work = |claim: &Claim| claim.lease_left(now).is_some();
                self.claims
                    .retain(|_, claim| is_at_work(claim) || may_be_known(claim));
            }
            self.sweep_at = 2 * self.claims.len();
        }
    }
}

/// Returns an accepted record, else the claim at work, else an open record that an operator left, whose lease is over.
fn current(durable: Option<Claim>, at_work: Option<&Claim>, now: u64) -> Option<Claim> {
    let durable = durable.filter(|claim| !claim.is_expired(now));
    match durable {
        Some(claim) if claim.state == ClaimState::Accepted => Some(claim),
        durable => at_work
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

    use super::*;
    use crate::store::ContentDigests;

    use crate::testing::NOON;
    const WINDOW: u64 = 300_000;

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
        let durable = || Ok::<_, Infallible>(None);
        let Ok(claimed) = processing.claim(&request, now, durable);
        assert!(matches!(claimed, ClaimResult::Owner(_)));
    }

    #[test]
    fn lapsed_claims_that_the_queue_knows_no_copy_of_do_not_pile_up() {
        let processing = InFlightClaims::new(WINDOW);
        for n in 0..10 * LAPSED_FROM {
            // Their owners die, a hundred in a second, with a queue that keeps copies for five minutes.
            claim(&processing, n, NOON + 10 * n as u64);
        }
        let kept = processing.table().claims.len();
        assert!(kept <= 4 * LAPSED_FROM, "{kept}");
        let now = NOON + 100 * LAPSED_FROM as u64;
        let young = processing.find(&format!("t.s.e{}", 10 * LAPSED_FROM - 1), None, now);
        assert!(young.is_some(), "what the queue may know is kept");
    }
}
