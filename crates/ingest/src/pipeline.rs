//! The ingest pipeline, which takes a delivery (one inbound webhook request) from authentication to the queue.
//!
//! A delivery is authenticated, and its event is identified. If this process is already handling that event, the
//! delivery shares the outcome. Otherwise the event is accepted in one of two ways:
//!
//! - If the claim store and the queue are one database, a single transaction writes the claim and the message.
//! - Otherwise the pipeline claims the event (becomes its owner in the claim store), enqueues the message, responds to
//!   the sender, and settles the claim (records that the message is in the queue).
//!
//! With a payload store, a large body is stored there first, and an event that cannot be queued now can be spilled.
//!
//! From the claim onward, the work on a delivery owns its share of the memory budget, and a graceful shutdown waits for
//! it. The connection's task polls that work while it waits for the outcome. Closing the connection cancels nothing,
//! because the work then continues in a separate task.
//!
//! The pipeline depends only on traits, not on a particular plugin runtime, backend or HTTP server. Each step has its
//! own submodule.
//!
//! Log calls in this module omit the tenant, source and delivery, because
//! [`LogContext`](hookgate_process::log::LogContext) adds them to every line.

mod admission;
mod atomic;
mod authenticate;
mod detached;
mod disk;
mod dry_run;
mod flood;
mod history;
mod identify;
mod large;
mod offload;
mod outages;
mod reject_log;
mod settler;
mod singleflight;
mod spill;
mod timing;
mod two_step;
mod unstable_ids;
mod uploads;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use detached::DetachOnDrop;
use futures_util::FutureExt as _;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use hookgate_backend::Backend;
use hookgate_backend::delivery::message::{Envelope, Flags};
use hookgate_backend::delivery::{
    CarriedSecret, Delivery, Event, EventKey, Fingerprint, MAX_MESSAGE, Message, MessageError,
    Name, Response,
};
use hookgate_backend::inspect::Retention;
use hookgate_backend::store::{
    Claim, ClaimState, ClaimToken, ContentDigests, Grant, RECORD_VERSION, whole_seconds_up,
};
use hookgate_history::Recorder;
use hookgate_message::ObjectDigest;
use hookgate_net::circuit_breaker::CircuitBreaker;
use hookgate_payloads::PayloadStore;
use hookgate_process::clock::{SharedClock, millis};
use hookgate_telemetry::{SharedTelemetry, target};
use identify::AuthenticatedDelivery;
use large::CopyBudget;
use offload::OffloadPool;
use outages::BackendOutages;
use settler::PendingSettlements;
use singleflight::{FlightRole, LeaderGuard, LeaderHandle, LeaderId, LeaderProgress, SingleFlight};
pub use spill::record::is_damaged_spill;
pub use timing::Timing;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;
use unstable_ids::RecentBodies;

use crate::outcome::Outcome;
use crate::pressure::{self, Pressure};
use crate::rejects::RejectLog;
use crate::spill::SpillIndex;
use crate::tenants::{SameIdPolicy, Source, Tenants};

/// A resource that a delivery holds until its task ends, such as its share of the memory budget.
pub type DeliveryResource = Arc<dyn Send + Sync>;

/// The state that all deliveries share, and the entry point of the pipeline.
pub struct Gateway<B> {
    /// The current tenants and their sources.
    pub tenants: ArcSwap<Tenants>,
    /// The claim store and the queue.
    pub backend: B,
    /// The source of wall-clock and monotonic time.
    pub clock: SharedClock,
    /// The gateway's metrics.
    pub telemetry: SharedTelemetry,
    /// The timeouts and other time limits of the delivery protocol.
    pub timing: Timing,
    /// The limits that the queue last reported.
    pub queue_limits: ArcSwap<QueueLimits>,
    /// Backpressure, which rejects new events while the queue or this process is overloaded.
    pub pressure: Pressure,
    /// True while this machine's clock is known to be wrong. A signature that appears too old or too new is then
    /// rejected with 503 instead of permanently.
    pub clock_is_wrong: AtomicBool,
    /// The most recently rejected deliveries of each source.
    pub rejects: RejectLog,
    /// Records deliveries and events, once it has been configured.
    pub history: Recorder,
    /// The store for large bodies and the spill, if there is one.
    pub payloads: Option<Arc<PayloadStore>>,
    spill: SpillIndex,
    pub uploads: uploads::RecentUploads,
    /// A body may need both kinds of copy, so one budget for both could deadlock.
    base64_copies: CopyBudget,
    spill_copies: CopyBudget,
    recent: RecentBodies,
    /// The per-source rate limit on handshakes (a provider's endpoint verification requests), which anyone can send.
    handshakes: DefaultKeyedRateLimiter<(Name, Name)>,
    /// Runs slow plugin calls on separate threads.
    offload: OffloadPool,
    running: SingleFlight,
    unsettled: PendingSettlements,
    outages: BackendOutages,
    /// True if the queue responded to the last send without throttling it.
    queue_answers: AtomicBool,
    /// The claim store's circuit breaker. While it is open, sources with `claim_outage = "forward"` skip the store.
    store_breaker: CircuitBreaker<Duration>,
    /// Tracks the work on all deliveries, including settlement, so that a graceful shutdown can wait for it.
    tasks: TaskTracker,
}

