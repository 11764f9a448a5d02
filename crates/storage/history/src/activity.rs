//! Counts deliveries and attempts by tenant and minute, and notes the latest result at each source and destination.
//!
//! Unlike the records, the counts are not sampled. Each process collects them in a [`Tally`] for a few seconds.

use std::collections::BTreeMap;

use hookgate_message::{Context, RECOVERED, SPILLED, attribute, header};
use uuid::Uuid;

use crate::key;
use crate::record::{EventRecord, Record, Step, StepKind};

pub(crate) const MINUTE: u64 = 60_000;

/// The numbers under which counts are stored.
pub(crate) mod measure {
    pub const ACCEPTED: u32 = 0;
    pub const DUPLICATE: u32 = 1;
    pub const REJECTED: u32 = 2;
    pub const FAILED: u32 = 3;
    /// The first of the delivered events' buckets. Bucket `n` has the latencies that need `n` bits as milliseconds.
    pub const DELIVERED: u32 = 10;
    /// Added to the measure of an attempt at a global destination, which a tenant must not see.
    pub const GLOBAL_MEASURE_OFFSET: u32 = 100;
}

/// The counts of one period.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    /// The deliveries that queued an event.
    pub accepted: u64,
    /// The deliveries of events that had been accepted before.
    pub duplicate: u64,
    /// The deliveries that were rejected.
    pub rejected: u64,
    /// The attempts that failed.
    pub failed: u64,
    /// The number of successful attempts in each bucket.
    latencies: BTreeMap<u32, u64>,
}

impl Counts {
    pub(crate) fn add(&mut self, stored_measure: u32, count: u64) {
        *match stored_measure % measure::GLOBAL_MEASURE_OFFSET {
            measure::ACCEPTED => &mut self.accepted,
            measure::DUPLICATE => &mut self.duplicate,
            measure::REJECTED => &mut self.rejected,
            measure::FAILED => &mut self.failed,
            other if other < measure::DELIVERED => return,
            other => self
                .latencies
                .entry(other - measure::DELIVERED)
                .or_default(),
        } += count;
    }

    /// Returns the number of attempts that succeeded.
    pub fn delivered(&self) -> u64 {
        self.latencies.values().sum()
    }

    /// Estimates a percentile of the time from an event's arrival to its delivery, in milliseconds.
    pub fn latency(&self, percent: u64) -> Option<u64> {
        let mut rank = (self.delivered() * percent).div_ceil(100);
        for (bits, count) in &self.latencies {
            if rank <= *count {
                let bucket_start = (1_u64 << bits.min(&40)) / 2;
                let offset_in_bucket = u128::from(bucket_start)
                    * u128::from((2 * rank).saturating_sub(1))
                    / u128::from(2 * count).max(1);
                return Some(
                    bucket_start + u64::try_from(offset_in_bucket).unwrap_or(bucket_start),
                );
            }
            rank -= count;
        }
        None
    }
}

/// Distinguishes the kinds of [`Health`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    /// A source, by its name without the tenant.
    Source = 0,
    /// A destination, by its full name.
    Destination = 1,
    /// An account whose events have stayed with the owner of a shared source, as `SOURCE/ACCOUNT`.
    Account = 2,
}

/// The latest results at a source or a destination. Times are milliseconds since the Unix epoch, or 0 for never.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// The time of the latest delivery or attempt that succeeded.
    pub succeeded_at: u64,
    /// The time of the latest one that failed, which the remaining fields describe.
    pub failed_at: u64,
    /// The kind of a rejection.
    pub cause: String,
    /// The HTTP status of an attempt's response, or 0.
    pub status: u16,
    /// The event of an attempt.
    pub event: Uuid,
    /// Whether the destination's circuit was open after the attempt.
    pub is_circuit_open: bool,
}

impl Health {
    /// Returns whether nothing has succeeded since the latest failure.
    pub fn is_failing(&self) -> bool {
        self.failed_at > self.succeeded_at
    }

    // These two keep the order of results within one millisecond.

    fn record_success(&mut self, at: u64) {
        // An accepted event is counted after its record has been written, and so possibly after a later rejection.
        let is_latest = at + 1 >= self.failed_at;
        self.succeeded_at = self.succeeded_at.max(if is_latest {
            at.max(self.failed_at)
        } else {
            at
        });
    }

    fn record_failure(&mut self, at: u64) {
        self.failed_at = at.max(self.succeeded_at + 1);
    }
}

#[derive(Default)]
pub(crate) struct TenantTally {
    /// The counts by the start of their minute, and their measure.
    pub counts: BTreeMap<(u64, u32), u64>,
    pub sources: BTreeMap<String, Health>,
    pub destinations: BTreeMap<String, Health>,
    pub accounts: BTreeMap<String, Health>,
}

impl TenantTally {
    fn count(&mut self, at: u64, measure: u32) -> &mut Self {
        *self.counts.entry((at - at % MINUTE, measure)).or_default() += 1;
        self
    }
}

/// The activity that has yet to be stored, by tenant. The empty name has the global destinations and the unknown sources.
#[derive(Default)]
pub(crate) struct Tally(pub BTreeMap<String, TenantTally>);

/// Changes an entry, and allocates its name only if it is new.
fn update<T: Default>(map: &mut BTreeMap<String, T>, name: &str, change: impl FnOnce(&mut T)) {
    match map.get_mut(name) {
        Some(value) => change(value),
        None => change(map.entry(name.to_owned()).or_default()),
    }
}

