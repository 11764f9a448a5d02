//! The operations of a recovery run, which adapters use to look up claims, queue fetched events, wait and report progress.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use hookgate_api::{RecoveryCounts, RecoveryRun, Timestamp};
use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{RecoverySettings, Source};
use hookgate_interfaces::Backend;
use hookgate_plugin_host::delivery::{Delivery, Event};
use hookgate_process::clock::millis;
use hookgate_process::log::LogContext;
use http::{HeaderMap, HeaderValue, Method, header};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::state::Unfinished;

/// How often a fetched event is offered to a gateway that cannot accept it, before the run fails.
const MAX_TRIES: u32 = 5;

/// The length of a gap that is not reported, so that a request for exactly the provider's window succeeds.
const GAP_TOLERANCE_MS: u64 = 60_000;

/// The time without a response from which a run counts as failing. Its timeouts and retries take several minutes.
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// The reason why a run has stopped. The text is shown to the source's tenant.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub(super) struct RecoveryError(pub String);

impl From<&str> for RecoveryError {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

/// The result of a run that has listed its whole period.
#[derive(Default)]
pub(super) struct Searched {
    pub unfinished: Option<Unfinished>,
    /// The reason why the missed events cannot be recovered yet.
    pub problem: Option<String>,
}

/// One search for the events that a source has missed from `since` to before `until`, in milliseconds since the Unix epoch.
pub(super) struct Run<'a, B> {
    gateway: &'a Gateway<B>,
    source: &'a Arc<Source>,
    pub since: u64,
    pub until: u64,
    /// The time at which recovery was turned on.
    pub enabled_at: u64,
    pub only_counts: bool,
    pub is_requested: bool,
    /// Explains why the start of the wanted period cannot be searched.
    gap: Option<String>,
    counts: Mutex<RecoveryCounts>,
    /// The time since which a request has had no usable response, if one is pending.
    unanswered_since: Mutex<Option<Instant>>,
}

/// Returns the earliest time that a run can search, and the reason for that.
fn earliest_time<B: Backend>(
    gateway: &Gateway<B>,
    source: &Source,
    settings: &RecoverySettings,
) -> (u64, String) {
    let days = settings.window_days();
    let window = millis(Duration::from_hours(24 * days));
    // The events must still have their claims at the end of a long run.
    let claims = millis(gateway.claim_ttl(source)) / 10 * 9;
    let reason = if window <= claims {
        format!("the provider lists events for only {days} days")
    } else {
        "older events may have lost their claims".into()
    };
    (
        gateway.clock.wall_ms().saturating_sub(window.min(claims)),
        reason,
    )
}

fn format_time(time: u64) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(time))
}

