//! Opens, lends and closes the connections to one database.
//!
//! Connections are opened and served on a runtime of their own, so that asynchronous and blocking callers can share them. A
//! caller takes whichever is first, a new connection or one that is returned, so a slow login delays nobody while others work.
//! Waiting callers are served in order.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};
use std::time::{Duration, Instant};

use hookgate_interfaces::failure::Failure;
use hookgate_sql::PooledClient;
use hookgate_sql::postgres::{is_reusable_after, runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tokio_postgres::Client;
use tokio_util::task::AbortOnDropHandle;

use crate::budget::{Budget, Permit, Purpose};
use crate::connector::{Connector, serve};
use crate::settings::DatabaseSettings;

/// The maximum age of a connection. Each new connection resolves the host name and checks the schema version again.
const CONNECTION_LIFETIME: Duration = Duration::from_mins(10);

/// The idle time after which a connection is closed. A firewall may drop such a connection silently.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// How long a caller waits while its part of the budget is in use.
const BUDGET_TIMEOUT: Duration = Duration::from_secs(10);

/// After a failure to connect, the time for which callers only wait for the connections that are still open.
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(1);

/// The time after which the kernel stops resending a store's statement, so that it cannot arrive long after its caller gave up.
const STORE_SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// An open connection.
struct Link {
    client: Client,
    connector: Arc<Connector>,
    opened_at: Instant,
    used_at: Instant,
    /// The schema that was last found usable, with its version.
    verified_schema: Option<String>,
    _task: AbortOnDropHandle<()>,
}

struct PoolState {
    connector: Arc<Connector>,
    idle: Vec<Link>,
    /// The callers that found no idle connection, oldest first.
    waiting: VecDeque<oneshot::Sender<Link>>,
    failed_at: Option<Instant>,
}

impl PoolState {
    fn is_usable(&self, link: &Link) -> bool {
        !link.client.is_closed()
            && link.opened_at.elapsed() <= CONNECTION_LIFETIME
            && link.used_at.elapsed() <= IDLE_TIMEOUT
            && (Arc::ptr_eq(&link.connector, &self.connector)
                || link
                    .connector
                    .settings
                    .differs_only_in_password(&self.connector.settings))
    }

    fn close_unusable(&mut self) {
        let mut idle = std::mem::take(&mut self.idle);
        idle.retain(|link| self.is_usable(link));
        self.idle = idle;
    }
}

pub(crate) struct Pool {
    budget: Budget,
    /// One permit for each socket that may still be opened.
    sockets: Arc<Semaphore>,
    /// Each open connection has a clone.
    open_marker: Arc<()>,
    state: Mutex<PoolState>,
    sweeper: Once,
}

impl Pool {
    /// A pool `is_for_stores` unless it belongs to one destination or relay.
    pub fn new(settings: DatabaseSettings, is_for_stores: bool) -> Arc<Self> {
        let size = settings.max_connections;
        let connector = Connector::new(settings, is_for_stores.then_some(STORE_SEND_TIMEOUT));
        Arc::new(Self {
            budget: Budget::new(size, is_for_stores),
            sockets: Arc::new(Semaphore::new(size)),
            open_marker: Arc::default(),
            state: Mutex::new(PoolState {
                connector: Arc::new(connector),
                idle: Vec::new(),
                waiting: VecDeque::new(),
                failed_at: None,
            }),
            sweeper: Once::new(),
        })
    }

    fn state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens further connections with another URL or password. Only a new password leaves the open ones in use, because the
    /// server may not accept it yet.
    pub fn reconnect_with(&self, settings: &DatabaseSettings) {
        let mut state = self.state();
        state.connector = Arc::new(Connector::new(
            settings.clone(),
            state.connector.send_timeout,
        ));
        state.close_unusable();
    }

    pub fn settings(&self) -> DatabaseSettings {
        self.state().connector.settings.clone()
    }

    pub fn has_connections(&self) -> bool {
        Arc::strong_count(&self.open_marker) > 1
    }

    pub fn close_idle(&self) {
        self.state().idle.clear();
    }

    pub async fn connection(self: &Arc<Self>, purpose: Purpose) -> Result<Connection, Failure> {
        let permit = timeout(BUDGET_TIMEOUT, self.budget.admit(purpose)).await;
        let permit = permit.map_err(|_| {
            Failure::unavailable(format!(
                "no connection to PostgreSQL became free within {BUDGET_TIMEOUT:?}\n\
                 hint: look for slow statements, or raise the database's `max_connections`"
            ))
        })?;
        let link = match self.take_idle_or_queue() {
            Ok(link) => link,
            Err(turn) => Box::pin(self.wait_for_link(turn)).await?,
        };
        Ok(Connection {
            pool: Arc::clone(self),
            purpose,
            loan: Some((link, permit)),
            is_retired: AtomicBool::new(false),
            has_ordinary_error: AtomicBool::new(false),
        })
    }

    /// Takes the most recently used connection, so that the others can expire. Without one, the caller gets a place in line.
    fn take_idle_or_queue(&self) -> Result<Link, oneshot::Receiver<Link>> {
        let mut state = self.state();
        while let Some(link) = state.idle.pop() {
            if state.is_usable(&link) {
                return Ok(link);
            }
        }
        let (caller, turn) = oneshot::channel();
        state.waiting.retain(|caller| !caller.is_closed());
        state.waiting.push_back(caller);
        Err(turn)
    }

    /// Gives a connection to the first caller that still waits, so that no newer caller can take it.
    fn put_back(&self, mut link: Link) {
        let mut state = self.state();
        if !state.is_usable(&link) {
            return;
        }
        while let Some(caller) = state.waiting.pop_front() {
            match caller.send(link) {
                Ok(()) => return,
                Err(unwanted) => link = unwanted,
            }
        }
        state.idle.push(link);
    }

    async fn wait_for_link(
        self: &Arc<Self>,
        mut turn: oneshot::Receiver<Link>,
    ) -> Result<Link, Failure> {
        loop {
            tokio::select! {
                biased;
                Ok(link) = &mut turn => return Ok(link),
                // The new connection may go to an earlier caller.
                result = self.open() => result?,
            }
        }
    }

    /// Adds a connection. While others are open, as when the server has reached its limit, attempts and the failure are
    /// delayed, so that the caller can take one of those instead.
    async fn open(self: &Arc<Self>) -> Result<(), Failure> {
        let failed_at = self.state().failed_at.filter(|_| self.has_connections());
        if let Some(rest) = failed_at.and_then(|at| RECONNECT_PAUSE.checked_sub(at.elapsed())) {
            sleep(rest).await;
        }
        let socket = Arc::clone(&self.sockets).acquire_owned().await.ok();
        // The attempt continues without its caller, who may have less time than the search for the primary takes.
        let attempt = runtime().spawn(Arc::clone(self).connect(socket)).await;
        let result = attempt.unwrap_or_else(|error| Err(Failure::unavailable(error.to_string())));
        // A concurrent attempt that succeeded may already have cleared `failed_at`.
        if result.is_err() && self.has_connections() {
            sleep(RECONNECT_PAUSE).await;
        }
        result
    }

    async fn connect(self: Arc<Self>, permit: Option<OwnedSemaphorePermit>) -> Result<(), Failure> {
        let connector = Arc::clone(&self.state().connector);
        let connected = connector.connect().await;
        self.state().failed_at = connected.is_err().then(Instant::now);
        let (client, socket) = connected?;
        let held_while_open = (permit, Arc::clone(&self.open_marker));
        let task = tokio::spawn(async move {
            serve(socket).await;
            drop(held_while_open);
        });
        self.put_back(Link {
            client,
            connector,
            opened_at: Instant::now(),
            used_at: Instant::now(),
            verified_schema: None,
            _task: AbortOnDropHandle::new(task),
        });
        self.sweeper
            .call_once(|| drop(tokio::spawn(sweep(Arc::downgrade(&self)))));
        Ok(())
    }
}

/// Closes the connections that have been idle for too long, until the pool is dropped.
async fn sweep(pool: Weak<Pool>) {
    while pool
        .upgrade()
        .map(|pool| pool.state().close_unusable())
        .is_some()
    {
        sleep(IDLE_TIMEOUT).await;
    }
}

/// A pooled connection. If it is dropped without a call to [`Self::end`], its running statement is cancelled and the
/// connection is closed.
pub struct Connection {
    pool: Arc<Pool>,
    purpose: Purpose,
    /// `None` only once the connection has been returned.
    loan: Option<(Link, Permit)>,
    is_retired: AtomicBool,
    has_ordinary_error: AtomicBool,
}

impl Connection {
    /// Returns `result` unchanged and puts the connection back in the pool. The connection is closed instead if the
    /// connection or the server may have caused the failure.
    pub fn end<T>(self, result: Result<T, Failure>) -> Result<T, Failure> {
        if !matches!(
            result,
            Err(Failure::Transient { .. } | Failure::Unavailable { .. })
        ) {
            self.put_back();
        }
        result
    }

    pub(crate) fn put_back(mut self) {
        if let Some((mut link, _permit)) = self.loan.take()
            && !self.is_retired.load(Relaxed)
        {
            link.used_at = Instant::now();
            self.pool.put_back(link);
        }
    }

    /// Records a statement's error. After one that says nothing about the server, dropping the connection only rolls it back.
    pub(crate) fn record_error(&self, error: &tokio_postgres::Error) {
        self.has_ordinary_error
            .store(is_reusable_after(error), Relaxed);
    }

    pub(crate) fn verified_schema(&mut self) -> &mut Option<String> {
        &mut self.link().verified_schema
    }

    fn link(&mut self) -> &mut Link {
        &mut self.loan.as_mut().expect("the connection is still held").0
    }
}

impl PooledClient for Connection {
    fn client(&self) -> &Client {
        self
    }

    fn release(self: Box<Self>) {
        self.put_back();
    }

    fn retire(&self) {
        self.is_retired.store(true, Relaxed);
    }
}

impl Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self
            .loan
            .as_ref()
            .expect("the connection is still held")
            .0
            .client
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.link().client
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Some((mut link, permit)) = self.loan.take() else {
            return;
        };
        let pool = Arc::clone(&self.pool);
        // The schema may have been dropped, and must not be used while it is being restored.
        for link in pool.state().idle.iter_mut().chain([&mut link]) {
            link.verified_schema = None;
        }
        let is_reusable = self.has_ordinary_error.load(Relaxed);
        // After a failover, the idle connections also still point to the old primary. A payload may just have taken too long.
        if !is_reusable && self.purpose != Purpose::Payloads {
            pool.close_idle();
        }
        runtime().spawn(async move {
            if is_reusable
                && matches!(
                    timeout(ROLLBACK_TIMEOUT, link.client.batch_execute("ROLLBACK")).await,
                    Ok(Ok(()))
                )
            {
                return pool.put_back(link);
            }
            // PostgreSQL keeps running a statement, and holding its locks, after the connection is closed.
            let token = link.client.cancel_token();
            let cancel = token.cancel_query(link.connector.tls());
            let _ = timeout(link.connector.settings.connect_timeout, cancel).await;
            drop((link, permit));
        });
    }
}
