//! PostgreSQL for destinations and the parking: a bounded pool of connections to the one host that takes writes.
//!
//! Nothing is kept in a session (no prepared statement, setting or lock), so a transaction pooler may stand in between.
//! A connection is used again only after work that ended in order; any other end closes it, which rolls back.

mod failure;
pub mod processed;
mod schema;
pub(crate) mod session;
mod settings;
#[cfg(test)]
pub(crate) mod tests;

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use deadpool::managed::{Manager, Metrics, Object, Pool, PoolError, RecycleError, RecycleResult};
use tokio::time::timeout;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use crate::outcome::Failure;
pub use schema::Migrated;
pub(crate) use schema::RequiredVersion;
pub use settings::{DatabaseSettings, UrlError};
pub(crate) use settings::{function_name, is_plain, is_url, schema_name};

/// The age at which a connection is replaced. Its successor looks up the host's name and the schema's version anew.
const LIFETIME: Duration = Duration::from_mins(10);

/// The idle time after which a connection is replaced: a firewall may have forgotten it without a word.
const IDLE: Duration = Duration::from_mins(1);

/// The time limit of a statement that is the worker's own business.
pub(crate) const STATEMENT: Duration = Duration::from_secs(10);

/// A connection, and the task that reads and writes its socket.
struct PooledClient {
    client: Client,
    _task: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

struct Connector {
    settings: DatabaseSettings,
    needs: RequiredVersion,
    tls: MakeRustlsConnect,
}

impl Connector {
    fn new(settings: DatabaseSettings, needs: RequiredVersion) -> Self {
        Self {
            needs,
            tls: MakeRustlsConnect::new(settings.tls()),
            settings,
        }
    }

    /// Connects to the first host that takes writes. Each has its own time limit, or a frozen one would hide the others.
    async fn connect(&self) -> Result<PooledClient, Failure> {
        let mut refusals = Vec::new();
        for host in &self.settings.hosts {
            match self.connect_to(host).await {
                Ok(link) => return Ok(link),
                Err(reason) => refusals.push(format!("{}: {reason}", settings::place(host))),
            }
        }
        Err(Failure::unavailable(format!(
            "cannot connect to PostgreSQL at {}",
            refusals.join("\nnor at ")
        )))
    }

    async fn connect_to(&self, host: &Config) -> Result<PooledClient, String> {
        let within = self.settings.connect_timeout;
        let (client, socket) = timeout(within, host.connect(self.tls.clone()))
            .await
            .map_err(|_| format!("no answer within {within:?}"))?
            .map_err(|error| failure::describe(&error))?;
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
        // Boxed, or the future of every statement would hold these rare and deep ones.
        let link = Box::pin(self.connect()).await?;
        within(
            STATEMENT,
            Box::pin(schema::expect(
                &link.client,
                &self.settings.schema,
                self.needs,
            )),
        )
        .await
        .map_err(|failure| Failure::unavailable(failure.to_string()))?;
        Ok(link)
    }

    async fn recycle(&self, link: &mut PooledClient, metrics: &Metrics) -> RecycleResult<Failure> {
        match link.client.is_closed() || metrics.age() > LIFETIME || metrics.last_used() > IDLE {
            true => Err(RecycleError::message("closed or old")),
            false => Ok(()),
        }
    }
}

/// A pool of connections. None is opened before it is needed.
#[derive(Clone)]
pub(crate) struct Database(Pool<Connector>);

impl Database {
    pub fn new(settings: DatabaseSettings) -> Self {
        Self::needing(settings, RequiredVersion::Inbox)
    }

    pub fn needing(settings: DatabaseSettings, needs: RequiredVersion) -> Self {
        let size = settings.max_connections;
        let pool = Pool::builder(Connector::new(settings, needs)).max_size(size);
        Self(pool.build().expect("only a pool with timeouts is refused"))
    }

    pub fn settings(&self) -> &DatabaseSettings {
        &self.0.manager().settings
    }

    /// Puts the schema's name into a statement, in the place of `{schema}`.
    pub fn sql(&self, statement: &str) -> String {
        schema::named(statement, &self.settings().schema)
    }

    /// Waits for a connection to a database whose schema fits.
    pub async fn connection(&self) -> Result<Connection, Failure> {
        match self.0.get().await {
            Ok(link) => Ok(Connection(Some(link))),
            Err(PoolError::Backend(failure)) => Err(failure),
            Err(error) => Err(Failure::unavailable(error.to_string())),
        }
    }

    /// Asks whether the role may read and change these tables of the schema.
    pub async fn check(&self, tables: &[&str]) -> Result<(), Failure> {
        let connection = self.connection().await?;
        let asked = schema::expect_rights(&connection, &self.settings().schema, tables);
        let answer = within(STATEMENT, asked).await;
        connection.end(answer)
    }
}

/// A connection of the pool. Dropped without [`Self::end`], it has its statement cancelled and is closed.
pub(crate) struct Connection(Option<Object<Connector>>);

impl Connection {
    /// Passes on what the work came to, and gives the connection back unless the failure may be its own or its server's.
    pub fn end<T>(mut self, ended: Result<T, Failure>) -> Result<T, Failure> {
        if !matches!(
            ended,
            Err(Failure::Transient { .. } | Failure::Unavailable { .. })
        ) {
            self.0 = None;
        }
        ended
    }
}

impl Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0.as_ref().expect("it is there until the end").client
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.0.as_mut().expect("it is there until the end").client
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
        // After a failover the idle connections lead to the old primary too.
        pool.retain(|_, _| false);
        let (token, link) = (link.client.cancel_token(), DiscardedConnection(Some(link)));
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // PostgreSQL goes on with a statement whose connection is closed, and holds its locks meanwhile.
            runtime.spawn(async move {
                let connector = pool.manager();
                let cancel = token.cancel_query(connector.tls.clone());
                let _ = timeout(connector.settings.connect_timeout, cancel).await;
                drop(link);
            });
        }
    }
}

/// A connection that is never used again, but has its place in the pool for as long as it is open.
struct DiscardedConnection(Option<Object<Connector>>);

impl Drop for DiscardedConnection {
    fn drop(&mut self) {
        drop(self.0.take().map(Object::take));
    }
}

/// Gives work on a database a time limit.
pub(crate) async fn within<T, E: Into<Failure>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match timeout(limit, work).await {
        Ok(ended) => ended.map_err(Into::into),
        Err(_) => Err(Failure::transient(format!(
            "the transaction did not end within {limit:?}"
        ))),
    }
}
