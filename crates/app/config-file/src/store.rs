//! The `[store]` section: its keys, the kinds of claim store, and the settings of each kind.
//!
//! Every property of a kind is a method with an exhaustive `match`, so a new kind does not compile until it defines
//! them all. Rules that involve both store and queue are in `validate`.

#![deny(clippy::wildcard_enum_match_arm)]

use std::path::{Path, PathBuf};

use hookgate_aws::dynamodb::DynamoSettings;
use hookgate_ingest::pipeline::Timing;
use hookgate_redis::{RedisSettings, RedisTimeouts};
use serde::Deserialize;

use super::aws::Aws;
use super::data_directory;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::SecretRef;
use super::units::Ttl;
use crate::worker::database::NamedDatabase;

/// The claim store, which keeps a record (a claim) of each event in order to detect duplicates.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Store {
    /// `"embedded"` (default): a database on the local disk, shared with the queue if that is also embedded.
    /// `"dynamodb"`: a DynamoDB table that several gateways can share. `"redis"`: a Redis or Valkey server that several
    /// gateways can share. `"postgres"`: a PostgreSQL database that several gateways can share. `"memory"`: for
    /// benchmarks only, because nothing is durable and only the newest 16384 claims are kept.
    pub kind: StoreKind,
    /// The directory of the embedded database. Default `"data"`. For `kind = "embedded"` only.
    pub path: Option<PathBuf>,
    /// The name of the database in `[databases]`, in which `hookgate migrate` creates the table. Required for
    /// `kind = "postgres"`.
    pub database: Option<String>,
    /// How long an event is remembered, so that further deliveries of it are recognized as duplicates. Either a
    /// duration or `"auto"` (default). `"auto"` is at least a day longer than the combined retention of the queue and
    /// its dead-letter queue (15 days for an in-memory queue), and at least a day longer than the provider's retry
    /// period.
    pub claim_ttl: Ttl,
    /// Settings for `kind = "dynamodb"`.
    pub dynamodb: DynamoDb,
    /// Settings for `kind = "redis"`.
    pub redis: Redis,
}

impl Default for Store {
    fn default() -> Self {
        Self {
            kind: StoreKind::Embedded,
            path: None,
            database: None,
            claim_ttl: Ttl::Auto,
            dynamodb: DynamoDb::default(),
            redis: Redis::default(),
        }
    }
}

impl Store {
    /// Returns `database`, unless this kind of store ignores it.
    pub(super) fn database_in_use(&self) -> Option<&String> {
        match self.kind {
            StoreKind::Postgres => self.database.as_ref(),
            StoreKind::Embedded | StoreKind::DynamoDb | StoreKind::Redis | StoreKind::Memory => {
                None
            }
        }
    }
}

/// Settings for `kind = "dynamodb"`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct DynamoDb {
    /// The table's name. Required. The table must have the string partition key `pk`, and time to live enabled on
    /// `expires_at`.
    pub table: Option<String>,
}

/// Settings for `kind = "redis"`, which requires Redis 5 or newer, or Valkey.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Redis {
    /// The URLs of a single server, of some nodes of a cluster, or of the sentinels. Each is `"redis://HOST:PORT"`, or
    /// `"rediss://HOST:PORT"` for TLS. Required.
    pub nodes: Vec<String>,
    /// Whether `nodes` belong to a Redis cluster. Default `false`.
    pub cluster: bool,
    /// The name under which the sentinels monitor the primary. If this is set, `nodes` are sentinels. Default: none.
    pub sentinel_master: Option<String>,
    /// A reference (`"env:NAME"` or `"file:PATH"`) to the sentinels' password. Default: none.
    pub sentinel_password: Option<SecretRef>,
    /// The Redis user name. Default: the server's default user.
    pub username: Option<String>,
    /// A reference (`"env:NAME"` or `"file:PATH"`) to the user's password. Default: none.
    pub password: Option<SecretRef>,
    /// A PEM file with the certificate authorities to trust for TLS. Default: the system's certificate authorities.
    pub certificate_authorities: Option<PathBuf>,
    /// Whether to accept a server that may evict claims when its memory is full. Default `false`, which rejects such a
    /// server.
    pub allow_eviction: bool,
    /// Whether to reject a server that does not log its writes to an append-only file (AOF). Default `false`, which
    /// only produces a warning.
    pub require_persistence: bool,
    /// The number of replicas that must confirm the write that settles a claim (records that its event is queued). If
    /// fewer confirm within half a second, the claim is still treated as settled, and `hookgate_unreplicated` is
    /// incremented. Default 0, with which a failover may lose the newest claims.
    pub wait_replicas: u32,
    /// The prefix of every Redis key. Default `"hookgate:"`.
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

/// The kinds of claim store. `PartialEq` is deliberately not derived: unlike a `match`, a comparison would still
/// compile when a kind is added.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum StoreKind {
    Embedded,
    DynamoDb,
    Redis,
    Postgres,
    Memory,
}

