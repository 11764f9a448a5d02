//! The one story: authenticate -> identify -> join -> accept, or claim -> enqueue -> answer -> settle.
//!
//! From the claim on, a delivery's work owns its memory and its place in the drain count. A connection does it
//! while it waits, and its end cancels nothing: the work goes on in a task of its own. Generic over the seams:
//! nothing here knows a plugin's runtime, a backend or an HTTP server. The parts of the story are one file each.
//!
//! Log lines here name no tenant, source or delivery: [`About`](hookgate_process::log::LogContext) adds those to each.

mod atomic;
mod authenticate;
mod detached;
mod identify;
mod offload;
mod reject_log;
mod settler;
mod singleflight;
mod timing;
mod two_step;
mod unstable_ids;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use hookgate_net::circuit_breaker::CircuitBreaker;
use hookgate_process::clock::SharedClock;
use hookgate_process::clock::millis;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

use crate::backend::Backend;
use crate::delivery::message::{Envelope, Flags};
use crate::delivery::{
    CarriedSecret, Delivery, Event, EventKey, Fingerprint, MAX_MESSAGE, Message, MessageError,
    Name, Response,
};
use crate::inspect::Retention;
use crate::outcome::Outcome;
use crate::pressure::{self, Pressure};
use crate::rejects::RejectLog;
use crate::store::{
    Claim, ClaimState, ClaimToken, ContentDigests, Grant, RECORD_VERSION, StoreError,
    whole_seconds_up,
};
use crate::telemetry::{SharedTelemetry, target};
use crate::tenants::{ClaimOutage, SameIdPolicy, Source, Tenants};
use detached::DetachOnDrop;
use identify::{AuthenticatedDelivery, Recurrence};
use offload::OffloadPool;
use settler::PendingSettlements;
use singleflight::{FlightRole, LeaderGuard, LeaderHandle, LeaderId, LeaderProgress, SingleFlight};
use unstable_ids::RecentBodies;

pub use timing::Timing;

/// A resource that a delivery holds until its task ends, such as its share of the memory budget.
pub type DeliveryResource = Box<dyn Send + Sync>;

/// The gateway: everything that deliveries share.
pub struct Gateway<B> {
    /// The live tenants.
    pub tenants: ArcSwap<Tenants>,
    /// The claim store and the queue.
    pub backend: B,
    /// Time.
    pub clock: SharedClock,
    /// Metrics.
    pub telemetry: SharedTelemetry,
    /// Bounds.
    pub timing: Timing,
    /// The limits that the queue last reported.
    pub queue_limits: ArcSwap<QueueLimits>,
    /// The gate that refuses new events while too many wait.
    pub pressure: Pressure,
    /// True while this machine's clock is known to be wrong: signed times prove nothing by it.
    pub clock_is_wrong: AtomicBool,
    /// The newest refusals of each source.
    pub rejects: RejectLog,
    recent: RecentBodies,
    /// The rate limit on each source's handshakes, which anybody can send.
    handshakes: DefaultKeyedRateLimiter<(Name, Name)>,
    /// Plugins that take long.
    apart: OffloadPool,
    running: SingleFlight,
    unsettled: PendingSettlements,
    /// True if the queue answered the last send.
    queue_answers: AtomicBool,
    /// The claim store, for sources that do without it where it is out of reach.
    store_breaker: CircuitBreaker<Duration>,
    /// Deliveries' work, settling included.
    tasks: TaskTracker,
}

