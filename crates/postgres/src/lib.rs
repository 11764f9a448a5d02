//! A bounded pool of connections to the PostgreSQL primary, used by destinations and stores.
//!
//! Connections keep no session state (prepared statements, settings or locks), so they work through a transaction
//! pooler. A connection is reused only after its work has finished cleanly. Otherwise it is closed, which rolls back
//! any open transaction.

pub mod batch;
mod parameters;
mod passfile;
mod retention;
mod schema;
mod service;
pub mod session;
mod settings;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tls;
mod url_error;

use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use deadpool::managed::{
    Manager, Metrics, Object, Pool, PoolError, RecycleError, RecycleResult, WeakPool,
};
use hookgate_delivery::outcome::Failure;
use hookgate_delivery::postgres_error::describe;
use hookgate_sql::Connect;
pub use parameters::is_url;
pub use schema::{Migrated, RequiredVersion};
pub use settings::{DatabaseSettings, function_name, is_plain_identifier, schema_name};
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;
pub use url_error::UrlError;

/// The maximum age of a connection. Each new connection resolves the host name and checks the schema version again.
const CONNECTION_LIFETIME: Duration = Duration::from_mins(10);

/// The idle time after which a connection is closed. A firewall may drop such a connection silently.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// The timeout for the worker's internal statements.
pub const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection, and the task that reads and writes its socket.
struct PooledClient {
    client: Client,
    _task: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

struct Connector {
    settings: DatabaseSettings,
    needs: RequiredVersion,
    /// Created for the first connection, because it may copy certificates.
    tls: OnceLock<MakeRustlsConnect>,
    /// Whether a task is running that closes idle connections.
    has_sweeper: AtomicBool,
}

impl Connector {
    fn new(settings: DatabaseSettings, required_version: RequiredVersion) -> Self {
        Self {
            needs: required_version,
            tls: OnceLock::new(),
            has_sweeper: AtomicBool::new(false),
            settings,
        }
    }

    fn tls(&self) -> MakeRustlsConnect {
        self.tls
            .get_or_init(|| MakeRustlsConnect::new(self.settings.tls()))
            .clone()
    }

    /// Connects to the first host that accepts writes. Each host has a separate timeout, so that an unresponsive host
    /// does not prevent trying the others.
    async fn connect(&self) -> Result<PooledClient, Failure> {
        let mut error_messages = Vec::new();
        for host in &self.settings.hosts {
            match self.connect_to(host).await {
                Ok(link) => return Ok(link),
                Err(reason) => {
                    error_messages.push(format!("{}: {reason}", settings::format_host(host)));
                }
            }
        }
        Err(Failure::unavailable(format!(
            "cannot connect to PostgreSQL at {}",
            error_messages.join("\nor at ")
        )))
    }

    async fn connect_to(&self, host: &Config) -> Result<PooledClient, String> {
        let time_limit = self.settings.connect_timeout;
        let (client, socket) = timeout(time_limit, host.connect(self.tls()))
            .await
            .map_err(|_| format!("no response within {time_limit:?}"))?
            .map_err(|error| describe(&error))?;
        Ok(PooledClient {
            client,
            _task: AbortOnDropHandle::new(tokio::spawn(socket)),
        })
    }
}

impl Manager for Connector {
    type Type = PooledClient;
    type Error = Failure;

    async fn create(&self) -> Result<PooledClient, Failure> {
        // Box these large, rarely used futures, which would otherwise increase the size of every statement's future.
        let pooled_client = Box::pin(self.connect()).await?;
        with_timeout(
            STATEMENT_TIMEOUT,
            Box::pin(schema::expect(
                &pooled_client.client,
                &self.settings.schema,
                self.needs,
            )),
        )
        .await
        .map_err(|failure| Failure::unavailable(failure.to_string()))?;
        Ok(pooled_client)
    }

    async fn recycle(&self, link: &mut PooledClient, metrics: &Metrics) -> RecycleResult<Failure> {
        if link.client.is_closed()
            || metrics.age() > CONNECTION_LIFETIME
            || metrics.last_used() > IDLE_TIMEOUT
        {
            Err(RecycleError::message("closed or old"))
        } else {
            Ok(())
        }
    }
}

impl DatabaseSettings {
    /// Returns the function with which the history or the control store opens a connection.
    #[doc(hidden)]
    pub fn for_store(self) -> Connect {
        let connector = Arc::new(Connector::new(self, RequiredVersion::Inbox));
        Arc::new(move || {
            let connector = Arc::clone(&connector);
            Box::pin(async move {
                let PooledClient {
                    client,
                    _task: task,
                } = connector
                    .connect()
                    .await
                    .map_err(|failure| failure.to_string())?;
                tokio::spawn(task);
                Ok(client)
            })
        })
    }
}

/// A connection pool. Connections are opened on demand.
#[derive(Clone)]
pub struct Database(Pool<Connector>);

impl Database {
    /// Creates a pool that needs the schema version of the inbox.
    pub fn new(settings: DatabaseSettings) -> Self {
        Self::with_required_version(settings, RequiredVersion::Inbox)
    }

