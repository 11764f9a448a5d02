//! Opens connections to Redis servers. This covers addresses, TLS, credentials, timeouts, and finding the primary
//! through Sentinel.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::io::tcp::{TcpSettings, socket2::TcpKeepalive};
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, IntoConnectionInfo,
    RedisConnectionInfo, RedisError, TlsCertificates, Value,
};
use tokio::task::JoinSet;

use super::error::CallError;
use super::settings::redact_url;
use super::{Password, RedisOpenError, RedisSettings};

/// The maximum number of requests that can be queued for writing on one connection.
const MAX_PENDING_COMMANDS: usize = 1024;

/// How much earlier than the other sentinels the most recently successful sentinel is queried.
const SENTINEL_HEAD_START: Duration = Duration::from_millis(100);

/// The idle time after which TCP keepalive probes start.
const KEEPALIVE_IDLE_TIME: Duration = Duration::from_secs(15);

/// The options that all connections share.
pub(super) struct ConnectOptions {
    tls: bool,
    authorities: Option<Vec<u8>>,
    login: RedisConnectionInfo,
    connect: Duration,
    call: Duration,
}

/// A server address, parsed from a Redis URL.
pub(super) struct ServerAddress {
    pub host: String,
    pub port: u16,
    tls: bool,
    db: i64,
}

impl ServerAddress {
    pub fn parse(url: &str) -> Result<Self, RedisOpenError> {
        let address_error = |reason: &str| RedisOpenError::Address {
            url: redact_url(url),
            reason: reason.to_owned(),
        };
        if url.contains('@') {
            return Err(address_error(
                "the user name and password must be configured separately, not in the URL",
            ));
        }
        let info = url
            .into_connection_info()
            .map_err(|error| address_error(&error.to_string()))?;
        let db = info.redis_settings().db();
        match info.addr().clone() {
            ConnectionAddr::Tcp(host, port) => Ok(Self {
                host,
                port,
                tls: false,
                db,
            }),
            ConnectionAddr::TcpTls { insecure: true, .. } => Err(address_error(
                "TLS without certificate verification is not supported",
            )),
            ConnectionAddr::TcpTls { host, port, .. } => Ok(Self {
                host,
                port,
                tls: true,
                db,
            }),
            _ => Err(address_error(
                "the address must be redis://host:port or rediss://host:port",
            )),
        }
    }
}

impl ConnectOptions {
    pub fn new(
        settings: &RedisSettings,
        addresses: &[ServerAddress],
    ) -> Result<Self, RedisOpenError> {
        let first = addresses.first().ok_or(RedisOpenError::NoNode)?;
        let matches_first =
            |address: &ServerAddress| (address.tls, address.db) == (first.tls, first.db);
        if !addresses.iter().all(matches_first) {
            return Err(RedisOpenError::Mixed(
                "the servers' addresses differ in TLS or database\n\
                 hint: use the same scheme (redis:// or rediss://) and database number for all of \
                 them",
            ));
        }
        let authorities = settings.certificate_authorities.as_ref().map(|path| {
            std::fs::read(path).map_err(|reason| RedisOpenError::Authorities {
                path: path.clone(),
                reason,
            })
        });
        let login = login_info(settings.username.as_deref(), settings.password.as_ref());
        Ok(Self {
            tls: first.tls,
            authorities: authorities.transpose()?,
            login: login.set_db(first.db),
            connect: settings.timeouts.connect,
            call: settings.timeouts.call,
        })
    }

    /// Returns these options adapted for the sentinels, which use their own password or none.
    pub fn for_sentinels(&self, password: Option<&Password>) -> Self {
        Self {
            tls: self.tls,
            authorities: self.authorities.clone(),
            login: login_info(None, password),
            connect: self.connect,
            call: self.call,
        }
    }

    fn client(&self, host: &str, port: u16) -> Result<Client, RedisError> {
        let host = host.to_owned();
        let address = if self.tls {
            ConnectionAddr::TcpTls {
                host,
                port,
                insecure: false,
                tls_params: None,
            }
        } else {
            ConnectionAddr::Tcp(host, port)
        };
        let info = self.connection_info(address)?;
        match &self.authorities {
            Some(pem) if self.tls => Client::build_with_tls(
                info,
                TlsCertificates {
                    client_tls: None,
                    root_cert: Some(pem.clone()),
                },
            ),
            _ => Client::open(info),
        }
    }

