//! `[store]`: the section as the operator writes it, the kinds of claim store, and the settings of each kind.
//!
//! Each question about a kind is a method here with an exhaustive match, so a new kind does not compile until it has
//! answered them all. Rules between store and queue are in `validate`.

#![deny(clippy::wildcard_enum_match_arm)]

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};
use super::secret::SecretRef;
use super::units::Ttl;
use super::{Config, data_directory};
use crate::pipeline::Timing;
use crate::store::dynamodb::DynamoSettings;
use crate::store::redis::{RedisSettings, RedisTimeouts};

/// The claim store, which knows what became of every event.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Store {
    /// `"embedded"` (default): a database on this machine's disk, one with the queue where that is embedded
    /// too. `"dynamodb"`: a table that many gateways share. `"redis"`: a Redis or Valkey that they share.
    /// `"memory"`: for measuring only, since nothing is durable, and only the newest 16384 claims are kept.
    pub kind: StoreKind,
    /// The directory of the embedded database. Default `"data"`. For `kind = "embedded"` only.
    pub path: Option<PathBuf>,
    /// The time for which an event is remembered, so that its deliveries are duplicates: a duration, or `"auto"`
    /// (default): a day longer than the queue and its dead-letter queue keep messages, 15 days for a queue in memory;
    /// and a day longer than the provider goes on retrying.
    pub claim_ttl: Ttl,
    /// The table of `kind = "dynamodb"`.
    pub dynamodb: DynamoDb,
    /// The servers of `kind = "redis"`.
    pub redis: Redis,
}

impl Default for Store {
    fn default() -> Self {
        Self {
            kind: StoreKind::Embedded,
            path: None,
            claim_ttl: Ttl::Auto,
            dynamodb: DynamoDb::default(),
            redis: Redis::default(),
        }
    }
}

/// The table of `kind = "dynamodb"`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct DynamoDb {
    /// The table's name. Required. Its key is `pk`, a string; its time to live is on `expires_at`.
    pub table: Option<String>,
}

/// The servers of `kind = "redis"`: Redis 5 or newer, or Valkey.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Redis {
    /// Where they are, as `"redis://HOST:PORT"`, or `"rediss://HOST:PORT"` for TLS: the server, or some of the
    /// cluster's, or the sentinels. Required.
    pub nodes: Vec<String>,
    /// `true` if the nodes are a cluster. Default `false`.
    pub cluster: bool,
    /// The name by which sentinels know the primary: the nodes are sentinels then.
    pub sentinel_master: Option<String>,
    /// Where the sentinels' password is, as `"env:NAME"` or `"file:PATH"`.
    pub sentinel_password: Option<SecretRef>,
    /// The user. Default: the server's default user.
    pub username: Option<String>,
    /// Where the user's password is, as `"env:NAME"` or `"file:PATH"`.
    pub password: Option<SecretRef>,
    /// The certificate authorities that TLS trusts, as PEM. Default: the system's.
    pub certificate_authorities: Option<PathBuf>,
    /// `true` accepts a server that may evict claims when its memory is full. Default `false`: such a
    /// server is refused.
    pub allow_eviction: bool,
    /// `true` refuses a server that does not log its writes (AOF). Default `false`: it is warned of.
    pub require_persistence: bool,
    /// The number of replicas that have to confirm a settled event. Where fewer do within half a second, it counts as
    /// settled all the same, and `hookgate_unreplicated` counts it. Default 0: none, and a failover may forget the newest
    /// claims.
    pub wait_replicas: u32,
    /// The beginning of every key. Default `"hookgate:"`.
    pub key_prefix: String,
}

impl Default for Redis {
    fn default() -> Self {
        let settings = RedisSettings::default();
        Self {
            nodes: Vec::new(),
            cluster: false,
            sentinel_master: None,
            sentinel_password: None,
            username: None,
            password: None,
            certificate_authorities: None,
            allow_eviction: false,
            require_persistence: false,
            wait_replicas: 0,
            key_prefix: settings.key_prefix,
        }
    }
}

/// The kinds of claim store. Without `PartialEq`, since a comparison would answer for a new kind unasked.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum StoreKind {
    Embedded,
    DynamoDb,
    Redis,
    Memory,
}

