//! Keeps the most recent rejected deliveries of each source in memory, so that operators can inspect them. A sample
//! of them also goes to the history.
//!
//! Anyone can cause a rejection, so the number of records, the size of each record and the amount of hashed data are
//! all limited. Records are evicted from the source and kind that have the most, so a flood displaces only its own
//! records.

mod request;

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use hookgate_history::{DeliveryRecord, Recorder};
use hookgate_mask::MaskedText;
use hookgate_plugin_host::delivery::Delivery;
use hookgate_process::log::LogContext;
pub use request::RedactedRequest;
use serde::Serialize;
use uuid::Uuid;

use crate::outcome::Outcome;
use crate::tenants::Source;

/// The maximum number of records per source. Requests that match no source count as one source.
const MAX_PER_SOURCE: usize = 50;
/// The maximum number of records in total.
const MAX_TOTAL_RECORDS: usize = 2000;
/// The maximum length of a stored reason, in bytes.
const MAX_REASON_BYTES: usize = 1024;

/// The rate and burst size at which request details are stored for rejections that were not diagnosed. Redacting and
/// hashing every request of a flood would take CPU time from other sources.
const DETAILS_QUOTA: Quota = match (NonZeroU32::new(1000), NonZeroU32::new(5000)) {
    (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
    _ => unreachable!(),
};
/// The maximum size of a body that is hashed before the response is sent, in bytes.
const MAX_INLINE_HASH_BYTES: usize = 16 << 10;
/// The rate and burst size for hashing bodies larger than `MAX_INLINE_HASH_BYTES`, in KiB per second.
const BODY_HASH_QUOTA: Quota = match NonZeroU32::new(16 << 10) {
    Some(kib) => Quota::per_second(kib),
    None => unreachable!(),
};

/// The record of a rejected delivery. It contains neither secrets nor the request body.
#[derive(Debug, Serialize)]
pub struct RejectedDelivery {
    /// The delivery's id, which the sender received in the `hookgate-delivery` header.
    pub delivery: Uuid,
    /// When the delivery arrived, in milliseconds since the Unix epoch.
    pub received_at: u64,
    /// The source as `tenant/source`, or `None` if the path matched no source.
    pub source: Option<String>,
    /// The sender's address.
    pub sender: Option<IpAddr>,
    /// The HTTP status of the response.
    pub status: u16,
    /// The reason for the rejection.
    #[serde(flatten)]
    pub cause: RejectCause,
    /// The redacted request. It is `None` during a flood, and for a duplicate that dropped its request while it waited
    /// for another delivery of the same event.
    pub request: Option<RedactedRequest>,
    /// Whether the rejection was sampled for the history.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_history: bool,
    /// Whether the history must omit the request, because the source has `store_bodies = false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub metadata_only: bool,
}

/// The reason why a delivery was rejected.
#[derive(Debug, Serialize)]
pub struct RejectCause {
    kind: &'static str,
    reason: MaskedText,
    /// Diagnostic hints, or `None` if the diagnosis was skipped because there were too many rejections.
    explanation: Option<RejectHints>,
    /// The `ce-id` of an authenticated event, if the history needs it.
    #[serde(skip)]
    event: String,
}

impl RejectCause {
    /// Creates a cause whose reason needs no further diagnosis.
    pub fn new(kind: &'static str, reason: &str) -> Self {
        Self::with_explanation(kind, reason, Some(RejectHints::default()))
    }

    /// Creates a cause with diagnostic hints. `explanation` is `None` if the diagnosis was skipped.
    pub fn with_explanation(
        kind: &'static str,
        reason: &str,
        explanation: Option<RejectHints>,
    ) -> Self {
        Self {
            kind,
            reason: MaskedText::new(&request::truncate(reason, MAX_REASON_BYTES)),
            explanation,
            event: String::new(),
        }
    }

    /// Adds the `ce-id` of the event that was rejected.
    #[must_use]
    pub fn with_event(self, event: String) -> Self {
        Self { event, ..self }
    }

    /// Returns the key that groups records for eviction: the kind, and whether the rejection was diagnosed.
    fn eviction_class(&self) -> (&'static str, bool) {
        (self.kind, self.explanation.is_some())
    }
}

/// Diagnostic details about a rejection, in addition to the reason that the plugin gave.
#[derive(Debug, Default, Serialize)]
pub struct RejectHints {
    /// The URL or path that the signature was checked against.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<MaskedText>,
    /// The change that would make the delivery pass verification.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_fit: Option<MaskedText>,
    /// A likely mistake in the source's secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub odd_secret: Option<String>,
    /// The reason why the body's `Content-Encoding` was not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// The names of the delivery's headers that could contain a signature or a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_headers: Option<String>,
    /// For an unknown path, the correct path of a source whose tenant and name appear in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub near: Option<String>,
}

impl RejectedDelivery {
    /// Creates the record of a delivery from its id, its arrival time and the details of the rejection.
    pub fn new(
        (delivery, received_at): (Uuid, u64),
        source: Option<&Source>,
        outcome: &Outcome,
        cause: RejectCause,
        request: Option<RedactedRequest>,
    ) -> Self {
        let ready_source = source.and_then(|source| source.state.as_ref().ok());
        let manifest = ready_source.map(|ready_source| ready_source.plugin.manifest());
        Self {
            delivery,
            received_at,
            source: source.map(|source| format!("{}/{}", source.tenant, source.name)),
            sender: LogContext::current_sender(),
            status: outcome.clone().into_response(manifest).status,
            cause,
            request,
            in_history: false,
            metadata_only: source.is_some_and(|source| source.policy.history.is_metadata_only),
        }
    }

    /// Passes the rejection to the history if it was sampled.
    fn record(&self, history: &Recorder) {
        if self.in_history {
            let mut rejection = serde_json::json!(self);
            if self.metadata_only {
                rejection["request"].take();
            }
            history.record_delivery(DeliveryRecord {
                delivery: self.delivery,
                source: self.source.clone().unwrap_or_default(),
                id: self.cause.event.clone(),
                status: self.status,
                rejection: rejection.to_string().into(),
            });
        }
    }

    /// Returns a key that sorts the newest record first. Delivery ids are generated in order, so they break ties within
    /// a millisecond.
    fn newest_first_key(&self) -> Reverse<(u64, Uuid)> {
        Reverse((self.received_at, self.delivery))
    }
}

/// The recent rejections of all sources. They survive a configuration reload, but not a restart.
pub struct RejectLog {
    buffers: Mutex<RejectBuffers>,
    detailed: DefaultDirectRateLimiter,
    hashed: DefaultDirectRateLimiter,
    history: Recorder,
}

#[derive(Default)]
struct RejectBuffers {
    /// The records of each source, oldest first. A source without records has no entry.
    by_source: HashMap<Option<String>, VecDeque<Arc<RejectedDelivery>>>,
    count: usize,
}

impl RejectLog {
    /// Creates an empty log.
    pub fn new(history: Recorder) -> Self {
        Self {
            buffers: Mutex::default(),
            detailed: RateLimiter::direct(DETAILS_QUOTA),
            hashed: RateLimiter::direct(BODY_HASH_QUOTA),
            history,
        }
    }

    /// Records the rejection of a delivery whose body was fully read.
    #[cold]
    pub fn record_with_body(
        &self,
        source: &Source,
        delivery: &Delivery,
        outcome: &Outcome,
        cause: RejectCause,
    ) {
        let id_and_time = (delivery.id, delivery.received_at);
        if cause.explanation.is_none() && self.detailed.check().is_err() {
            return self.record_without_body(RejectedDelivery::new(
                id_and_time,
                Some(source),
                outcome,
                cause,
                None,
            ));
        }
        let request = RedactedRequest::read(delivery, source);
        let reject =
            RejectedDelivery::new(id_and_time, Some(source), outcome, cause, Some(request));
        let reject = self.sample(reject);
        self.hash(&reject, &delivery.body);
        self.lock().add(reject);
    }

    /// Records a rejection for which the request body is not available.
    #[cold]
    pub fn record_without_body(&self, reject: RejectedDelivery) {
        let reject = self.sample(reject);
        reject.record(&self.history);
        self.lock().add(reject);
    }

    fn sample(&self, mut reject: RejectedDelivery) -> Arc<RejectedDelivery> {
        reject.in_history = self.history.should_sample_rejection(
            reject.source.as_deref().unwrap_or_default(),
            reject.cause.kind,
        );
        Arc::new(reject)
    }

    /// Removes the records of a deleted tenant.
    pub fn remove_tenant(&self, tenant: &str) {
        let prefix = format!("{tenant}/");
        let mut buffers = self.lock();
        buffers.by_source.retain(|source, _| {
            !source
                .as_ref()
                .is_some_and(|name| name.starts_with(&prefix))
        });
        buffers.count = buffers.by_source.values().map(VecDeque::len).sum();
    }

    /// Returns all records, newest first.
    pub fn newest_first(&self) -> Vec<Arc<RejectedDelivery>> {
        let mut records: Vec<_> = self.lock().by_source.values().flatten().cloned().collect();
        records.sort_by_key(|reject| reject.newest_first_key());
        records
    }

    /// Adds the body's digest to a record, and then passes the record to the history. A large body is hashed on another
    /// thread, and is skipped if the rate limit is exceeded.
    fn hash(&self, reject: &Arc<RejectedDelivery>, body: &Bytes) {
        let reject_to_hash = Arc::clone(reject);
        let body = body.clone();
        let history = self.history.clone();
        let size = body.len();
        let hash = move || {
            if let Some(request) = &reject_to_hash.request {
                request.hash(&body);
            }
            reject_to_hash.record(&history);
        };
        if size <= MAX_INLINE_HASH_BYTES {
            return hash();
        }
        let size_kib = u32::try_from(size >> 10).ok().and_then(NonZeroU32::new);
        if size_kib.is_some_and(|size_kib| matches!(self.hashed.check_n(size_kib), Ok(Ok(())))) {
            tokio::task::spawn_blocking(hash);
        } else {
            reject.record(&self.history);
        }
    }

    fn lock(&self) -> MutexGuard<'_, RejectBuffers> {
        self.buffers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RejectBuffers {
    fn add(&mut self, reject: Arc<RejectedDelivery>) {
        let source_rejects = self.by_source.entry(reject.source.clone()).or_default();
        source_rejects.push_back(reject);
        if source_rejects.len() > MAX_PER_SOURCE {
            return evict_one(source_rejects);
        }
        if self.count < MAX_TOTAL_RECORDS {
            self.count += 1;
            return;
        }
        let sources = self.by_source.values_mut();
        let fullest_source = sources.max_by_key(|kept| {
            (
                kept.len(),
                kept.front().map(|first| first.newest_first_key()),
            )
        });
        if let Some(fullest) = fullest_source {
            evict_one(fullest);
        }
        self.by_source.retain(|_, kept| !kept.is_empty());
    }
}

/// Evicts the oldest record of the most common class. Diagnosed rejections form separate classes, so some of them
/// survive a flood.
fn evict_one(kept: &mut VecDeque<Arc<RejectedDelivery>>) {
    // Each entry has a class, the index of its oldest record, and its number of records.
    let mut classes = Vec::new();
    for (index, reject) in kept.iter().enumerate() {
        let class = reject.cause.eviction_class();
        match classes.iter_mut().find(|(known, _, _)| *known == class) {
            Some((_, _, count)) => *count += 1,
            None => classes.push((class, index, 1)),
        }
    }
    let largest_class = classes
        .into_iter()
        .max_by_key(|(_, oldest, count)| (*count, Reverse(*oldest)));
    if let Some((_, oldest, _)) = largest_class {
        kept.remove(oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reject(source: &str, at: usize, cause: RejectCause) -> RejectedDelivery {
        RejectedDelivery {
            sender: None,
            delivery: Uuid::nil(),
            received_at: at as u64,
            source: Some(source.into()),
            status: 401,
            cause,
            request: None,
            metadata_only: false,
            in_history: false,
        }
    }

    fn matching_times(rejects: &RejectLog, is: impl Fn(&RejectedDelivery) -> bool) -> Vec<u64> {
        let records = rejects.newest_first().into_iter();
        let matching_rejects = records.filter(|reject| is(reject));
        matching_rejects.map(|reject| reject.received_at).collect()
    }

    #[test]
    fn a_flood_does_not_evict_other_kinds_diagnosed_rejections_or_other_sources() {
        let rejects = RejectLog::new(Recorder::default());
        rejects.record_without_body(reject("t/other", 0, RejectCause::new("bad-signature", "")));
        rejects.record_without_body(reject("t/s", 1, RejectCause::new("stale", "")));
        rejects.record_without_body(reject("t/s", 2, RejectCause::new("bad-signature", "")));
        for at in 3..10_000 {
            let cause = RejectCause::with_explanation("bad-signature", "", None);
            rejects.record_without_body(reject("t/s", at, cause));
        }
        let expected: Vec<_> = (9952..10_000).rev().chain([2, 1, 0]).collect();
        assert_eq!(matching_times(&rejects, |_| true), expected);
    }

    #[test]
    fn eviction_prefers_the_fullest_source_and_then_the_oldest_record() {
        let rejects = RejectLog::new(Recorder::default());
        let record_stale = |source: &str, at| {
            rejects.record_without_body(reject(source, at, RejectCause::new("stale", "")));
        };
        record_stale("t/quiet", 0);
        for at in 1..5000 {
            record_stale(&format!("t/loud-{}", at % 100), at);
        }
        let is_quiet = |reject: &RejectedDelivery| reject.source.as_deref() == Some("t/quiet");
        assert_eq!(matching_times(&rejects, is_quiet), [0]);
        assert_eq!(rejects.newest_first().len(), MAX_TOTAL_RECORDS);
        for at in 5000..8000 {
            record_stale(&format!("t/one-{at}"), at);
        }
        let expected: Vec<_> = (6000..8000).rev().collect();
        assert_eq!(matching_times(&rejects, |_| true), expected);
        assert_eq!(rejects.lock().by_source.len(), MAX_TOTAL_RECORDS);
    }
}