/// The limits that a queue last reported.
#[derive(Debug, Clone)]
pub struct QueueLimits {
    /// The largest message that it takes, in bytes.
    pub max_message: usize,
    /// The queue's retention; `None` until the queue has reported it.
    pub retention: Option<Retention>,
    /// The shortest lifetime of claims whose TTL follows the queue.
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
struct PendingEvent {
    source: Arc<Source>,
    delivery: Arc<Delivery>,
    event: Event,
    key: EventKey,
    group: String,
    /// The digest of the event's content.
    fingerprint: Fingerprint,
    /// The same, as records have it.
    content: ContentDigests,
    /// True if nothing but its content tells the event from others.
    by_content: bool,
    /// True if each delivery is an event of its own, whatever came before.
    is_single: bool,
    /// The flags that every message of this delivery carries.
    flags: Flags,
    /// True if the signature covers all of the body.
    is_body_signed: bool,
    tokens: Vec<CarriedSecret>,
    response: Response,
    ttl: Duration,
    deadline: Instant,
    _hold: DeliveryResource,
}

/// The result of one step of the work.
enum StepResult {
    /// It goes on.
    Goes,
    /// It is over.
    Ended(Outcome),
    /// The key is that of another event, with another content.
    OtherEvent,
}

/// When senders that are refused under pressure come again, in seconds: spread, so that they do not all come
/// at once.
const RETRY_AFTER: std::ops::RangeInclusive<u64> = 5..=15;

/// A source's handshakes in a second, and at once. Providers try an endpoint a few times when it is set up, and once
/// in hours from then on.
const HANDSHAKES: Quota = match (NonZeroU32::new(5), NonZeroU32::new(20)) {
    (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
    _ => unreachable!(),
};

impl<B: Backend> Gateway<B> {
    /// Makes a gateway without tenants yet.
    pub fn new(backend: B, clock: SharedClock, telemetry: SharedTelemetry, timing: Timing) -> Self {
        let limits = pressure::PressureLimits::default();
        let pressure = Pressure::new(limits, Arc::clone(&clock), Arc::clone(&telemetry));
        let running = SingleFlight::new(Arc::clone(pressure.load()));
        Self {
            clock_is_wrong: AtomicBool::new(false),
            rejects: RejectLog::default(),
            recent: RecentBodies::default(),
            handshakes: RateLimiter::keyed(HANDSHAKES),
            tenants: ArcSwap::default(),
            backend,
            clock,
            pressure,
            timing,
            queue_limits: ArcSwap::default(),
            apart: OffloadPool::default(),
            running,
            unsettled: PendingSettlements::default(),
            telemetry,
            queue_answers: AtomicBool::new(true),
            store_breaker: CircuitBreaker::new(1, Duration::from_secs(1)),
            tasks: TaskTracker::new(),
        }
    }

    /// Takes a delivery to its outcome.
    ///
    /// # Cancel safety
    ///
    /// Dropped before the claim, it has written nothing. From the claim on, the work goes on in a task of its own.
    pub async fn deliver(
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
        let deadline = arrived + source.policy.answer_deadline;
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
        match self.identify(source, ready, authenticated) {
            Ok(work) => self.join(source, work).await,
            Err(outcome) => outcome,
        }
    }

    /// Waits until every delivery's task has ended, settling included, or `at_most` has passed.
    pub async fn drain(&self, at_most: Duration) -> bool {
        self.unsettled.drains.store(true, Ordering::SeqCst);
        self.tasks.close();
        timeout(at_most, self.tasks.wait()).await.is_ok()
    }

    /// Shares the outcome of a delivery of the same event that is at work here, or begins the work.
    async fn join(self: &Arc<Self>, source: &Source, work: PendingEvent) -> Outcome {
        let deadline = work.deadline;
        loop {
            let (place, outcome) = match self.running.enter(&work.who()) {
                FlightRole::Follower(other) if is_apart(&work, &other) => {
                    // Another event: its own place is free once that one's is.
                    if other.leaves(deadline).await {
                        continue;
                    }
                    return self.told(source, &work.delivery, Outcome::InFlight);
                }
                FlightRole::Follower(other) => {
                    // Not held while it waits: a flood of copies must not hold a body each.
                    let arrival = (work.delivery.id, work.delivery.received_at);
                    drop(work);
                    return self.told_copy(source, arrival, shared(other, deadline).await);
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
                // The work first: mostly it is over with its first poll, and nothing was waited for.
                biased;
                () = &mut work => outcome.await,
                outcome = &mut outcome => outcome,
            };
            let outcome = match outcome {
                Some(LeaderProgress::Ended(outcome)) => outcome,
                Some(LeaderProgress::Waiting) => Outcome::InFlight,
                // Its task goes on: the provider's next attempt finds what came of it.
                Some(LeaderProgress::Working) | None => Outcome::Unavailable,
            };
            return self.told(source, &delivery, outcome);
        }
    }

    async fn work(self: &Arc<Self>, mut work: PendingEvent, mut place: LeaderGuard) {
        if work.is_single {
            return self.send_single(&work, &place).await;
        }
        loop {
            let other_event = match self.backend.fused() {
                Some(fused) => match self.accept(fused, &work).await {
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
                let deadline = work.deadline;
                drop(work);
                return place.publish(shared(other, deadline).await);
            }
        }
    }

    /// Ids that change with each retry make a new event of each: all that shows is one content under two ids.
    fn watch_ids(&self, work: &PendingEvent, outcome: &Outcome) {
        let is_new = matches!(outcome, Outcome::Accepted(_)) && !work.by_content;
        let (of, now) = (work.source.names(), self.clock.wall_ms());
        let (content, id) = (&work.fingerprint.0, work.key.claim_key());
        if is_new && self.recent.is_unstable(of, content, id, now) {
            self.telemetry.unstable_id(&work.source.metrics);
            tracing::warn!(target: target::PIPELINE, "known body, other id");
        }
    }

    /// Returns whether the delivery's content came under another id minutes before.
    fn is_under_other_id(&self, work: &PendingEvent) -> bool {
        let (of, now) = (work.source.names(), self.clock.wall_ms());
        let (content, id) = (&work.fingerprint.0, work.key.claim_key());
        !work.by_content && self.recent.is_of_other(of, content, id, now)
    }

    /// Asks whether a new event may begin. Under pressure the store is only read: what is known already is answered or
    /// finished, and nothing new is begun.
    async fn admit<L>(&self, look: impl FnOnce() -> L, work: &PendingEvent) -> StepResult
    where
        L: Future<Output = Result<Option<Claim>, StoreError>>,
    {
        if self.pressure.takes(&work.source.tenant) {
            return StepResult::Goes;
        }
        let now = self.clock.wall_ms();
        let claim = match timeout(self.timing.claim_timeout, look()).await {
            Ok(Ok(claim)) => claim,
            // The claim finds out whether the source has to do without the store.
            _ if work.source.policy.claim_outage == ClaimOutage::Forward => {
                return StepResult::Goes;
            }
            Ok(Err(error)) => return StepResult::Ended(store_failed(&error)),
            Err(_) => return StepResult::Ended(Outcome::Unavailable),
        };
        match claim {
            Some(claim) if claim.state == ClaimState::Accepted => match self.known(work, &claim) {
                Recurrence::Copy => StepResult::Ended(self.duplicate(work, claim)),
                Recurrence::OtherEvent => StepResult::OtherEvent,
                Recurrence::Redelivery => StepResult::Ended(overloaded()),
            },
            Some(claim) if work.is_other_than(&claim) => StepResult::OtherEvent,
            Some(claim)
                if claim.lease_left(now).is_some()
                    || now < claim.first_at.saturating_add(millis(self.timing.window)) =>
            {
                StepResult::Goes
            }
            _ => StepResult::Ended(overloaded()),
        }
    }

    fn message(
        &self,
        work: &PendingEvent,
        grant: &Grant,
        is_late: bool,
    ) -> Result<Message, Outcome> {
        let message = work.envelope(grant, is_late).message();
        match message.check(self.queue_limits.load().max_message) {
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

    /// Returns whether a first message of the generation may be older than the broker's memory when this one is
    /// signed: an owner may be stopped until just before its lease ends, so the lease's rest counts too, and
    /// the first claim's time may be by another clock.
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
            accepted_at: Some(now),
            generation: grant.generation,
            group: grant.group.clone(),
            queue: grant.queue.clone(),
            body_sha256: work.content.digest.clone(),
            response: Some(work.response.clone()),
            expires_at: whole_seconds_up(now + millis(work.ttl)),
        }
    }
}

/// Returns whether a delivery is another event than the one at work under its key. Then it waits, and the record tells.
fn is_apart(work: &PendingEvent, other: &LeaderHandle) -> bool {
    other.fingerprint != work.fingerprint && work.source.policy.same_id != SameIdPolicy::Alone
}

/// Returns what a sender is told whose event is not begun because too much waits.
fn overloaded() -> Outcome {
    Outcome::Overloaded {
        retry_after: fastrand::u64(RETRY_AFTER),
    }
}

/// Returns the outcome of the delivery that works on the same event.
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

    /// Returns what the first owner of an event sends with.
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
                possible_duplicate: is_late,
                ..self.flags
            },
            signature_headers: ready.map_or(&[], |ready| &ready.signature_headers),
            unsigned: ready.map_or(&[], |ready| &ready.identity.unsigned),
            is_body_signed: self.is_body_signed,
            hidden_parameters: ready.map_or(&[], |ready| &ready.identity.hidden_parameters),
            tokens: &self.tokens,
        }
    }
}

fn store_failed(error: &StoreError) -> Outcome {
    tracing::error!(target: target::PIPELINE, %error, "not accepted");
    Outcome::Unavailable
}

#[cfg(test)]
mod tests;
