//! Simulated providers, and the journal of the responses they saw. A provider delivers an event, gives up after its
//! timeout, and retries at another gateway. It sends the next event of a sequence once the previous one has received a
//! 2xx.
//!
//! The journal's timestamps come from a counter. If a response was read completely before a request started, the
//! response has the smaller number. The ordering guarantee depends on nothing else.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use fastrand::Rng;
use hookgate_tests::provider::{Connection, Response};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::super::site::RemoteSite;
use super::plan::Plan;

/// The maximum number of attempts for one event. A gateway restarts and a lease expires long before this limit.
const MAX_ATTEMPTS: usize = 400;

/// The journal entry for one event.
#[derive(Debug, Clone, Copy, Default)]
pub struct EventLog {
    /// The journal time at which the event's first request started.
    pub first_sent: Option<u64>,
    /// The journal time at which the event's first 2xx had been read completely.
    pub acknowledged: Option<u64>,
    /// The number of 2xx responses for the event.
    pub successes: usize,
}

/// The state that all simulated providers share.
pub struct Providers {
    /// The plan that lists the events to deliver.
    pub plan: Plan,
    site: Arc<RemoteSite>,
    /// The address of the current or most recent gateway in each slot.
    pub gateways: Vec<watch::Sender<Option<SocketAddr>>>,
    /// The number of responses that were read completely.
    pub responses: watch::Sender<usize>,
    deliveries: AtomicUsize,
    time: AtomicU64,
    journal: Mutex<Journal>,
}

struct Journal {
    seen: Vec<EventLog>,
    errors: Vec<String>,
}

impl Providers {
    /// Creates the providers without starting them.
    pub fn new(plan: Plan, site: Arc<RemoteSite>) -> Self {
        let gateways = plan.crashes.iter().map(|_| watch::channel(None).0);
        Self {
            gateways: gateways.collect(),
            responses: watch::channel(0).0,
            deliveries: AtomicUsize::new(0),
            time: AtomicU64::new(0),
            journal: Mutex::new(Journal {
                seen: vec![EventLog::default(); plan.events.len()],
                errors: Vec::new(),
            }),
            plan,
            site,
        }
    }

    /// Returns the journal entries of all events.
    pub fn event_logs(&self) -> Vec<EventLog> {
        self.journal().seen.clone()
    }

    /// Returns the number of requests that were started.
    pub fn deliveries(&self) -> usize {
        self.deliveries.load(Ordering::Relaxed)
    }

    /// Delivers all sequences until every event has received a 2xx. Returns the observed violations, which are not
    /// allowed even from a gateway that is being killed.
    pub async fn deliver_everything(self: &Arc<Self>) -> Vec<String> {
        let mut lines = JoinSet::new();
        for line in self.plan.lines.clone() {
            let providers = Arc::clone(self);
            lines.spawn(async move {
                for event in line {
                    providers.deliver(event).await;
                }
            });
        }
        while lines.join_next().await.is_some() {}
        std::mem::take(&mut self.journal().errors)
    }

    /// Delivers every event again to the gateway at `to`.
    pub async fn deliver_again(self: &Arc<Self>, to: SocketAddr) -> Vec<String> {
        let mut connection = Connection::to(to);
        for event in 0..self.plan.events.len() {
            let mut last_response = None;
            for _ in 0..MAX_ATTEMPTS {
                last_response = self
                    .attempt(event, &mut connection, Duration::from_secs(20))
                    .await;
                if last_response.as_ref().is_some_and(Response::is_success) {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            if !last_response.as_ref().is_some_and(Response::is_success) {
                self.record_error(format!(
                    "delivered again, event {event} was answered {last_response:?}"
                ));
            }
        }
        std::mem::take(&mut self.journal().errors)
    }

    /// Delivers concurrent copies of an event. Each copy retries independently.
    async fn deliver(self: &Arc<Self>, event: usize) {
        let mut copies = JoinSet::new();
        for copy in 0..self.plan.events[event].copies {
            let providers = Arc::clone(self);
            let seed = self.plan.seed << 16 | (event as u64) << 4 | copy as u64;
            copies.spawn(async move {
                providers
                    .retry_until_accepted(event, Rng::with_seed(seed))
                    .await;
            });
        }
        while copies.join_next().await.is_some() {}
    }

    async fn retry_until_accepted(&self, event: usize, mut rng: Rng) {
        for _ in 0..MAX_ATTEMPTS {
            let gateway = rng.usize(0..self.gateways.len());
            let limit = Duration::from_millis([400, 1500, 8000][rng.usize(0..3)]);
            let address = *self.gateways[gateway].borrow();
            if let Some(at) = address {
                let response = self.attempt(event, &mut Connection::to(at), limit).await;
                if response.is_some_and(|response| response.is_success()) {
                    return;
                }
            }
            // Pause between retries like a real provider, but for a much shorter time.
            tokio::time::sleep(Duration::from_millis(rng.u64(20..250))).await;
        }
        self.record_error(format!("event {event} was refused {MAX_ATTEMPTS} times"));
    }

    /// Delivers an event once. Returns `None` if no complete response arrived in time.
    async fn attempt(
        &self,
        event: usize,
        to: &mut Connection,
        limit: Duration,
    ) -> Option<Response> {
        let signed = self.plan.events[event].signed(&self.site);
        let sent_at = self.now();
        self.journal().seen[event].first_sent.get_or_insert(sent_at);
        self.deliveries.fetch_add(1, Ordering::Relaxed);
        let response = timeout(limit, to.deliver(&signed)).await.ok()?.ok()?;
        let response_time = self.now();
        self.responses.send_modify(|responses| *responses += 1);
        let is_expected = match response.status {
            202 => !response.duplicate,
            200 => response.duplicate,
            409 | 429 | 503 => response.retry_after.is_some(),
            // A 404 comes from another run's gateway that has reused a killed gateway's port.
            404 => true,
            _ => false,
        };
        if !is_expected {
            self.record_error(format!("event {event} was answered {response:?}"));
        }
        if response.is_success() {
            let event_log = &mut self.journal().seen[event];
            event_log.acknowledged.get_or_insert(response_time);
            event_log.successes += 1;
        }
        Some(response)
    }

    fn record_error(&self, description: String) {
        self.journal().errors.push(description);
    }

    fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> u64 {
        self.time.fetch_add(1, Ordering::SeqCst)
    }
}
