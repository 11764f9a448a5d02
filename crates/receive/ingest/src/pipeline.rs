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
//! The pipeline depends only on traits, not on a particular plugin runtime, backend or HTTP server. `Gateway::process`
//! lists the steps, and each step has a type that owns its state.
//!
//! Log calls in this module omit the tenant, source and delivery, because
//! [`LogContext`](hookgate_process::log::LogContext) adds them to every line.

mod acceptor;
mod admission;
mod atomic;
mod authenticate;
mod detached;
mod dry_run;
mod event;
mod flood;
mod history;
mod identify;
mod large;
mod message;
mod nonces;
mod offload;
mod outages;
mod recovered;
mod reject_log;
mod settler;
mod singleflight;
mod spill;
mod timing;
mod two_step;
mod unsettled;
mod unstable_ids;
mod uploads;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use acceptor::Acceptor;
use arc_swap::ArcSwap;
pub use authenticate::Authenticator;
use event::PendingEvent;
use hookgate_history::EventRecord;
use hookgate_interfaces::Backend;
use hookgate_interfaces::queue::Browse;
use hookgate_message::MAX_MESSAGE;
use hookgate_payloads::PayloadStore;
use hookgate_plugin_host::SourceSetup;
use hookgate_plugin_host::delivery::Delivery;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use identify::{AuthenticatedDelivery, Identifier};
pub use message::{MessageBuilder, QueueLimits};
use nonces::SignatureUse;
pub use reject_log::DeliveryLog;
use spill::Spill;
pub use spill::record::is_damaged_spill;
pub use timing::Timing;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::outcome::Outcome;
use crate::pressure::{self, Pressure};
use crate::tenants::{
    BindingSnapshot, BindingStatus, ClaimOutage, ReadySource, RecoveryProblems, SilentSource,
    Source, Tenants,
};

/// A resource that a delivery holds until its task ends, such as its share of the memory budget.
pub type DeliveryResource = Arc<dyn Send + Sync>;

/// The state that all deliveries share, and the entry point of the pipeline.
pub struct Gateway<B> {
    /// The current tenants and their sources.
    pub tenants: ArcSwap<Tenants>,
    /// How far the bindings in `tenants` can be trusted. It is updated after them.
    pub binding_status: ArcSwap<BindingStatus>,
    /// The sources that are silent in the whole fleet, by name.
    pub silent_sources: ArcSwap<Vec<SilentSource>>,
    /// The problems that recovery has found in the whole fleet.
    pub recovery_problems: RecoveryProblems,
    /// Signals that a recovery has been requested at this gateway.
    pub recovery_requests: watch::Sender<()>,
    /// The claim store and the queue.
    pub backend: Arc<B>,
    /// The source of wall-clock and monotonic time.
    pub clock: SharedClock,
    /// The gateway's metrics.
    pub telemetry: SharedTelemetry,
    /// The timeouts and other time limits of the delivery protocol.
    pub timing: Timing,
    /// Backpressure, which rejects new events while the queue or this process is overloaded.
    pub pressure: Arc<Pressure>,
    /// The reject log and the history.
    pub log: Arc<DeliveryLog>,
    /// Builds the queue's messages.
    pub messages: Arc<MessageBuilder>,
    /// Calls the sources' plugins.
    pub authenticator: Authenticator,
    identifier: Arc<Identifier>,
    acceptor: Arc<Acceptor<B>>,
    spill: Spill,
}

/// How long a large body may wait for a plugin thread, or for the memory to encode it.
const LARGE_PLUGIN_WAIT: Duration = Duration::from_secs(30);

/// Explains why an event has no tenant yet.
const UNDECIDED: &str =
    "the account's tenant is not known, because the control store or that tenant cannot be read";

/// The settings of a [`Gateway`] that cannot change once it runs.
pub struct GatewayBuilder<B> {
    /// The claim store and the queue.
    pub backend: Arc<B>,
    /// The source of wall-clock and monotonic time.
    pub clock: SharedClock,
    /// The reject log and the history.
    pub log: DeliveryLog,
    timing: Timing,
    /// The gateway's metrics.
    pub telemetry: SharedTelemetry,
    /// Backpressure, with its limits and queues.
    pub pressure: Pressure,
    /// The store for large bodies and the spill, if there is one.
    pub payloads: Option<Arc<PayloadStore>>,
}

