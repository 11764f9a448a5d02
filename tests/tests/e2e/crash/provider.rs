//! Simulated providers that deliver and retry while the gateway is being killed, and the journal of the responses they
//! saw.
//!
//! The journal's timestamps come from a counter. If a response was read completely before a request started, the
//! response has the smaller number. The ordering guarantee depends on nothing else.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use fastrand::Rng;
use hookgate_tests::provider::{Connection, Response, Signed};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::plan::{Plan, Step};

/// The maximum number of attempts for one event. A gateway restarts within a few hundred attempts.
const MAX_ATTEMPTS: usize = 10_000;

/// The journal entry for one event.
#[derive(Debug, Clone, Default)]
pub struct EventLog {
    /// The journal time at which the event's first request started.
    pub first_sent: Option<u64>,
    /// The journal time at which the event's first 2xx had been read completely.
    pub acknowledged: Option<u64>,
    /// Every 2xx response that was read completely.
    pub successes: Vec<Response>,
}

/// The state that all simulated providers share.
pub struct Providers {
    /// The plan that lists the events to deliver.
    pub plan: Plan,
    /// The address of the current or most recent gateway.
    pub address: watch::Sender<SocketAddr>,
    /// The number of responses that were read completely.
    pub responses: watch::Sender<usize>,
    time: AtomicU64,
    seen: Mutex<HashMap<usize, EventLog>>,
    errors: Mutex<Vec<String>>,
}

impl Providers {
    /// Creates the providers without starting them.
    pub fn new(plan: Plan) -> Self {
        Self {
            plan,
            address: watch::channel(SocketAddr::from(([127, 0, 0, 1], 9))).0,
            responses: watch::channel(0).0,
            time: AtomicU64::new(0),
            seen: Mutex::default(),
            errors: Mutex::default(),
        }
    }

    /// Starts all providers concurrently.
    pub fn start_all(self: &Arc<Self>) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for (number, steps) in self.plan.providers.iter().enumerate() {
            let providers = Arc::clone(self);
            let steps = steps.clone();
            let mut line = Sender::new(Arc::clone(self), number as u64);
            tasks.spawn(async move {
                for step in steps {
                    providers.step(step, &mut line).await;
                }
            });
        }
        tasks
    }

    /// Returns the journal entry for an event.
    pub fn event_log(&self, event: usize) -> EventLog {
        let event_logs = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        event_logs.get(&event).cloned().unwrap_or_default()
    }

    /// Returns the observed violations, which are not allowed even from a gateway that is being killed.
    pub fn errors(&self) -> Vec<String> {
        self.errors
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    async fn step(self: &Arc<Self>, step: Step, line: &mut Sender) {
        match step {
            Step::Deliver(event, copies) => self.deliver(event, copies, line).await,
            Step::Redeliver(event) => line.retry_until_accepted(event).await,
            Step::Once(event) => {
                line.attempt(event).await;
            }
            Step::Forged(signed) => {
                if let Some(response) = line.send(&signed).await
                    && response.is_success()
                {
                    self.record_error(format!("a forged delivery was answered {response:?}"));
                }
            }
        }
    }

    /// Delivers concurrent copies of an event. Each copy has its own connection and retries independently.
    async fn deliver(self: &Arc<Self>, event: usize, copies: usize, line: &mut Sender) {
        let mut copy_tasks = JoinSet::new();
        for copy in 1..copies {
            let mut line = Sender::new(Arc::clone(self), (event * 10 + copy) as u64);
            copy_tasks.spawn(async move { line.retry_until_accepted(event).await });
        }
        line.retry_until_accepted(event).await;
        while copy_tasks.join_next().await.is_some() {}
    }

    fn record_error(&self, description: String) {
        let mut errors = self.errors.lock().unwrap_or_else(PoisonError::into_inner);
        errors.push(description);
    }

    fn now(&self) -> u64 {
        self.time.fetch_add(1, Ordering::SeqCst)
    }

    fn update_event_log(&self, event: usize, change: impl FnOnce(&mut EventLog)) {
        let mut event_logs = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        change(event_logs.entry(event).or_default());
    }
}

/// A provider's connection, which follows the gateway to its new address after each restart.
pub struct Sender {
    providers: Arc<Providers>,
    open: Option<(SocketAddr, Connection)>,
    rng: Rng,
}

impl Sender {
    /// Creates a connection that is opened on first use.
    pub fn new(providers: Arc<Providers>, seed: u64) -> Self {
        Self {
            providers,
            open: None,
            rng: Rng::with_seed(seed),
        }
    }

    /// Retries an event until a complete 2xx response is read.
    async fn retry_until_accepted(&mut self, event: usize) {
        for _ in 0..MAX_ATTEMPTS {
            if self
                .attempt(event)
                .await
                .is_some_and(|response| response.is_success())
            {
                return;
            }
            // Pause between retries like a real provider, but for a much shorter time.
            tokio::time::sleep(Duration::from_millis(self.rng.u64(1..10))).await;
        }
        self.providers
            .record_error(format!("event {event} was refused {MAX_ATTEMPTS} times"));
    }

    /// Delivers an event once. Returns `None` if no complete response arrived.
    pub async fn attempt(&mut self, event: usize) -> Option<Response> {
        let providers = Arc::clone(&self.providers);
        let sent_at = providers.now();
        providers.update_event_log(event, |seen| {
            seen.first_sent = Some(seen.first_sent.unwrap_or(sent_at));
        });
        let response = self.send(&providers.plan.events[event].signed).await?;
        let response_time = providers.now();
        match response.status {
            200..300 => providers.update_event_log(event, |seen| {
                seen.acknowledged = Some(seen.acknowledged.unwrap_or(response_time));
                seen.successes.push(response.clone());
            }),
            // A 404 comes from another run's gateway that has reused the killed gateway's port.
            404 | 409 | 503 => {}
            _ => providers.record_error(format!("event {event} was answered {response:?}")),
        }
        Some(response)
    }

    async fn send(&mut self, signed: &Signed) -> Option<Response> {
        let address = *self.providers.address.borrow();
        let open = self.open.take().filter(|(to, _)| *to == address);
        let (_, connection) = self
            .open
            .insert(open.unwrap_or_else(|| (address, Connection::to(address))));
        let response = connection.deliver(signed).await.ok()?;
        self.providers
            .responses
            .send_modify(|responses| *responses += 1);
        Some(response)
    }
}
