//! The newest refusals of each source, kept in memory for its operator.
//!
//! Anybody can cause a refusal, so everything here is bounded: how many are kept, how large each is, and how much is
//! hashed. Where room is made, whoever has the most gives way: a flood pushes out its own kind and source.

mod request;

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use serde::Serialize;
use uuid::Uuid;

use crate::delivery::Delivery;
use crate::outcome::Outcome;
use crate::tenants::Source;

pub use request::RedactedRequest;

/// The most refusals that are kept of one source, and of all requests that name none.
const OF_ONE: usize = 50;
/// The most that are kept in all.
const OF_ALL: usize = 2000;
/// The bytes that are kept of a reason.
const MAX_REASON: usize = 1024;

/// The requests that are kept in a second, and at once, beside those that are explained: to redact and hash each of a flood
/// would take time from other sources.
const DETAILED: Quota = match (NonZeroU32::new(1000), NonZeroU32::new(5000)) {
    (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
    _ => unreachable!(),
};
/// The largest body whose sender waits for its digest, in bytes.
const SMALL_BODY: usize = 16 << 10;
/// The KiB of larger bodies that are hashed in a second, and at once.
const HASHED: Quota = match NonZeroU32::new(16 << 10) {
    Some(kib) => Quota::per_second(kib),
    None => unreachable!(),
};

/// A refused delivery, without a secret and without its body.
#[derive(Debug, Serialize)]
pub struct RejectedDelivery {
    /// The id that its sender was told.
    pub delivery: Uuid,
    /// When it came, in ms since 1970.
    pub received_at: u64,
    /// `tenant/source`; `None` where its path names none.
    pub source: Option<String>,
    /// The status of its answer.
    pub status: u16,
    /// Why it was refused.
    #[serde(flatten)]
    pub cause: RejectCause,
    /// `None` in a flood, and of a copy that gave its request up to wait for another delivery of its event.
    pub request: Option<RedactedRequest>,
}

/// Why a delivery was refused.
#[derive(Debug, Serialize)]
pub struct RejectCause {
    kind: &'static str,
    reason: String,
    /// `None` where too many came to look for it.
    explanation: Option<RejectHints>,
}

impl RejectCause {
    /// Makes a cause that its reason tells all of.
    pub fn new(kind: &'static str, reason: &str) -> Self {
        Self::explained(kind, reason, Some(RejectHints::default()))
    }

    /// Makes a cause with its clues, if they were looked for.
    pub fn explained(kind: &'static str, reason: &str, explanation: Option<RejectHints>) -> Self {
        Self {
            kind,
            reason: request::cut(reason, MAX_REASON),
            explanation,
        }
    }

    /// Returns what refusals share that take one another's place.
    fn class(&self) -> (&'static str, bool) {
        (self.kind, self.explanation.is_some())
    }
}

/// What is known of a refusal beside the plugin's reason.
#[derive(Debug, Default, Serialize)]
pub struct RejectHints {
    /// The URL or the path that the signature was tried with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// What would have to be otherwise for the delivery to pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_fit: Option<String>,
    /// What is odd about the source's secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub odd_secret: Option<String>,
    /// Why the body's content coding was not undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// The delivery's headers that could hold a signature or a token, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_headers: Option<String>,
    /// The route of a source whose names an unknown path holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub near: Option<String>,
}

impl RejectedDelivery {
    /// Makes the record of the delivery with this id and time of arrival.
    pub fn new(
        (delivery, received_at): (Uuid, u64),
        source: Option<&Source>,
        outcome: &Outcome,
        cause: RejectCause,
        request: Option<RedactedRequest>,
    ) -> Self {
        let ready = source.and_then(|source| source.state.as_ref().ok());
        let manifest = ready.map(|ready| ready.plugin.manifest());
        Self {
            delivery,
            received_at,
            source: source.map(|source| format!("{}/{}", source.tenant, source.name)),
            status: outcome.clone().answer(manifest).status,
            cause,
            request,
        }
    }

    /// Returns its place in time: ids are made in order, and tell apart those of one millisecond.
    fn age(&self) -> Reverse<(u64, Uuid)> {
        Reverse((self.received_at, self.delivery))
    }
}

/// The refusals that are kept. They outlast a reload of the configuration, but not the process.
pub struct RejectLog {
    kept: Mutex<RejectBuffers>,
    detailed: DefaultDirectRateLimiter,
    hashed: DefaultDirectRateLimiter,
}

#[derive(Default)]
struct RejectBuffers {
    /// Oldest first; none is empty.
    by_source: HashMap<Option<String>, VecDeque<Arc<RejectedDelivery>>>,
    count: usize,
}

impl Default for RejectLog {
    fn default() -> Self {
        Self {
            kept: Mutex::default(),
            detailed: RateLimiter::direct(DETAILED),
            hashed: RateLimiter::direct(HASHED),
        }
    }
}

impl RejectLog {
    /// Keeps the refusal of a delivery that was read whole.
    #[cold]
    pub fn keep_read(
        &self,
        source: &Source,
        delivery: &Delivery,
        outcome: &Outcome,
        cause: RejectCause,
    ) {
        let arrival = (delivery.id, delivery.received_at);
        if cause.explanation.is_none() && self.detailed.check().is_err() {
            return self.keep(RejectedDelivery::new(
                arrival,
                Some(source),
                outcome,
                cause,
                None,
            ));
        }
        let request = RedactedRequest::read(delivery, source);
        let reject = RejectedDelivery::new(arrival, Some(source), outcome, cause, Some(request));
        let reject = Arc::new(reject);
        self.hash(&reject, &delivery.body);
        self.lock().add(reject);
    }

    /// Keeps a refusal whose body is not at hand.
    #[cold]
    pub fn keep(&self, reject: RejectedDelivery) {
        self.lock().add(Arc::new(reject));
    }

    /// Returns all that are kept, the newest first.
    pub fn newest(&self) -> Vec<Arc<RejectedDelivery>> {
        let mut all: Vec<_> = self.lock().by_source.values().flatten().cloned().collect();
        all.sort_by_key(|reject| reject.age());
        all
    }

    /// Gives a refusal its body's digest: a large body's on another thread, and only while few come.
    fn hash(&self, reject: &Arc<RejectedDelivery>, body: &Bytes) {
        let (reject, body) = (Arc::clone(reject), body.clone());
        let size = body.len();
        let hash = move || {
            if let Some(request) = &reject.request {
                request.hash(&body);
            }
        };
        if size <= SMALL_BODY {
            return hash();
        }
        let kib = u32::try_from(size >> 10).ok().and_then(NonZeroU32::new);
        if kib.is_some_and(|kib| matches!(self.hashed.check_n(kib), Ok(Ok(())))) {
            tokio::task::spawn_blocking(hash);
        }
    }

    fn lock(&self) -> MutexGuard<'_, RejectBuffers> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RejectBuffers {
    fn add(&mut self, reject: Arc<RejectedDelivery>) {
        let own = self.by_source.entry(reject.source.clone()).or_default();
        own.push_back(reject);
        if own.len() > OF_ONE {
            return make_room(own);
        }
        if self.count < OF_ALL {
            self.count += 1;
            return;
        }
        let sources = self.by_source.values_mut();
        let fullest =
            sources.max_by_key(|kept| (kept.len(), kept.front().map(|first| first.age())));
        if let Some(fullest) = fullest {
            make_room(fullest);
        }
        self.by_source.retain(|_, kept| !kept.is_empty());
    }
}

/// Drops the oldest of the commonest class. Explained refusals are a class apart: a flood leaves some of them.
fn make_room(kept: &mut VecDeque<Arc<RejectedDelivery>>) {
    // Each class with the place of its oldest, and its count.
    let mut classes = Vec::new();
    for (place, reject) in kept.iter().enumerate() {
        let class = reject.cause.class();
        match classes.iter_mut().find(|(known, _, _)| *known == class) {
            Some((_, _, count)) => *count += 1,
            None => classes.push((class, place, 1)),
        }
    }
    let commonest = classes
        .into_iter()
        .max_by_key(|(_, oldest, count)| (*count, Reverse(*oldest)));
    if let Some((_, oldest, _)) = commonest {
        kept.remove(oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reject(source: &str, at: usize, cause: RejectCause) -> RejectedDelivery {
        RejectedDelivery {
            delivery: Uuid::nil(),
            received_at: at as u64,
            source: Some(source.into()),
            status: 401,
            cause,
            request: None,
        }
    }

    fn times(rejects: &RejectLog, is: impl Fn(&RejectedDelivery) -> bool) -> Vec<u64> {
        let all = rejects.newest().into_iter();
        let fitting = all.filter(|reject| is(reject));
        fitting.map(|reject| reject.received_at).collect()
    }

    #[test]
    fn a_flood_pushes_out_neither_another_kind_nor_what_is_explained_nor_another_source() {
        let rejects = RejectLog::default();
        rejects.keep(reject("t/other", 0, RejectCause::new("bad-signature", "")));
        rejects.keep(reject("t/s", 1, RejectCause::new("stale", "")));
        rejects.keep(reject("t/s", 2, RejectCause::new("bad-signature", "")));
        for at in 3..10_000 {
            let cause = RejectCause::explained("bad-signature", "", None);
            rejects.keep(reject("t/s", at, cause));
        }
        let expected: Vec<_> = (9952..10_000).rev().chain([2, 1, 0]).collect();
        assert_eq!(times(&rejects, |_| true), expected);
    }

    #[test]
    fn of_all_sources_the_fullest_give_way_and_then_the_oldest() {
        let rejects = RejectLog::default();
        let keep =
            |source: &str, at| rejects.keep(reject(source, at, RejectCause::new("stale", "")));
        keep("t/quiet", 0);
        for at in 1..5000 {
            keep(&format!("t/loud-{}", at % 100), at);
        }
        let is_quiet = |reject: &RejectedDelivery| reject.source.as_deref() == Some("t/quiet");
        assert_eq!(times(&rejects, is_quiet), [0]);
        assert_eq!(rejects.newest().len(), OF_ALL);
        for at in 5000..8000 {
            keep(&format!("t/one-{at}"), at);
        }
        let expected: Vec<_> = (6000..8000).rev().collect();
        assert_eq!(times(&rejects, |_| true), expected);
        assert_eq!(rejects.lock().by_source.len(), OF_ALL);
    }
}