impl<B: Backend> GatewayBuilder<B> {
    /// Starts with the default backpressure limits and no payload store.
    pub fn new(
        backend: Arc<B>,
        clock: SharedClock,
        telemetry: SharedTelemetry,
        timing: Timing,
    ) -> Self {
        let limits = pressure::PressureLimits::default();
        let pressure = Pressure::new(limits, Arc::clone(&clock), Arc::clone(&telemetry));
        Self {
            log: DeliveryLog::new(&clock, &telemetry),
            backend,
            clock,
            timing,
            telemetry,
            pressure,
            payloads: None,
        }
    }

    /// Creates the gateway, which has no tenants yet.
    pub fn build(self) -> Gateway<B> {
        let Self {
            log,
            backend,
            clock,
            timing,
            telemetry,
            pressure,
            payloads,
        } = self;
        let pressure = Arc::new(pressure);
        let log = Arc::new(log);
        let messages = Arc::new(MessageBuilder::new(payloads));
        let authenticator = Authenticator::new(&clock, &telemetry, &log);
        let identifier = Arc::new(Identifier::new(&clock, &telemetry, &log, &messages));
        let acceptor = Acceptor::new(
            Arc::clone(&backend),
            timing.clone(),
            Arc::clone(&pressure),
            Arc::clone(&identifier),
        );
        Gateway {
            tenants: ArcSwap::default(),
            binding_status: ArcSwap::default(),
            silent_sources: ArcSwap::default(),
            recovery_problems: RecoveryProblems::default(),
            recovery_requests: watch::Sender::new(()),
            backend,
            clock,
            telemetry,
            timing,
            pressure,
            log,
            messages,
            authenticator,
            identifier,
            acceptor: Arc::new(acceptor),
            spill: Spill::default(),
        }
    }
}

impl<B: Backend> Gateway<B> {
    /// Creates a gateway with no tenants and no payload store.
    pub fn new(backend: B, clock: SharedClock, telemetry: SharedTelemetry, timing: Timing) -> Self {
        GatewayBuilder::new(Arc::new(backend), clock, telemetry, timing).build()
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
        resource: DeliveryResource,
    ) -> Outcome {
        if !source.policy.spills {
            return self
                .process(source, None, delivery, arrived, resource)
                .await;
        }
        // A sender that has disconnected will not send the event again.
        let gateway = Arc::clone(self);
        let source = Arc::clone(source);
        let outcome = self.acceptor.run_detached(async move {
            gateway
                .process(&source, None, delivery, arrived, resource)
                .await
        });
        outcome.await.unwrap_or(Outcome::Unavailable)
    }

    /// Like [`Self::deliver`], for a test event that only `setup` accepts. The future must not be dropped.
    pub async fn deliver_test_event(
        self: &Arc<Self>,
        source: &Arc<Source>,
        setup: Arc<SourceSetup>,
        delivery: Arc<Delivery>,
    ) -> Outcome {
        let substitute_source = source
            .state
            .as_ref()
            .ok()
            .map(|ready| ready.with_setup(setup));
        self.process(
            source,
            substitute_source.as_ref(),
            delivery,
            Instant::now(),
            Arc::new(()),
        )
        .await
    }