impl StoreKind {
    /// Returns whether what it holds outlives this process.
    pub(super) fn is_durable(self) -> bool {
        match self {
            Self::Embedded | Self::DynamoDb | Self::Redis => true,
            Self::Memory => false,
        }
    }

    /// Returns whether it lives in this process, and has no clock but its own.
    pub(super) fn is_local(self) -> bool {
        match self {
            Self::Embedded | Self::Memory => true,
            Self::DynamoDb | Self::Redis => false,
        }
    }

    /// Returns whether the store is the embedded database.
    pub(super) fn is_embedded(self) -> bool {
        match self {
            Self::Embedded => true,
            Self::DynamoDb | Self::Redis | Self::Memory => false,
        }
    }
}

/// The claim store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreSettings {
    /// A database on this machine.
    Embedded {
        /// Its directory.
        path: PathBuf,
    },
    /// A table of DynamoDB.
    DynamoDb(DynamoSettings),
    /// Servers of Redis.
    Redis(RedisServers),
    /// Nothing durable.
    Memory,
}

/// Servers of Redis, and where their passwords are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisServers {
    /// All but the passwords.
    pub settings: RedisSettings,
    /// Where the user's password is.
    pub password: Option<SecretRef>,
    /// Where the sentinels' password is.
    pub sentinel_password: Option<SecretRef>,
}

impl StoreSettings {
    /// Returns whether it is elsewhere.
    pub fn is_remote(&self) -> bool {
        match self {
            Self::Embedded { .. } | Self::Memory => false,
            Self::DynamoDb(_) | Self::Redis(_) => true,
        }
    }

    /// Returns the store's directory on this machine, or `None` if it has none.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Embedded { path } => Some(path),
            Self::DynamoDb(_) | Self::Redis(_) | Self::Memory => None,
        }
    }
}

/// Returns the settings of the chosen kind.
pub(super) fn settings(
    config: &Config,
    directory: &Path,
    problems: &mut Problems,
) -> StoreSettings {
    match config.store.kind {
        StoreKind::Embedded => StoreSettings::Embedded {
            path: data_directory(directory, config.store.path.as_deref()),
        },
        StoreKind::Memory => StoreSettings::Memory,
        StoreKind::DynamoDb => StoreSettings::DynamoDb(dynamodb(config, problems)),
        StoreKind::Redis => StoreSettings::Redis(redis(config, directory, problems)),
    }
}

fn dynamodb(config: &Config, problems: &mut Problems) -> DynamoSettings {
    let table = config.store.dynamodb.table.clone().unwrap_or_default();
    if table.is_empty() {
        let path = KeyPath::new(&["store", "dynamodb", "table"]);
        let problem = Problem::error(path, "it is missing");
        problems.add_new(problem.hint("name the table, as [store.dynamodb] table = \"NAME\""));
    }
    DynamoSettings {
        aws: config.aws.settings(None, problems),
        table,
        timeout: Timing::default().claim_timeout,
    }
}

fn redis(config: &Config, directory: &Path, problems: &mut Problems) -> RedisServers {
    let redis = &config.store.redis;
    let path = KeyPath::new(&["store", "redis", "nodes"]);
    if redis.nodes.is_empty() && !problems.has_error_at(&path) {
        let problem = Problem::error(path, "it is missing");
        problems.add_new(
            problem.hint("name the servers, as [store.redis] nodes = [\"redis://HOST:6379\"]"),
        );
    }
    let below = |at: &Option<SecretRef>| at.as_ref().map(|at| at.below(directory));
    let authorities = redis.certificate_authorities.as_ref();
    let timing = Timing::default();
    RedisServers {
        password: below(&redis.password),
        sentinel_password: below(&redis.sentinel_password),
        settings: RedisSettings {
            nodes: redis.nodes.clone(),
            cluster: redis.cluster,
            sentinel_master: redis.sentinel_master.clone(),
            sentinel_password: None,
            username: redis.username.clone(),
            password: None,
            certificate_authorities: authorities.map(|path| directory.join(path)),
            allow_eviction: redis.allow_eviction,
            require_persistence: redis.require_persistence,
            wait_replicas: redis.wait_replicas,
            key_prefix: redis.key_prefix.clone(),
            timeouts: RedisTimeouts {
                connect: timing.claim_timeout,
                call: timing.claim_timeout,
                ..RedisTimeouts::default()
            },
        },
    }
}