    fn connection_info(&self, address: ConnectionAddr) -> Result<ConnectionInfo, RedisError> {
        let tcp = TcpSettings::default()
            .set_nodelay(true)
            .set_keepalive(TcpKeepalive::new().with_time(KEEPALIVE_IDLE_TIME))
            .set_user_timeout(self.call);
        let info = address.into_connection_info()?;
        Ok(info
            .set_redis_settings(self.login.clone())
            .set_tcp_settings(tcp))
    }

    async fn connect(
        &self,
        host: &str,
        port: u16,
        extra: Duration,
    ) -> Result<MultiplexedConnection, CallError> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(self.connect))
            .set_response_timeout(Some(self.call + extra))
            .set_pipeline_buffer_size(MAX_PENDING_COMMANDS);
        let connect_future = async {
            let client = self.client(host, port)?;
            client
                .get_multiplexed_async_connection_with_config(&config)
                .await
        };
        connect_future
            .await
            .map_err(|error| CallError::from_connect_error(&name(host, port), &error))
    }
}

fn login_info(username: Option<&str>, password: Option<&Password>) -> RedisConnectionInfo {
    let mut connection_info =
        RedisConnectionInfo::default().set_lib_name("hookgate", env!("CARGO_PKG_VERSION"));
    if let Some(username) = username {
        connection_info = connection_info.set_username(username);
    }
    if let Some(password) = password {
        connection_info = connection_info.set_password(password.0.as_str());
    }
    connection_info
}

pub(super) fn name(host: &str, port: u16) -> String {
    format!("redis {host}:{port}")
}

/// A server to connect to.
pub(super) struct ServerTarget {
    name: String,
    dial: Arc<ConnectOptions>,
    location: ServerLocation,
    /// The time that is added to the call timeout on this target's connections.
    extra: Duration,
}

enum ServerLocation {
    Here(String, u16),
    /// The current primary, as reported by the sentinels.
    Primary {
        sentinels: Arc<Sentinels>,
        master: String,
    },
}

struct Sentinels {
    dial: ConnectOptions,
    addresses: Arc<[ServerAddress]>,
    /// The index of the sentinel that most recently reported the correct primary.
    good: AtomicUsize,
}

impl ServerTarget {
    pub fn for_address(dial: &Arc<ConnectOptions>, host: &str, port: u16, extra: Duration) -> Self {
        Self {
            name: name(host, port),
            dial: Arc::clone(dial),
            location: ServerLocation::Here(host.to_owned(), port),
            extra,
        }
    }