    /// The steps of a delivery. `substitute` replaces the source's secrets.
    async fn process(
        self: &Arc<Self>,
        source: &Arc<Source>,
        substitute: Option<&ReadySource>,
        delivery: Arc<Delivery>,
        arrived: Instant,
        resource: DeliveryResource,
    ) -> Outcome {
        // 1. Check that the source has its plugin and its secrets.
        let ready = match &source.state {
            Ok(ready) => substitute.unwrap_or(ready),
            Err(unavailable) => {
                return self.log.reject_temporarily(
                    source,
                    &delivery,
                    "source-unavailable",
                    &unavailable.reason,
                );
            }
        };

        // 2. Authenticate the delivery. Handshakes end here.
        // Reading a large body alone may take longer than the response deadline, which therefore starts afterwards.
        let is_large = self.messages.payloads.is_some() && delivery.body.len() > MAX_MESSAGE;
        let deadline = if is_large {
            Instant::now() + LARGE_PLUGIN_WAIT
        } else {
            arrived + source.policy.answer_deadline
        };
        let (event, verified) = match self
            .authenticator
            .authenticate(source, ready, &delivery, deadline)
            .await
        {
            Ok(authenticated) => authenticated,
            Err(outcome) => return outcome,
        };

        let signature = SignatureUse::of(source, &delivery, &verified);

        // 3. Identify its event, and the tenant that it belongs to.
        let is_shared = ready.identity.account.is_some();
        let authenticated = AuthenticatedDelivery {
            delivery,
            event,
            verified,
            arrived,
            resource,
            bindings: is_shared.then(|| self.bindings()),
            is_fetched: false,
        };
        let identify_result = if is_large {
            Box::pin(self.identifier.identify_large(source, authenticated)).await
        } else {
            self.identifier.identify(source, ready, authenticated)
        };

        // 4. Claim and queue the event, or spill it.
        let mut pending = match identify_result {
            Ok(pending) => pending,
            Err(outcome) => return outcome,
        };
        if substitute.is_some() {
            let (name, value) = EventRecord::TEST_FIELD;
            pending.search_fields.push((name.into(), value.into()));
        }
        let binding = pending.binding_label();
        let outcome = match signature {
            Some(signature) => Box::pin(self.queue_unless_reused(source, pending, signature)).await,
            None => self.queue_or_spill(source, pending).await,
        };
        if is_shared && matches!(outcome, Outcome::Accepted(_)) {
            self.telemetry.count_account_event(&source.metrics, binding);
        }
        outcome
    }

    fn bindings(&self) -> BindingSnapshot {
        let status = self.binding_status.load_full();
        BindingSnapshot::new(status, self.tenants.load_full(), &*self.clock)
    }

    /// Queues an event, or spills it if that fails and its source allows it. An event is also spilled while earlier ones wait
    /// in the spill, even if the source's `overload` has changed since.
    async fn queue_or_spill(
        self: &Arc<Self>,
        source: &Source,
        mut pending: PendingEvent,
    ) -> Outcome {
        let index = &self.spill.index;
        // The usual case takes no lock.
        let has_spilled = index.has_own_entries();
        if has_spilled && self.follows_undecided(&pending) {
            pending.is_undecided = true;
        } else if pending.is_undecided && !source.policy.spills {
            return self
                .log
                .reject_temporarily(source, &pending.delivery, "undecided", UNDECIDED);
        }
        let is_blocked = pending.is_undecided
            || (has_spilled
                && index.must_spill(
                    &pending.lane(),
                    &pending.group,
                    pending.delivery.received_at,
                ));
        if !is_blocked {
            let deadline = pending.deadline;
            if !source.policy.spills {
                return self.acceptor.join(source, pending, deadline).await;
            }
            if let Some(outcome) = self.queue_before_spill(source, &pending).await {
                return outcome;
            }
            pending.flags.possible_duplicate |= source.policy.claim_outage != ClaimOutage::Reject;
        }
        let spill = Box::pin(Arc::clone(self).spill(pending, is_blocked));
        self.acceptor
            .run_detached(spill)
            .await
            .unwrap_or(Outcome::Unavailable)
    }

    /// Explains why events are rejected for lack of disk space, if they are.
    pub fn disk_problem(&self) -> Option<&'static str> {
        let queue = self.backend.browse().and_then(Browse::summary);
        if queue.is_some_and(|queue| queue.disk_full) {
            Some(
                "the queue's disk is full: new events are rejected until waiting ones are delivered, or space is added",
            )
        } else if self
            .messages
            .payloads
            .as_ref()
            .is_some_and(|store| store.is_full())
        {
            Some(
                "the payload store's disk is full: large events are rejected, and so are events that would be spilled",
            )
        } else {
            None
        }
    }

    /// Waits up to `at_most` for the work on all deliveries to finish, including settlement. Returns false on timeout.
    pub async fn drain(&self, at_most: Duration) -> bool {
        self.acceptor
            .unsettled
            .is_draining
            .store(true, Ordering::SeqCst);
        self.acceptor.tasks.close();
        timeout(at_most, self.acceptor.tasks.wait()).await.is_ok()
    }
}

#[cfg(test)]
mod tests;