impl StoreKind {
    /// Returns whether the store's claims survive a restart of this process.
    pub(super) fn is_durable(self) -> bool {
        match self {
            Self::Embedded | Self::DynamoDb | Self::Redis | Self::Postgres => true,
            Self::Memory => false,
        }
    }

    /// Returns whether the store runs inside this process, so that clock skew cannot occur.
    pub(super) fn is_local(self) -> bool {
        match self {
            Self::Embedded | Self::Memory => true,
            Self::DynamoDb | Self::Redis | Self::Postgres => false,
        }
    }

    /// Returns whether the store is the embedded database.
    pub(super) fn is_embedded(self) -> bool {
        match self {
            Self::Embedded => true,
            Self::DynamoDb | Self::Redis | Self::Postgres | Self::Memory => false,
        }
    }
}

/// The validated settings of the claim store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreSettings {
    /// An embedded database on the local disk.
    Embedded {
        /// The database's directory.
        path: PathBuf,
    },
    /// A DynamoDB table.
    DynamoDb(DynamoSettings),
    /// Redis or Valkey servers.
    Redis(RedisServers),
    /// A PostgreSQL database.
    Postgres(NamedDatabase),
    /// An in-memory store, which is not durable.
    Memory,
}

/// The Redis connection settings, with references to the passwords.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisServers {
    /// All settings except the passwords.
    pub settings: RedisSettings,
    /// A reference to the user's password.
    pub password: Option<SecretRef>,
    /// A reference to the sentinels' password.
    pub sentinel_password: Option<SecretRef>,
}

impl StoreSettings {
    /// Returns whether the store is an external service.
    pub fn is_remote(&self) -> bool {
        match self {
            Self::Embedded { .. } | Self::Memory => false,
            Self::DynamoDb(_) | Self::Redis(_) | Self::Postgres(_) => true,
        }
    }

    /// Returns the store's directory on this machine, or `None` if it has none.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Embedded { path } => Some(path),
            Self::DynamoDb(_) | Self::Redis(_) | Self::Postgres(_) | Self::Memory => None,
        }
    }
}

/// Validates and returns the settings for the configured kind of store. `database` is the one that `store.database` names.
pub(super) fn settings(
    store: &Store,
    database: Option<NamedDatabase>,
    aws: &Aws,
    directory: &Path,
    problems: &mut Problems,
) -> StoreSettings {
    let key_path = KeyPath::new(&["store", "database"]);
    if store.database.is_some() && store.database_in_use().is_none() {
        let problem = Problem::error(
            key_path.clone(),
            "this key is only for a store in PostgreSQL",
        );
        problems.add_new(problem.hint("set `kind = \"postgres\"`, or remove this key"));
    }
    match store.kind {
        StoreKind::Embedded => StoreSettings::Embedded {
            path: data_directory(directory, store.path.as_deref()),
        },
        StoreKind::Memory => StoreSettings::Memory,
        StoreKind::DynamoDb => {
            StoreSettings::DynamoDb(dynamodb_settings(store, aws, directory, problems))
        }
        StoreKind::Redis => StoreSettings::Redis(redis_servers(store, directory, problems)),
        StoreKind::Postgres => {
            if store.database.is_none() {
                let problem = Problem::error(key_path, "this key is required");
                problems.add_new(
                    problem.hint("add [databases.NAME] with a `url`, and write that NAME here"),
                );
            }
            // An unknown name is reported with the other errors of `[databases]`.
            database.map_or(StoreSettings::Memory, StoreSettings::Postgres)
        }
    }
}

fn dynamodb_settings(
    store: &Store,
    aws: &Aws,
    directory: &Path,
    problems: &mut Problems,
) -> DynamoSettings {
    let table = store.dynamodb.table.clone().unwrap_or_default();
    if table.is_empty() {
        let path = KeyPath::new(&["store", "dynamodb", "table"]);
        let problem = Problem::error(path, "this key is required");
        problems
            .add_new(problem.hint("specify the table, as in [store.dynamodb] table = \"NAME\""));
    }
    DynamoSettings {
        aws: aws.settings(None, directory, problems),
        table,
        timeout: Timing::default().claim_timeout,
    }
}

fn redis_servers(store: &Store, directory: &Path, problems: &mut Problems) -> RedisServers {
    let redis = &store.redis;
    let path = KeyPath::new(&["store", "redis", "nodes"]);
    if redis.nodes.is_empty() && !problems.has_error_at(&path) {
        let problem = Problem::error(path, "this key is required");
        problems.add_new(
            problem
                .hint("specify the servers, as in [store.redis] nodes = [\"redis://HOST:6379\"]"),
        );
    }
    let resolve_path = |at: &Option<SecretRef>| at.as_ref().map(|at| at.below(directory));
    let authorities = redis.certificate_authorities.as_ref();
    let timing = Timing::default();
    RedisServers {
        password: resolve_path(&redis.password),
        sentinel_password: resolve_path(&redis.sentinel_password),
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