    /// Creates a pool that needs the given schema version.
    ///
    /// # Panics
    ///
    /// Never: only a pool with timeouts can fail to build.
    pub fn with_required_version(
        settings: DatabaseSettings,
        required_version: RequiredVersion,
    ) -> Self {
        let size = settings.max_connections;
        let pool = Pool::builder(Connector::new(settings, required_version)).max_size(size);
        Self(
            pool.build()
                .expect("building a pool fails only if timeouts are set"),
        )
    }

    /// Returns the pool's settings.
    pub fn settings(&self) -> &DatabaseSettings {
        &self.0.manager().settings
    }

    /// Replaces `{schema}` in a statement with the quoted schema name.
    pub fn sql(&self, statement: &str) -> String {
        schema::with_schema_name(statement, &self.settings().schema)
    }

    /// Waits for a connection from the pool. Opening a connection fails if the schema version is incompatible.
    pub async fn connection(&self) -> Result<Connection, Failure> {
        match self.0.get().await {
            Ok(link) => {
                if !self.0.manager().has_sweeper.swap(true, SeqCst) {
                    tokio::spawn(close_idle_connections(self.0.weak()));
                }
                Ok(Connection(Some(link)))
            }
            Err(PoolError::Backend(failure)) => Err(failure),
            Err(error) => Err(Failure::unavailable(error.to_string())),
        }
    }

    /// Runs maintenance work. If the pool had no connections, it is left without any, so that maintaining many idle
    /// destinations does not use up the server's connections.
    pub async fn maintain<T>(&self, work: impl Future<Output = T>) -> T {
        let was_empty = self.0.status().size == 0;
        let result = work.await;
        self.0.retain(|_, _| !was_empty);
        result
    }

    /// Checks that the role can read and modify the given tables of the schema.
    pub async fn check(&self, tables: &[&str]) -> Result<(), Failure> {
        let connection = self.connection().await?;
        let rights_check = schema::require_privileges(&connection, &self.settings().schema, tables);
        let result = with_timeout(STATEMENT_TIMEOUT, rights_check).await;
        connection.end(result)
    }
}

/// Closes connections that have been idle for too long. Ends when the pool has none left.
async fn close_idle_connections(pool: WeakPool<Connector>) {
    loop {
        sleep(IDLE_TIMEOUT).await;
        let Some(pool) = pool.upgrade() else {
            return;
        };
        pool.retain(|_, metrics| metrics.last_used() <= IDLE_TIMEOUT);
        let has_sweeper = &pool.manager().has_sweeper;
        has_sweeper.store(false, SeqCst);
        // A connection that is opened from now on starts another task, unless this one continues.
        if pool.status().size == 0 || has_sweeper.swap(true, SeqCst) {
            return;
        }
    }
}

/// A pooled connection. If it is dropped without a call to [`Self::end`], its running statement is cancelled and the
/// connection is closed.
pub struct Connection(Option<Object<Connector>>);

impl Connection {
    /// Returns `result` unchanged and puts the connection back in the pool. The connection is closed instead if the
    /// connection or the server may have caused the failure.
    pub fn end<T>(mut self, result: Result<T, Failure>) -> Result<T, Failure> {
        if !matches!(
            result,
            Err(Failure::Transient { .. } | Failure::Unavailable { .. })
        ) {
            self.0 = None;
        }
        result
    }
}

impl Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self
            .0
            .as_ref()
            .expect("the connection is still held")
            .client
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self
            .0
            .as_mut()
            .expect("the connection is still held")
            .client
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Some((pool, link)) = self
            .0
            .take()
            .and_then(|link| Some((Object::pool(&link)?, link)))
        else {
            return;
        };
        // Discard the idle connections too. After a failover, they still point to the old primary.
        pool.retain(|_, _| false);
        let token = link.client.cancel_token();
        let link = DiscardedConnection(Some(link));
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // Cancel explicitly, because PostgreSQL keeps running a statement, and holding its locks, after the
            // connection is closed.
            runtime.spawn(async move {
                let connector = pool.manager();
                let cancel = token.cancel_query(connector.tls());
                let _ = timeout(connector.settings.connect_timeout, cancel).await;
                drop(link);
            });
        }
    }
}

/// A connection that will not be reused, but counts against the pool size until it is closed.
struct DiscardedConnection(Option<Object<Connector>>);

impl Drop for DiscardedConnection {
    fn drop(&mut self) {
        drop(self.0.take().map(Object::take));
    }
}

/// Applies a timeout to a database operation. Exceeding the timeout is a transient failure.
pub async fn with_timeout<T, E: Into<Failure>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match timeout(limit, work).await {
        Ok(result) => result.map_err(Into::into),
        Err(_) => Err(Failure::transient(format!(
            "the transaction did not finish within {limit:?}"
        ))),
    }
}
