//! Recognizes the ids that destinations get, which the worker derives from those that the history stores.
//!
//! | A destination gets | Which consists of |
//! |---|---|
//! | The value of a `ce-` header | The stored value, percent-encoded |
//! | An item's idempotency key or `ce-id` | The event's, and `_NUMBER` or `_DIGEST_NUMBER` |
//! | The idempotency key of a replay with new keys | A digest of the job and of the event's key |
//! | An SQS message's deduplication id | `DESTINATION:GENERATION:KEY:DIGEST` |
//! | `traceparent` | The trace's id, and a span's that differs in each request |

use std::collections::HashMap;

use percent_encoding::percent_decode_str;

use crate::error::Result;
use crate::record::tenant_of;
use crate::store::HistoryStore;
use crate::store::replays::job::Replay;
use crate::store::search::EventSummary;

/// The length of an idempotency key, which is a SHA-256 digest in Base64.
const KEY_LENGTH: usize = 43;

/// The length of the digest in the suffix of a refetched item.
const ITEM_DIGEST_LENGTH: usize = 20;

/// The number of replay jobs that are read at once.
const JOBS_PER_QUERY: u64 = 1000;

/// Returns the value, and also its decoded form if it is percent-encoded.
pub(super) fn spellings(value: &str) -> impl Iterator<Item = String> {
    let decoded = percent_decode_str(value).decode_utf8().ok();
    // PostgreSQL rejects the NUL character.
    let decoded = decoded.filter(|decoded| decoded != value && !decoded.contains('\0'));
    std::iter::once(value.to_owned()).chain(decoded.map(String::from))
}

/// Returns the id of the trace in a `traceparent`.
pub(super) fn trace_id(traceparent: &str) -> Option<&str> {
    let mut parts = traceparent.split('-');
    let (version, trace) = (parts.next()?, parts.next()?);
    (version.len() == 2 && trace.len() == 32).then_some(trace)
}

/// Returns the idempotency key in the deduplication id of an SQS destination.
fn key_in_deduplication_id(id: &str) -> Option<&str> {
    let mut parts = id.rsplit(':');
    parts.next().filter(|digest| digest.len() == 64)?;
    parts.next()
}

/// Returns `id`, and the ids of which it could be an item's. A digest can itself contain `_`, so there may be several.
fn possible_event_ids(id: &str) -> impl Iterator<Item = &str> {
    let without_number = id
        .rsplit_once('_')
        .filter(|(_, number)| number.parse::<u32>().is_ok())
        .map(|(start, _)| start);
    let without_digest = without_number.and_then(|start| {
        let end = start.len().checked_sub(ITEM_DIGEST_LENGTH)?;
        start.get(..end)?.strip_suffix('_')
    });
    [Some(id), without_number, without_digest]
        .into_iter()
        .flatten()
}

/// Returns the jobs with new keys, by the tenant that they are limited to. The others are under the empty name.
fn jobs_with_new_keys(store: &mut HistoryStore) -> Result<HashMap<String, Vec<Replay>>> {
    let mut by_tenant = HashMap::<_, Vec<_>>::new();
    let mut before = u64::MAX;
    loop {
        let jobs = store.replays_before(before, JOBS_PER_QUERY)?;
        let Some(last) = jobs.last() else {
            return Ok(by_tenant);
        };
        before = last.id;
        for job in jobs.into_iter().filter(|job| job.request.new_key) {
            let tenant = job.request.filter.tenant.clone().unwrap_or_default();
            by_tenant.entry(tenant).or_default().push(job);
        }
    }
}

/// A value that may be an id that a destination got.
pub(super) struct SentId {
    spellings: Vec<String>,
    /// The `ce-id`s and idempotency keys from which the value could have been derived.
    origins: Vec<String>,
    /// The result of [`jobs_with_new_keys`], if the value can be such a key.
    jobs: HashMap<String, Vec<Replay>>,
}

impl SentId {
    pub fn new(value: &str, store: &mut HistoryStore) -> Result<Self> {
        let spellings: Vec<_> = spellings(value).collect();
        let ids = spellings.iter().map(String::as_str);
        let ids = ids.chain(key_in_deduplication_id(value));
        let origins: Vec<_> = ids.flat_map(possible_event_ids).map(String::from).collect();
        let jobs = if origins.iter().any(|id| id.len() == KEY_LENGTH) {
            jobs_with_new_keys(store)?
        } else {
            HashMap::new()
        };
        Ok(Self {
            spellings,
            origins,
            jobs,
        })
    }

    pub fn equals(&self, value: &str) -> bool {
        self.spellings.iter().any(|spelling| spelling == value)
    }

    pub fn names_trace(&self, traceparent: &str) -> bool {
        let value = &*self.spellings[0];
        trace_id(traceparent) == Some(trace_id(value).unwrap_or(value))
    }

    pub fn names_event(&self, event: &EventSummary) -> bool {
        let tenants = [tenant_of(&event.source), ""];
        let mut jobs = tenants
            .iter()
            .filter_map(|name| self.jobs.get(*name))
            .flatten();
        self.origins.contains(&event.id)
            || self.origins.contains(&event.effect)
            || jobs.any(|job| {
                let request = &job.request;
                let period = request.filter.since.unwrap_or(0)..request.arrived_before;
                period.contains(&event.received_at)
                    && self
                        .origins
                        .contains(&job.new_idempotency_key(&event.effect))
            })
    }
}
