//! The settings of the Redis claim store, and the errors from opening it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use hookgate_interfaces::inspect::Finding;
use zeroize::Zeroizing;

/// A password that is never printed. Its memory is zeroed on drop, but the Redis client's copy is not.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub(super) Zeroizing<String>);

impl Password {
    /// Wraps a password.
    pub fn new(password: impl Into<String>) -> Self {
        Self(Zeroizing::new(password.into()))
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(withheld)")
    }
}

/// The addresses, credentials and durability requirements of the Redis claim store.
#[derive(Clone, PartialEq, Eq)]
pub struct RedisSettings {
    /// The URLs of the standalone server, of some of the cluster's servers, or of the sentinels. The format is
    /// `redis://host:port[/database]`, or `rediss://` for TLS.
    pub nodes: Vec<String>,
    /// Whether the servers form a Redis Cluster.
    pub cluster: bool,
    /// The name under which the sentinels monitor the primary. If it is set, `nodes` lists the sentinels.
    pub sentinel_master: Option<String>,
    /// The password for the sentinels, if they require one.
    pub sentinel_password: Option<Password>,
    /// The user name, if the server uses ACL users.
    pub username: Option<String>,
    /// The user's password.
    pub password: Option<Password>,
    /// A PEM file with the certificate authorities to trust for TLS. If it is `None`, the system's are used.
    pub certificate_authorities: Option<PathBuf>,
    /// Whether to accept a server that may evict claims when its memory is full.
    pub allow_eviction: bool,
    /// Whether to reject a server whose append-only file (AOF) is disabled.
    pub require_persistence: bool,
    /// The number of replicas that must confirm each settlement. 0 disables waiting.
    pub wait_replicas: u32,
    /// The prefix for every key, which allows other applications to share the server.
    pub key_prefix: String,
    /// The timeouts for connecting, for calls and for replica confirmation.
    pub timeouts: RedisTimeouts,
}

/// The timeouts of the Redis claim store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RedisTimeouts {
    /// The timeout for connecting, including the TLS handshake and authentication.
    pub connect: Duration,
    /// The timeout for a reply. It is also used as `TCP_USER_TIMEOUT`, the time for which sent data may remain
    /// unacknowledged before the operating system closes the connection.
    pub call: Duration,
    /// The timeout for replica confirmation, in addition to `call`.
    pub replicas: Duration,
}

impl Default for RedisTimeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(1),
            call: Duration::from_secs(1),
            replicas: Duration::from_millis(500),
        }
    }
}

impl Default for RedisSettings {
    fn default() -> Self {
        Self {
            nodes: vec!["redis://127.0.0.1:6379".into()],
            cluster: false,
            sentinel_master: None,
            sentinel_password: None,
            username: None,
            password: None,
            certificate_authorities: None,
            allow_eviction: false,
            require_persistence: false,
            wait_replicas: 0,
            key_prefix: "hookgate:".into(),
            timeouts: RedisTimeouts::default(),
        }
    }
}

impl fmt::Debug for RedisSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes: Vec<_> = self.nodes.iter().map(|url| redact_url(url)).collect();
        f.debug_struct("RedisSettings")
            .field("nodes", &nodes)
            .field("cluster", &self.cluster)
            .field("sentinel_master", &self.sentinel_master)
            .field("username", &self.username)
            .field("password", &self.password)
            .finish_non_exhaustive()
    }
}

/// An error from opening the Redis claim store.
#[derive(Debug, thiserror::Error)]
pub enum RedisOpenError {
    /// No server is configured.
    #[error(
        "no Redis server is configured\nhint: specify at least one address, such as redis://host:6379"
    )]
    NoNode,
    /// A server address is invalid.
    #[error("{url} is not a valid Redis address: {reason}")]
    Address {
        /// The address, with any credentials redacted.
        url: String,
        /// Why the address is invalid.
        reason: String,
    },
    /// The addresses or settings conflict with each other.
    #[error("{0}")]
    Mixed(&'static str),
    /// The certificate authority file cannot be read.
    #[error("cannot read {}: {reason}", path.display())]
    Authorities {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// The servers are unreachable or did not respond as expected.
    #[error("the claim store cannot be reached: {0}")]
    Unreachable(String),
    /// A server is reachable but unsuitable for storing claims.
    #[error("{}", format_findings(.0))]
    Unsuitable(Vec<Finding>),
}

fn format_findings(findings: &[Finding]) -> String {
    let lines: Vec<_> = findings.iter().map(Finding::to_string).collect();
    lines.join("\n")
}

/// Returns the URL with everything before the last `@` redacted, because that part may contain a password.
pub(super) fn redact_url(url: &str) -> String {
    match url.rsplit_once('@') {
        Some((_, address)) => format!("…@{address}"),
        None => url.to_owned(),
    }
}