    pub fn via_sentinels(
        dial: &Arc<ConnectOptions>,
        addresses: &Arc<[ServerAddress]>,
        (master, password): (&str, Option<&Password>),
        extra: Duration,
    ) -> Self {
        let sentinels = Sentinels {
            dial: dial.for_sentinels(password),
            addresses: Arc::clone(addresses),
            good: AtomicUsize::new(usize::MAX),
        };
        let sentinels = Arc::new(sentinels);
        Self {
            name: format!("redis {master} (by sentinel)"),
            dial: Arc::clone(dial),
            location: ServerLocation::Primary {
                sentinels,
                master: master.to_owned(),
            },
            extra,
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the timeout for one call.
    pub fn timeout(&self) -> Duration {
        self.dial.call + self.extra
    }

    pub async fn connect(&self) -> Result<MultiplexedConnection, CallError> {
        match &self.location {
            ServerLocation::Here(host, port) => self.dial.connect(host, *port, self.extra).await,
            ServerLocation::Primary { sentinels, master } => {
                let mut queries = sentinels.query_all(master);
                let mut last_error = CallError::unknown_master("sentinel", master);
                let mut tried_addresses = Vec::new();
                // Try the replies in the order in which they arrive, so that an unresponsive sentinel, or one that
                // still reports a former primary, does not block the others.
                while let Some(reply) = queries.join_next().await {
                    let (at, location) = match reply {
                        Ok((at, Ok(location))) => (at, location),
                        Ok((_, Err(fault))) => {
                            last_error = fault;
                            continue;
                        }
                        Err(_) => continue,
                    };
                    if tried_addresses.contains(&location) {
                        continue;
                    }
                    match self.connect_to_primary(&location.0, location.1).await {
                        Ok(connection) => {
                            sentinels.good.store(at, Ordering::Relaxed);
                            return Ok(connection);
                        }
                        Err(fault) => last_error = fault,
                    }
                    tried_addresses.push(location);
                }
                Err(last_error)
            }
        }
    }

    async fn connect_to_primary(
        &self,
        host: &str,
        port: u16,
    ) -> Result<MultiplexedConnection, CallError> {
        let mut connection = self.dial.connect(host, port, self.extra).await?;
        verify_primary_role(&mut connection, &name(host, port)).await?;
        Ok(connection)
    }
}

/// A sentinel's index, and the address of the primary that it reported.
type SentinelReply = (usize, Result<(String, u16), CallError>);

impl Sentinels {
    /// Queries all sentinels concurrently, giving the most recently successful one a head start.
    fn query_all(self: &Arc<Self>, master: &str) -> JoinSet<SentinelReply> {
        let last_good_index = self.good.load(Ordering::Relaxed);
        let mut queries = JoinSet::new();
        for at in 0..self.addresses.len() {
            let this = Arc::clone(self);
            let master = master.to_owned();
            let should_delay = last_good_index < self.addresses.len() && last_good_index != at;
            queries.spawn(async move {
                if should_delay {
                    tokio::time::sleep(SENTINEL_HEAD_START).await;
                }
                (at, this.query_primary(&this.addresses[at], &master).await)
            });
        }
        queries
    }

    async fn query_primary(
        &self,
        address: &ServerAddress,
        master: &str,
    ) -> Result<(String, u16), CallError> {
        let sentinel = format!("sentinel {}:{}", address.host, address.port);
        let connect_future = self
            .dial
            .connect(&address.host, address.port, Duration::ZERO);
        let mut connection = connect_future.await?;
        let mut command = redis::cmd("SENTINEL");
        command.arg("GET-MASTER-ADDR-BY-NAME").arg(master);
        let reply: Option<(String, u16)> = command
            .query_async(&mut connection)
            .await
            .map_err(|error| CallError::from_connect_error(&sentinel, &error))?;
        reply.ok_or_else(|| CallError::unknown_master(&sentinel, master))
    }
}

/// Checks that a server is a primary. A sentinel may still report a server that a failover has just demoted.
async fn verify_primary_role(
    connection: &mut MultiplexedConnection,
    name: &str,
) -> Result<(), CallError> {
    let role = redis::cmd("ROLE").query_async(connection).await;
    let role: Value = role.map_err(|error| CallError::from_connect_error(name, &error))?;
    let role = match role {
        Value::Array(parts) => parts.into_iter().next(),
        _ => None,
    };
    match role {
        Some(Value::BulkString(role)) if role == b"master" => Ok(()),
        Some(Value::BulkString(role)) => Err(CallError::not_primary(
            name,
            &String::from_utf8_lossy(&role),
        )),
        _ => Err(CallError::not_primary(name, "server without a role")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_an_address_is_rejected_and_not_echoed() {
        let parse_error = ServerAddress::parse("redis://joe:s3cret@cache:6379")
            .err()
            .unwrap();
        assert_eq!(
            parse_error.to_string(),
            "…@cache:6379 is not a valid Redis address: the user name and password must be \
             configured separately, not in the URL"
        );
    }

    #[test]
    fn rediss_urls_use_tls_and_insecure_or_unix_urls_are_rejected() {
        assert!(ServerAddress::parse("rediss://cache:6380/#insecure").is_err());
        assert!(ServerAddress::parse("unix:///run/redis").is_err());
        let address = ServerAddress::parse("rediss://cache").unwrap();
        assert_eq!((address.tls, address.port), (true, 6379));
    }
}