/// The limits that a queue last reported.
#[derive(Debug, Clone)]
pub struct QueueLimits {
    /// The maximum message size that the queue accepts, in bytes.
    pub max_message: usize,
    /// The queue's retention; `None` until the queue has reported it.
    pub retention: Option<Retention>,
    /// The minimum lifetime of claims whose TTL is derived from the queue's retention.
    pub claims_live: Duration,
}

impl Default for QueueLimits {
    fn default() -> Self {
        Self {
            max_message: MAX_MESSAGE,
            retention: None,
            claims_live: Duration::ZERO,
        }
    }
}

/// An authenticated event on its way into the queue.
#[derive(Clone)]
struct PendingEvent {
    source: Arc<Source>,
    delivery: Arc<Delivery>,
    event: Event,
    key: EventKey,
    group: String,
    /// The digest of the event's content.
    fingerprint: Fingerprint,
    /// The content digest in the forms that claim records store.
    content: ContentDigests,
    /// True if the event has no id and is identified only by its content.
    by_content: bool,
    /// True if the delivery is a new event without deduplication, because it has neither an id nor any content, or because
    /// of `repeat = "deliver"`.
    is_single: bool,
    /// The flags that every message of this delivery carries.
    flags: Flags,
    /// True if the signature covers the entire body.
    is_body_signed: bool,
    tokens: Vec<CarriedSecret>,
    /// The JSON pointers and values by which the history finds the event.
    search_fields: Vec<(String, String)>,
    /// The sender's address, for the history.
    sender: Option<std::net::IpAddr>,
    response: Response,
    ttl: Duration,
    deadline: Instant,
    /// Set for a large or spilled event, whose message is not built from the request for each attempt.
    prepared: Option<Arc<PreparedMessage>>,
    _hold: DeliveryResource,
}

/// A message that was built before the event's claim.
struct PreparedMessage {
    message: Message,
    /// The digest of the body, if the queue may need a pointer to it.
    object: Option<ObjectDigest>,
}

/// How long a large body may wait for a plugin thread, or for the memory to encode it.
const LARGE_PLUGIN_WAIT: Duration = Duration::from_secs(30);

/// The result of one pipeline step.
enum StepResult {
    /// The delivery continues with the next step.
    Goes,
    /// The delivery has finished with this outcome.
    Ended(Outcome),
    /// The event key already belongs to another event with different content.
    OtherEvent,
}