impl EventRecord {
    /// The entry of [`Self::fields`] that marks a test event. It says nothing about whether its source accepts the provider's.
    pub const TEST_FIELD: (&str, &str) = ("test", "true");

    /// Returns whether an event with these fields is a test event.
    pub fn is_test(fields: &[(String, String)]) -> bool {
        fields.iter().any(|(name, _)| name == Self::TEST_FIELD.0)
    }

    /// Returns when the source accepted the provider's request. A test event and a recovered one have none.
    fn accepted_at(&self) -> Option<u64> {
        // Few events have these flags, and searching is much faster than parsing.
        let json = self.message.attribute(attribute::HOOKGATE);
        let json = json.filter(|json| json.contains(SPILLED) || json.contains(RECOVERED));
        match json.map(serde_json::from_str::<Context<'_>>) {
            _ if Self::is_test(&self.fields) => None,
            Some(Ok(context)) if context.has_flag(RECOVERED) => None,
            Some(Ok(context)) if context.has_flag(SPILLED) => Some(context.received_at),
            Some(_) | None => Some(self.queued_at),
        }
    }
}

impl Tally {
    /// Counts a delivery that was a duplicate.
    pub fn count_duplicate(&mut self, tenant: &str, at: u64) {
        update(&mut self.0, tenant, |tally| {
            tally.count(at, measure::DUPLICATE);
        });
    }

    pub fn record_source_success(&mut self, (tenant, source): (&str, &str), at: u64) {
        update(&mut self.0, tenant, |tally| {
            update(&mut tally.sources, source, |health| {
                health.record_success(at);
            });
        });
        // The owner of a shared source has its rejections, so it must also know that later deliveries have succeeded.
        if let Some((owner, source)) = source.split_once('_') {
            update(&mut self.0, owner, |tally| {
                update(&mut tally.sources, source, |health| {
                    health.record_success(at);
                });
            });
        }
    }

    /// `source` is `TENANT/SOURCE`, or nothing.
    pub fn count_rejected(&mut self, source: &str, kind: &str, at: u64) {
        let (tenant, source) = source.split_once('/').unwrap_or_default();
        update(&mut self.0, tenant, |tally| {
            tally.count(at, measure::REJECTED);
            if !tenant.is_empty() {
                update(&mut tally.sources, source, |health| {
                    health.record_failure(at);
                    kind.clone_into(&mut health.cause);
                });
            }
        });
    }

    /// Counts an accepted event or an attempt. Other records and replays do not count.
    pub fn record(&mut self, record: &Record) {
        match record {
            // A worker records the event too, without this time.
            Record::Event(event) if event.queued_at != 0 => {
                let source = event
                    .message
                    .attribute(attribute::SOURCE)
                    .unwrap_or_default();
                if let Some(source) = source.trim_start_matches('/').split_once('/') {
                    update(&mut self.0, source.0, |tally| {
                        tally.count(event.queued_at, measure::ACCEPTED);
                    });
                    if let Some(at) = event.accepted_at() {
                        self.record_source_success(source, at);
                    }
                    self.record_account(source, event);
                }
            }
            Record::Step {
                event,
                tenant,
                at,
                step,
                ..
            } if step.replay.is_none() => {
                self.count_attempt(tenant, *event, *at, step);
            }
            Record::Event(_) | Record::Step { .. } | Record::Delivery(_) => {}
        }
    }

    /// Notes the account of an event that has stayed with its source's owner.
    fn record_account(&mut self, (tenant, source): (&str, &str), event: &EventRecord) {
        // Few events have an account, and searching is much faster than parsing.
        let context = event.message.attribute(attribute::HOOKGATE);
        let context =
            context.filter(|json| !source.contains('_') && json.contains(header::ACCOUNT));
        if let Some(Ok(context)) = context.map(serde_json::from_str::<Context<'_>>)
            && let Some(account) = context.header(header::ACCOUNT)
        {
            update(&mut self.0, tenant, |tally| {
                update(
                    &mut tally.accounts,
                    &format!("{source}/{account}"),
                    |health| {
                        health.record_success(context.received_at);
                    },
                );
            });
        }
    }

    fn count_attempt(&mut self, tenant: &str, event: Uuid, at: u64, step: &Step) {
        let bits = u64::BITS - at.saturating_sub(key::time(event)).leading_zeros();
        let measure = match step.kind {
            StepKind::Delivered | StepKind::Skipped => measure::DELIVERED + bits,
            StepKind::Failed => measure::FAILED,
            StepKind::Waiting
            | StepKind::Parked
            | StepKind::Dropped
            | StepKind::Filtered
            | StepKind::Rerouted => return,
        };
        let (owner, offset) = if step.is_owned {
            (tenant, 0)
        } else {
            ("", measure::GLOBAL_MEASURE_OFFSET)
        };
        update(&mut self.0, tenant, |tally| {
            tally.count(at, measure + offset);
        });
        update(&mut self.0, owner, |tally| {
            update(&mut tally.destinations, &step.destination, |health| {
                if step.kind != StepKind::Failed {
                    return health.record_success(at);
                }
                health.record_failure(at);
                (health.status, health.event) = (step.status.unwrap_or(0), event);
                health.is_circuit_open = step.is_circuit_open;
            });
        });
    }

    /// Removes and returns the activity of up to `tenants` tenants.
    pub fn split_off(&mut self, tenants: usize) -> Self {
        Self(
            std::iter::from_fn(|| self.0.pop_first())
                .take(tenants)
                .collect(),
        )
    }
}