impl<'a, B: Backend> Run<'a, B> {
    pub fn new(
        gateway: &'a Gateway<B>,
        (source, settings): (&'a Arc<Source>, &RecoverySettings),
        stored: &RecoveryRun,
        (enabled_at, until): (u64, u64),
        is_requested: bool,
    ) -> Self {
        let (earliest, reason) = earliest_time(gateway, source, settings);
        let gap = (stored.since.0 + GAP_TOLERANCE_MS < earliest).then(|| {
            let [since, earliest] = [stored.since.0, earliest].map(format_time);
            format!("the period from {since} to {earliest} cannot be searched, because {reason}")
        });
        Self {
            gap,
            gateway,
            source,
            since: stored.since.0.max(earliest),
            until,
            enabled_at,
            only_counts: stored.dry_run,
            is_requested,
            counts: Mutex::default(),
            unanswered_since: Mutex::default(),
        }
    }

    pub fn now(&self) -> u64 {
        self.gateway.clock.wall_ms()
    }

    pub fn update_counts(&self, change: impl FnOnce(&mut RecoveryCounts)) {
        change(&mut self.counts.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub fn counts(&self) -> RecoveryCounts {
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unanswered_since(&self) -> MutexGuard<'_, Option<Instant>> {
        (self.unanswered_since.lock()).unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the run has begun or ceased to wait for the provider. Repeating a request continues the wait.
    pub fn set_awaits_response(&self, is_waiting: bool) {
        let mut since = self.unanswered_since();
        *since = is_waiting.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Returns whether the provider has left a request without a response for too long.
    pub fn is_stalled(&self) -> bool {
        (*self.unanswered_since()).is_some_and(|since| since.elapsed() >= STALLED_AFTER)
    }

    /// Describes the events that no later run can recover.
    pub fn loss(&self) -> Option<String> {
        let RecoveryCounts {
            abandoned,
            undelivered,
            ..
        } = self.counts();
        let abandoned = (abandoned > 0).then(|| {
            format!("{abandoned} of {undelivered} undelivered events since {} cannot be recovered: too old, too large, or requested too often", format_time(self.since))
        });
        self.gap
            .clone()
            .into_iter()
            .chain(abandoned)
            .reduce(|gap, abandoned| format!("{gap}; {abandoned}"))
    }

    pub fn count_recovered(&self) {
        self.update_counts(|counts| counts.recovered += 1);
        if !self.only_counts {
            self.gateway.telemetry.count_recovered(&self.source.metrics);
        }
    }

    /// Waits for a limit, and shows that in the progress.
    pub async fn wait(&self, time: Duration) {
        self.update_counts(|counts| {
            counts.waiting_until = Some(Timestamp(self.now() + millis(time)));
        });
        sleep(time).await;
        self.update_counts(|counts| counts.waiting_until = None);
    }

    /// Returns the source with its current limits.
    fn current_source(&self) -> Arc<Source> {
        let tenants = self.gateway.tenants.load();
        let (tenant, name) = self.source.names();
        Arc::clone(tenants.find(tenant, name).unwrap_or(self.source))
    }

    /// Waits until the tenant's limits should allow one more delivery.
    pub async fn wait_for_capacity(&self) -> Result<(), RecoveryError> {
        if self.current_source().quota.is_backlog_full() {
            return Err("the tenant's backlog is full".into());
        }
        // This leaves half of the rate to new events.
        let min_interval = || {
            self.current_source()
                .quota
                .limits
                .rate
                .map_or(Duration::ZERO, |rate| 2 * rate.interval)
        };
        let started = Instant::now();
        while let Some(left) = min_interval()
            .checked_sub(started.elapsed())
            .filter(|left| !left.is_zero())
        {
            self.wait(left.min(Duration::from_secs(2))).await;
        }
        Ok(())
    }

    /// Returns whether an event has arrived. `body` is its webhook's, for a source that also compares that.
    pub async fn has_arrived(&self, id: &str, body: &[u8]) -> Result<bool, RecoveryError> {
        let lookup_result = Box::pin(self.gateway.has_accepted(self.source, id, body)).await;
        lookup_result.map_err(|_| "the claim store cannot be used now".into())
    }

    /// Queues a fetched event unless it has arrived, and counts it. Waits while the tenant is over a limit. `version` is the API
    /// version of the webhook, if that has one of its own.
    pub async fn accept(
        &self,
        event: Event,
        json: Bytes,
        version: Option<&str>,
    ) -> Result<(), RecoveryError> {
        if self
            .has_arrived(event.id.as_deref().unwrap_or_default(), &[])
            .await?
        {
            self.update_counts(|counts| counts.known += 1);
            return Ok(());
        }
        let mut tries = 0;
        loop {
            self.wait_for_capacity().await?;
            // After a long wait, the event may have had a claim that has expired.
            if event.occurred_at
                < Some(
                    self.now()
                        .saturating_sub(millis(self.gateway.claim_ttl(self.source))),
                )
            {
                self.update_counts(|counts| counts.abandoned += 1);
                return Ok(());
            }
            match self
                .submit_event(event.clone(), json.clone(), version)
                .await
            {
                Outcome::Accepted(_) => self.count_recovered(),
                Outcome::Duplicate(_) => self.update_counts(|counts| counts.known += 1),
                Outcome::TooLarge | Outcome::Rejected(_) => {
                    self.update_counts(|counts| counts.abandoned += 1);
                }
                _ if tries == MAX_TRIES => return Err(
                    "the source's events cannot be accepted now, because of a limit or an outage"
                        .into(),
                ),
                other => {
                    let seconds = match other {
                        Outcome::Overloaded { retry_after, .. } => retry_after,
                        _ => 1 << tries,
                    };
                    self.wait(Duration::from_secs(seconds)).await;
                    tries += 1;
                    continue;
                }
            }
            return Ok(());
        }
    }

    async fn submit_event(&self, event: Event, body: Bytes, version: Option<&str>) -> Outcome {
        let source = self.current_source();
        if body.len() > source.max_body(usize::MAX) {
            return Outcome::TooLarge;
        }
        let delivery = Delivery {
            id: Uuid::now_v7(),
            received_at: self.now(),
            method: Method::POST,
            target: format!("/in/{}/{}", source.tenant, source.name),
            rest: String::new(),
            headers: HeaderMap::from_iter([(
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/json"),
            )]),
            body,
        };
        let context = LogContext {
            tenant: source.tenant.clone().into(),
            source: source.name.clone().into(),
            delivery: delivery.id,
            sender: None,
        };
        context
            .during(Box::pin(self.gateway.accept_fetched(
                &source,
                Arc::new(delivery),
                event,
                version,
            )))
            .await
    }
}
