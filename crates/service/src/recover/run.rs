//! The operations of a recovery run, which adapters use to look up claims, queue fetched events, wait and report progress.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hookgate_backend::delivery::{Delivery, Event};
use hookgate_control::{RecoveryCounts, RecoveryRun, Timestamp};
use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::Source;
use hookgate_process::clock::millis;
use hookgate_process::log::LogContext;
use http::{HeaderMap, HeaderValue, Method, header};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::state::{Unfinished, claims_complete_since};
use crate::backends::Backends;

/// How often a fetched event is offered to a gateway that cannot accept it, before the run fails.
const MAX_TRIES: u32 = 5;

/// The reason why a run has stopped. The text is shown to the source's tenant.
#[derive(Debug, thiserror::Error)]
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
pub(super) struct Run<'a> {
    gateway: &'a Gateway<Backends>,
    source: &'a Arc<Source>,
    pub since: u64,
    pub until: u64,
    pub only_counts: bool,
    pub is_requested: bool,
    counts: Mutex<RecoveryCounts>,
}

impl<'a> Run<'a> {
    pub fn new(
        gateway: &'a Gateway<Backends>,
        source: &'a Arc<Source>,
        stored: &RecoveryRun,
        until: u64,
        is_requested: bool,
    ) -> Self {
        Self {
            gateway,
            source,
            since: stored.since.0.max(claims_complete_since(gateway, source)),
            until,
            only_counts: stored.dry_run,
            is_requested,
            counts: Mutex::default(),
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

    /// Queues a fetched event unless it has arrived, and counts it. Waits while the tenant is over a limit.
    pub async fn accept(&self, event: Event, json: Bytes) -> Result<(), RecoveryError> {
        if self
            .has_arrived(event.id.as_deref().unwrap_or_default(), &[])
            .await?
        {
            self.update_counts(|counts| counts.known += 1);
            return Ok(());
        }
        if self.only_counts {
            self.count_recovered();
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
            match self.submit_event(event.clone(), json.clone()).await {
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

    async fn submit_event(&self, event: Event, body: Bytes) -> Outcome {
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
            tenant: source.tenant.clone(),
            source: source.name.clone(),
            delivery: delivery.id,
            sender: None,
        };
        context
            .during(Box::pin(self.gateway.accept_fetched(
                &source,
                Arc::new(delivery),
                event,
            )))
            .await
    }
}