/// The handshake rate limit of each source: 5 per second, with a burst of 20. Providers verify an endpoint a few times
/// when it is set up, and only every few hours after that.
const HANDSHAKES: Quota = match (NonZeroU32::new(5), NonZeroU32::new(20)) {
    (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
    _ => unreachable!(),
};

impl<B: Backend> Gateway<B> {
    /// Creates a gateway with no tenants.
    pub fn new(backend: B, clock: SharedClock, telemetry: SharedTelemetry, timing: Timing) -> Self {
        let limits = pressure::PressureLimits::default();
        let pressure = Pressure::new(limits, Arc::clone(&clock), Arc::clone(&telemetry));
        let running = SingleFlight::new(Arc::clone(pressure.load()));
        let history = Recorder::new(Arc::clone(&clock), telemetry.history_metrics());
        Self {
            clock_is_wrong: AtomicBool::new(false),
            rejects: RejectLog::new(history.clone()),
            history,
            payloads: None,
            spill: SpillIndex::default(),
            uploads: uploads::RecentUploads::default(),
            base64_copies: CopyBudget::default(),
            spill_copies: CopyBudget::default(),
            recent: RecentBodies::default(),
            handshakes: RateLimiter::keyed(HANDSHAKES),
            tenants: ArcSwap::default(),
            outages: BackendOutages::new(&clock),
            backend,
            clock,
            pressure,
            timing,
            queue_limits: ArcSwap::default(),
            offload: OffloadPool::default(),
            running,
            unsettled: PendingSettlements::default(),
            telemetry,
            queue_answers: AtomicBool::new(true),
            store_breaker: CircuitBreaker::new(1, Duration::from_secs(1)),
            tasks: TaskTracker::new(),
        }
    }

    /// Runs a delivery through the pipeline and returns its outcome.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before the event is claimed, nothing has been written. If it is dropped later, the work
    /// continues in a separate task. For a source that spills, the work always continues.
    pub async fn deliver(
        self: &Arc<Self>,
        source: &Arc<Source>,
        delivery: Arc<Delivery>,
        arrived: Instant,
        hold: DeliveryResource,
    ) -> Outcome {
        if !source.policy.spills {
            return self.process(source, delivery, arrived, hold).await;
        }
        // A sender that has disconnected will not send the event again.
        let (gateway, source) = (Arc::clone(self), Arc::clone(source));
        let outcome =
            self.detached(async move { gateway.process(&source, delivery, arrived, hold).await });
        outcome.await.unwrap_or(Outcome::Unavailable)
    }

    /// Runs `work` to its end even if the result is no longer awaited. A graceful shutdown waits for it. The result is `None`
    /// after a panic.
    fn detached<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = Option<T>> {
        let (sender, result) = tokio::sync::oneshot::channel();
        let work = DetachOnDrop::new(
            self.tasks
                .track_future(work.map(|output| drop(sender.send(output)))),
        );
        work.then(|()| result).map(Result::ok)
    }

    async fn process(
        self: &Arc<Self>,
        source: &Arc<Source>,
        delivery: Arc<Delivery>,
        arrived: Instant,
        hold: DeliveryResource,
    ) -> Outcome {
        let ready = match &source.state {
            Ok(ready) => ready,
            Err(unavailable) => {
                return self.not_now(source, &delivery, "source-unavailable", &unavailable.reason);
            }
        };
        // Reading a large body alone may take longer than the response deadline, which therefore starts afterwards.
        let is_large = self.payloads.is_some() && delivery.body.len() > MAX_MESSAGE;
        let deadline = if is_large {
            Instant::now() + LARGE_PLUGIN_WAIT
        } else {
            arrived + source.policy.answer_deadline
        };
        let (event, verified) = match self.authenticate(source, ready, &delivery, deadline).await {
            Ok(authenticated) => authenticated,
            Err(outcome) => return outcome,
        };
        let authenticated = AuthenticatedDelivery {
            delivery,
            event,
            verified,
            arrived,
            hold,
        };
        let identified = if is_large {
            Box::pin(self.identify_large(source, authenticated)).await
        } else {
            self.identify(source, ready, authenticated)
        };
        match identified {
            Ok(work) => self.join_or_spill(source, work).await,
            Err(outcome) => outcome,
        }
    }

    /// Waits up to `at_most` for the work on all deliveries to finish, including settlement. Returns false on timeout.
    pub async fn drain(&self, at_most: Duration) -> bool {
        self.unsettled.drains.store(true, Ordering::SeqCst);
        self.tasks.close();
        timeout(at_most, self.tasks.wait()).await.is_ok()
    }

    /// Processes the event. If another delivery of the same event is already in flight in this process, shares that
    /// delivery's outcome instead. Waits for the outcome until `deadline`.
    async fn join(
        self: &Arc<Self>,
        source: &Source,
        work: PendingEvent,
        deadline: Instant,
    ) -> Outcome {
        let id = self.recorded_id(&work);
        loop {
            let (place, outcome) = match self.running.enter(&work.who()) {
                FlightRole::Follower(other) if is_apart(&work, &other) => {
                    // A different event is in flight under the same key. Wait until it releases the key, then try
                    // again.
                    if other.leaves(deadline).await {
                        continue;
                    }
                    return self.told(source, &work.delivery, id, Outcome::InFlight);
                }
                FlightRole::Follower(other) => {
                    // Drop the request before waiting, so that a flood of duplicates does not keep one body each in
                    // memory.
                    let arrival = (work.delivery.id, work.delivery.received_at);
                    drop(work);
                    return self.told_copy(source, arrival, id, shared(other, deadline).await);
                }
                FlightRole::Leader { place, outcome } => (place, outcome),
            };
            let delivery = Arc::clone(&work.delivery);
            let (gateway, counted) = (Arc::clone(self), self.tasks.token());
            let mut work = DetachOnDrop::new(async move {
                gateway.work(work, place).await;
                drop(counted);
            });
            let mut outcome = std::pin::pin!(outcome.by(deadline));
            let outcome = tokio::select! {
                // Poll the work first. It usually completes on the first poll, so there is no need to wait for the
                // outcome.
                biased;
                () = &mut work => outcome.await,
                outcome = &mut outcome => outcome,
            };
            let outcome = match outcome {
                Some(LeaderProgress::Ended(outcome)) => outcome,
                Some(LeaderProgress::Waiting) => Outcome::InFlight,
                // Unfinished work continues in the background, and the provider's next attempt will find its result.
                Some(LeaderProgress::Working) | None => Outcome::Unavailable,
            };
            return self.told(source, &delivery, id, outcome);
        }
    }

    async fn work(self: &Arc<Self>, mut work: PendingEvent, mut place: LeaderGuard) {
        if work.is_single {
            return self.send_single(&work, &place).await;
        }
        loop {
            let other_event = match self.backend.atomic() {
                Some(atomic) => match self.accept(atomic, &work).await {
                    StepResult::Ended(outcome) => {
                        self.watch_ids(&work, &outcome);
                        return place.publish(outcome);
                    }
                    StepResult::Goes | StepResult::OtherEvent => work,
                },
                None => match self.claim_and_send(work, &place).await {
                    Ok(()) => return,
                    Err(work) => work,
                },
            };
            work = other_event;
            if let Err(outcome) = self.rename(&mut work) {
                return place.publish(outcome);
            }
            if let Err(other) = self.running.moves(&mut place, &work.who()) {
                let (deadline, id) = (work.deadline, self.recorded_id(&work));
                let (source, delivery) = (Arc::clone(&work.source), work.delivery.id);
                drop(work);
                let outcome = shared(other, deadline).await;
                if matches!(outcome, Outcome::Duplicate(_)) {
                    self.record_duplicate(&source, delivery, &id);
                }
                return place.publish(outcome);
            }
        }
    }

    /// Logs and counts a newly accepted event whose content recently arrived under another id. This is the only symptom
    /// of a provider that changes the id on every retry, which turns each retry into a new event.
    fn watch_ids(&self, work: &PendingEvent, outcome: &Outcome) {
        let is_new = matches!(outcome, Outcome::Accepted(_)) && !work.by_content;
        let (of, now) = (work.source.names(), self.clock.wall_ms());
        let (content, id) = (&work.fingerprint.0, work.key.claim_key());
        if is_new && self.recent.is_unstable(of, content, id, now) {
            self.telemetry.unstable_id(&work.source.metrics);
            tracing::warn!(target: target::PIPELINE, "known body, other id");
        }
    }

    /// Returns whether the delivery's content arrived under another event id in the last few minutes.
    fn is_under_other_id(&self, work: &PendingEvent) -> bool {
        let (of, now) = (work.source.names(), self.clock.wall_ms());
        let (content, id) = (&work.fingerprint.0, work.key.claim_key());
        !work.by_content && self.recent.is_of_other(of, content, id, now)
    }

    fn message(
        &self,
        work: &PendingEvent,
        grant: &Grant,
        is_late: bool,
    ) -> Result<Message, Outcome> {
        let (envelope, limit) = (
            work.envelope(grant, is_late),
            self.queue_limits.load().max_message,
        );
        let message = match work.prepared.as_deref().zip(self.payloads.as_ref()) {
            None => envelope.message(),
            Some((prepared, store)) => {
                match (envelope.update(prepared.message.clone()), &prepared.object) {
                    (message, Some(object)) if message.size() > limit => {
                        store.pointer(message, object)
                    }
                    (message, _) => message,
                }
            }
        };
        match message.check(limit) {
            Ok(()) => Ok(message),
            Err(error) => {
                tracing::warn!(target: target::PIPELINE, %error, "not sent");
                Err(match error {
                    MessageError::TooLarge { .. } => Outcome::TooLarge,
                    MessageError::Invalid { .. } => Outcome::PluginFault,
                })
            }
        }
    }

    /// Returns whether the queue's deduplication window for an earlier copy of this message may have passed by the time
    /// this attempt is signed. The remaining lease counts because the owner may be paused until just before its lease
    /// expires. Clock skew counts because another machine may have recorded the time of the first claim.
    fn is_late(&self, grant: &Grant, lease_left: Duration) -> bool {
        let age = Duration::from_millis(self.clock.wall_ms().saturating_sub(grant.first_at));
        age + lease_left + self.timing.enqueue_timeout + 2 * self.timing.skew >= self.timing.window
    }

    fn accepted_claim(&self, work: &PendingEvent, grant: &Grant, token: ClaimToken) -> Claim {
        let now = self.clock.wall_ms();
        Claim {
            version: RECORD_VERSION,
            state: ClaimState::Accepted,
            token,
            lease_until: 0,
            first_at: grant.first_at,
            accepted_at: Some(work.time(now)),
            generation: grant.generation,
            group: grant.group.clone(),
            queue: grant.queue.clone(),
            body_sha256: work.content.digest.clone(),
            response: Some(work.response.clone()),
            expires_at: whole_seconds_up(now + millis(work.ttl)),
        }
    }
}

/// Returns whether a delivery is a different event from the one in flight under the same key. Such a delivery waits for
/// the other to finish, and is then compared with the claim record.
fn is_apart(work: &PendingEvent, other: &LeaderHandle) -> bool {
    other.fingerprint != work.fingerprint && work.source.policy.same_id != SameIdPolicy::Alone
}

/// Waits until `deadline` for the outcome of the delivery that is processing the same event.
async fn shared(other: LeaderHandle, deadline: Instant) -> Outcome {
    match other.outcome.by(deadline).await {
        Some(LeaderProgress::Ended(outcome)) => outcome.shared(),
        Some(LeaderProgress::Working | LeaderProgress::Waiting) => Outcome::InFlight,
        None => Outcome::Unavailable,
    }
}

impl PendingEvent {
    fn who(&self) -> LeaderId<'_> {
        LeaderId {
            key: self.key.claim_key(),
            fingerprint: self.fingerprint,
        }
    }

    /// Returns the time by which the delivery is judged to be a duplicate. Time in the spill does not count.
    fn time(&self, now: u64) -> u64 {
        if self.flags.spilled {
            self.delivery.received_at
        } else {
            now
        }
    }

    /// Returns the send parameters for the first owner of an event.
    fn first_grant(&self, queue: &str, now: u64) -> Grant {
        Grant {
            generation: 0,
            group: self.group.clone(),
            queue: queue.to_owned(),
            first_at: now,
            taken_over: false,
        }
    }

    fn envelope<'a>(&'a self, grant: &'a Grant, is_late: bool) -> Envelope<'a> {
        let ready = self.source.state.as_ref().ok();
        let manifest = ready.map(|ready| ready.plugin.manifest());
        let counts = self.source.policy.same_id != SameIdPolicy::Alone || self.by_content;
        Envelope {
            delivery: &self.delivery,
            event: &self.event,
            key: &self.key,
            group_id: &grant.group,
            plugin: manifest.map_or("", |manifest| &manifest.name),
            plugin_version: manifest.map_or("", |manifest| &manifest.version),
            generation: grant.generation,
            effect: self.key.effect(
                counts.then_some(self.fingerprint),
                grant.generation,
                self.by_content.then_some(grant.first_at),
            ),
            flags: Flags {
                possible_duplicate: is_late || self.flags.possible_duplicate,
                ..self.flags
            },
            signature_headers: ready.map_or(&[], |ready| &ready.signature_headers),
            kept_signatures: ready.and_then(|ready| ready.kept_signatures.as_ref()),
            unsigned: ready.map_or(&[], |ready| &ready.identity.unsigned),
            is_body_signed: self.is_body_signed,
            hidden_parameters: ready.map_or(&[], |ready| &ready.identity.hidden_parameters),
            tokens: &self.tokens,
            sender: self.sender,
            trace: hookgate_trace::Trace::of(self.delivery.id),
            tenant_version: self.source.tenant_version,
        }
    }
}

#[cfg(test)]
mod tests;
