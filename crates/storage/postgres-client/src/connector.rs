//! Finds the primary among the hosts of a URL, and serves the socket of a connection.

use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::failure::postgres::{ADDRESS_HINT, describe};
use tokio::net::lookup_host;
use tokio::time::timeout;
use tokio_postgres::config::Host;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{AsyncMessage, Client, Config, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::settings::{DatabaseSettings, format_host};

/// The server's function that warns of a cancelled wait for the standbys. Unlike the message, its name is not translated.
const STANDBY_WAIT_ROUTINE: &str = "SyncRepWaitForLSN";

type ServerSocket =
    tokio_postgres::Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

pub(crate) struct Connector {
    pub settings: DatabaseSettings,
    /// Replaces the URL's `tcp_user_timeout`.
    pub send_timeout: Option<Duration>,
    /// Created for the first connection, because it may copy certificates.
    tls: OnceLock<MakeRustlsConnect>,
    /// The index of the host that has last accepted a connection, and its address.
    last_good: Mutex<(usize, Option<IpAddr>)>,
}

impl Connector {
    pub fn new(settings: DatabaseSettings, send_timeout: Option<Duration>) -> Self {
        Self {
            settings,
            send_timeout,
            tls: OnceLock::new(),
            last_good: Mutex::default(),
        }
    }

    pub fn tls(&self) -> MakeRustlsConnect {
        self.tls
            .get_or_init(|| MakeRustlsConnect::new(self.settings.tls()))
            .clone()
    }

    /// Connects to the first address that accepts writes, starting with the last good one. The caller must [`serve`] the socket.
    pub async fn connect(&self) -> Result<(Client, ServerSocket), Failure> {
        let (good_host, good_address) = *self
            .last_good
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut hosts: Vec<_> = self.settings.hosts.iter().enumerate().collect();
        hosts.sort_by_key(|(index, _)| *index != good_host);
        let mut errors = Vec::new();
        for (index, host) in hosts {
            let attempt = async {
                let mut addresses = self.addresses(host).await?;
                addresses.sort_by_key(|address| *address != good_address);
                self.connect_to_any(host, &addresses).await
            };
            match attempt.await {
                Ok((address, connection)) => {
                    *self
                        .last_good
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner) = (index, address);
                    return Ok(connection);
                }
                Err(reason) => errors.push((index, format!("{}: {reason}", format_host(host)))),
            }
        }
        errors.sort_unstable();
        let errors: Vec<_> = errors.into_iter().map(|(_, error)| error).collect();
        Err(Failure::unavailable(format!(
            "cannot connect to PostgreSQL at {}",
            errors.join("\nor at ")
        )))
    }

    /// Resolves a host's name. The result is one `None` for a Unix socket, or if the URL has `hostaddr`.
    async fn addresses(&self, host: &Config) -> Result<Vec<Option<IpAddr>>, String> {
        let ([Host::Tcp(name)], []) = (host.get_hosts(), host.get_hostaddrs()) else {
            return Ok(vec![None]);
        };
        let addresses = self.in_time(lookup_host((name.as_str(), 0))).await?;
        let addresses = addresses.map_err(|error| format!("{error}\nhint: {ADDRESS_HINT}"))?;
        Ok(addresses.map(|address| Some(address.ip())).collect())
    }

    /// Gives each address its own timeout, so that an unresponsive one does not prevent trying the others.
    pub async fn connect_to_any(
        &self,
        host: &Config,
        addresses: &[Option<IpAddr>],
    ) -> Result<(Option<IpAddr>, (Client, ServerSocket)), String> {
        let mut reasons = Vec::new();
        for &address in addresses {
            let mut config = host.clone();
            if let Some(address) = address {
                config.hostaddr(address);
            }
            if let Some(limit) = self.send_timeout {
                config.tcp_user_timeout(limit);
            }
            match self.in_time(config.connect(self.tls())).await {
                Ok(Ok(connection)) => return Ok((address, connection)),
                Ok(Err(error)) => reasons.push(describe(&error)),
                Err(silence) => reasons.push(silence),
            }
        }
        reasons.dedup();
        Err(reasons.join("\nat its next address: "))
    }

    async fn in_time<T>(&self, step: impl Future<Output = T>) -> Result<T, String> {
        let limit = self.settings.connect_timeout;
        timeout(limit, step)
            .await
            .map_err(|_| format!("no response within {limit:?}"))
    }
}

/// Reads and writes a socket until it is closed.
///
/// If a commit's wait for the standbys is cancelled, PostgreSQL sends a warning and then reports success, although a failover
/// could undo the commit. Closing the socket at that warning makes the result unknown to every caller, like any lost response.
pub(crate) async fn serve(mut socket: ServerSocket) {
    while let Some(Ok(message)) = poll_fn(|context| socket.poll_message(context)).await {
        if matches!(message, AsyncMessage::Notice(notice) if notice.routine() == Some(STANDBY_WAIT_ROUTINE))
        {
            tracing::warn!(
                "a commit's wait for the standby was cancelled, so its result is unknown"
            );
            return;
        }
    }
}
