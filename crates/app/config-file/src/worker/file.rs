//! The structure of the worker's sections in `hookgate.toml`.
//!
//! `docs/reference/configuration.md` is generated from the doc comments in this file.

mod history;
mod payloads;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub use history::History;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::units::{optional_time, size, time};
use hookgate_config::schema::{Destination, LimitScope, Route, Unmatched};
use hookgate_config::secret::SecretRef;
use hookgate_config::units::Size;
use hookgate_engine::limits::Limits;
use hookgate_interfaces::processed;
use hookgate_policy::backoff::Backoff;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_template::program::ProgramLoader;
use hookgate_worker::assembly::DEFAULT_PARKING_DIRECTORY;
pub use payloads::Payloads;
use serde::Deserialize;

/// The worker's sections, as they were parsed.
#[derive(Default)]
#[cfg_attr(test, derive(Deserialize), serde(default, deny_unknown_fields))]
pub struct ParsedSections {
    /// `[worker]`
    pub worker: WorkerTable,
    /// `[parking]`
    pub parking: Parking,
    /// `[retry]`
    pub retry: Retry,
    /// `limits.scope`
    pub limit_scope: LimitScope,
    /// `[destinations]`
    pub destinations: BTreeMap<String, Destination>,
    /// `[[routes]]`
    pub routes: Vec<Route>,
    /// All tenants of the file, with their destinations and routes.
    pub tenants: BTreeMap<String, Tenant>,
    /// `[databases]`
    pub databases: BTreeMap<String, Database>,
    /// `[horizon]`
    pub horizon: Horizon,
    /// `[history]`
    pub history: Option<History>,
    /// Set if the file has `[api]`.
    #[cfg_attr(test, serde(skip))]
    pub api: Option<ApiUse>,
    /// The sandbox for transforms, and for the templates of the API's tenants. A relay has none.
    #[cfg_attr(test, serde(skip))]
    pub programs: Option<Arc<dyn ProgramLoader>>,
    /// Whether this is a tenant of the management API, whose templates are untrusted.
    pub is_api_tenant: bool,
    /// The names of the file's shared sources, without their owners.
    pub shared_sources: BTreeSet<String>,
    /// The URLs of the SQS queues to which the gateway sends.
    pub queues: Vec<String>,
    /// The name of the claim store's database.
    pub claims_database: Option<String>,
    /// The name of the database with the queue, or with a relay's outbox.
    pub queue_database: Option<String>,
}

impl ParsedSections {
    /// Returns the global destinations, and then those of the tenants.
    pub(super) fn all_destinations(&self) -> impl Iterator<Item = DeclaredDestination<'_>> {
        let global_destinations = self.destinations.iter().map(|named| (None, named));
        let tenant_destinations = self.tenants.iter().flat_map(|(tenant, tenant_section)| {
            tenant_section
                .destinations
                .iter()
                .map(|named| (Some(tenant.as_str()), named))
        });
        global_destinations
            .chain(tenant_destinations)
            .map(|(tenant, (name, section))| DeclaredDestination {
                name: tenant.map_or_else(|| name.clone(), |tenant| format!("{tenant}/{name}")),
                at: table_of(tenant).then("destinations").then(name),
                tenant,
                section,
            })
    }

    /// Returns whether the worker receives from this queue.
    pub(super) fn consumes_queue(&self, url: &str) -> bool {
        self.queues.iter().any(|queue| queue.trim() == url)
    }

    pub(super) fn destination_names(&self) -> Vec<String> {
        self.all_destinations()
            .map(|declared| declared.name)
            .collect()
    }

    /// Returns whether the file itself has any destination or route.
    pub(super) fn has_routing(&self) -> bool {
        let has_any = |tenant_section: &Tenant| {
            !tenant_section.destinations.is_empty() || !tenant_section.routes.is_empty()
        };
        !self.destinations.is_empty()
            || !self.routes.is_empty()
            || self.tenants.values().any(has_any)
    }

    /// Returns the references to the secrets of all destinations and databases, with paths resolved against `directory`.
    pub(super) fn references(&self, directory: &Path) -> Vec<SecretRef> {
        let destination_references = self
            .all_destinations()
            .flat_map(|declared| declared.section.references());
        let database_references = self
            .databases
            .iter()
            .filter(|(name, _)| !self.has_only_claims(name))
            .flat_map(|(_, database)| database.references());
        destination_references
            .chain(database_references)
            .map(|secret| secret.below(directory))
            .collect()
    }

    /// Returns whether only the claim store uses the database `name`, so that a worker does not need its secrets.
    fn has_only_claims(&self, name: &str) -> bool {
        let is_this_database = |database: &Option<String>| database.as_deref() == Some(name);
        let mut other_uses = self
            .all_destinations()
            .map(|declared| &declared.section.database)
            .chain([&self.parking.database, &self.queue_database])
            .chain(self.history.iter().map(|history| &history.database))
            .chain(self.api.iter().map(|api| &api.database));
        is_this_database(&self.claims_database) && !other_uses.any(is_this_database)
    }
}

/// How the `[api]` section of `hookgate.toml` uses the worker's sections.
pub struct ApiUse {
    /// The name of the control store's database in `[databases]`.
    pub database: Option<String>,
    /// Whether the API's tenants may have destinations and routes.
    pub has_destinations: bool,
}

/// Returns the path of a tenant's table, or the root if there is no tenant.
pub(super) fn table_of(tenant: Option<&str>) -> KeyPath {
    tenant.map_or_else(KeyPath::default, |tenant| {
        KeyPath::new(&["tenants", tenant])
    })
}

/// Returns whether a key is in a tenant's table.
pub(super) fn is_in_tenant(at: &KeyPath) -> bool {
    at.keys().first().is_some_and(|table| table == "tenants")
}

/// A global destination or a tenant's destination.
pub(super) struct DeclaredDestination<'a> {
    /// The name in commands, metrics and stores.
    pub name: String,
    pub at: KeyPath,
    pub tenant: Option<&'a str>,
    pub section: &'a Destination,
}

/// Returns whether the value at this key path must be a table, for the worker's sections.
pub fn is_worker_table(keys: &[&str]) -> bool {
    match keys {
        ["tenants", _, owned @ ..] if owned.first() == Some(&"destinations") => {
            is_worker_table(owned)
        }
        [
            "parking" | "retry" | "destinations" | "databases" | "horizon" | "history" | "payloads"
            | "tenants",
        ]
        | ["destinations" | "databases" | "tenants", _]
        | [
            "destinations",
            _,
            "merge" | "headers" | "secret_headers" | "basic_auth" | "oauth2" | "template"
            | "transform_options" | "refetch" | "kafka",
        ]
        | [
            "destinations",
            _,
            "template" | "refetch",
            "headers" | "secret_headers" | "secret_fields" | "basic_auth" | "oauth2",
        ] => true,
        _ => false,
    }
}

/// The destinations and routes of one tenant.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tenant {
    /// The tenant's destinations, with the keys of `[destinations.NAME]`. They receive only this tenant's events, and
    /// are called `TENANT/NAME` in commands, metrics and stores. A name has at most 63 letters, digits, hyphens and
    /// underscores. Default: none.
    pub destinations: BTreeMap<String, Destination>,
    /// The tenant's routes, with the keys of `[[routes]]` except `tenant`. They match only this tenant's events. A name
    /// in `to` means the tenant's destination of that name, or else the global one. Default: none.
    pub routes: Vec<Route>,
    /// `"skip"` or `"park"`, for this tenant's events. Default: `worker.unmatched`.
    pub unmatched: Option<Unmatched>,
}

/// The worker, which takes events from the queue and delivers them. Changes take effect at the next start, except for `unmatched`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkerTable {
    /// The handling of an event whose source has a route, but whose type has none. `"skip"` records it as `filtered`, and
    /// `"park"` parks its key. Routes for notifications or for another provider's types do not count, nor do global routes
    /// for a tenant that has destinations. An event that was routed to a destination is never skipped. Such an event
    /// waits while the configuration file differs from the applied one. An API tenant's event is skipped only if the worker
    /// has at least the settings with which the event was accepted. Default `"skip"`.
    pub unmatched: Unmatched,
    /// The visibility timeout of received messages, from 3 seconds to 12 hours. While an event is in flight, the worker
    /// renews the timeout each time a third of it has passed. After a crash, the events that were in flight wait
    /// this long. Default `"1m"`.
    #[serde(deserialize_with = "time")]
    pub visibility: Duration,
    /// The maximum number of events held in memory, apart from [a reserve](../guides/failures.md#shares-of-the-worker) for other
    /// tenants. Default 100.
    pub max_in_flight: usize,
    /// The maximum total size of the messages held in memory, which may be exceeded by one message. Each requested
    /// message counts as 1 MiB until it arrives, so values below `"10MiB"` make receive batches smaller. Default
    /// `"64MiB"`.
    #[serde(deserialize_with = "size")]
    pub max_bytes: Size,
    /// The grace period for in-flight events after SIGTERM. Unfinished events are then released to the queue. Default
    /// `"25s"`.
    #[serde(deserialize_with = "time")]
    pub drain: Duration,
    /// With SQS: the URL of the dead-letter queue, whose messages the worker moves to the parking store. Default: they
    /// stay in that queue. The dead letters of the other queues are always parked.
    pub dead_letters: Option<String>,
    /// With `--role worker`: the address of the admin listener, so that both roles can run on one machine. Default:
    /// `admin.listen`.
    pub admin_listen: Option<SocketAddr>,
}

impl Default for WorkerTable {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            unmatched: Unmatched::default(),
            visibility: limits.visibility,
            max_in_flight: limits.max_in_flight,
            max_bytes: Size(limits.max_bytes),
            drain: limits.drain,
            dead_letters: None,
            admin_listen: None,
        }
    }
}

/// The [parking store](../guides/failures.md#parked-keys), which keeps the [backlogs](../guides/failures.md#the-backlog), events that failed
/// permanently, and later events with the same ordering key, until an operator retries or drops them.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Parking {
    /// The directory of a file-based store, which only one worker can use. Default `"parking"` with the embedded
    /// queue. With SQS, a worker needs this key, `table` or `database`.
    pub path: Option<PathBuf>,
    /// The name of a DynamoDB table to use instead of a file. Any number of workers can share it. The table needs the
    /// string keys `pk` and `sk`, and `expires_at` as its TTL attribute. The default AWS credential chain is used.
    /// Default: none.
    pub table: Option<String>,
    /// The AWS region of the table. Default: the region from the environment.
    pub region: Option<String>,
    /// The DynamoDB endpoint URL. Default: the standard AWS endpoint.
    pub endpoint: Option<String>,
    /// The name of a database in `[databases]` to use instead of a file. Any number of workers can share it. Default:
    /// `queue.database` if the queue is in PostgreSQL, and otherwise none.
    pub database: Option<String>,
}

impl Parking {
    /// Returns whether the section says which store to use.
    pub fn is_chosen(&self) -> bool {
        self.path.is_some() || self.table.is_some() || self.database.is_some()
    }

    /// Returns the error for a worker on SQS whose file does not say which store to use.
    pub fn missing_choice() -> Problem {
        Problem::error(
            KeyPath::new(&["parking"]),
            "a worker on SQS needs a parking store, which holds the only copy of the events that wait for a destination",
        )
        .hint("set `parking.table` or `parking.database`; or set `parking.path = \"parking\"` for a single worker whose disk outlives it")
    }

    /// Returns the store's directory, resolved against `base`, or `None` if the store is not a file.
    pub(super) fn directory(&self, base: &Path) -> Option<PathBuf> {
        let is_file = self.table.is_none() && self.database.is_none();
        is_file.then(|| {
            base.join(
                self.path
                    .as_deref()
                    .unwrap_or(Path::new(DEFAULT_PARKING_DIRECTORY)),
            )
        })
    }
}

/// The [retry policy](../guides/failures.md#retries) for attempts that fail with a temporary error.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Retry {
    /// The number of counted attempts after which an event's ordering key is parked. At an HTTP destination, failures
    /// count only while other events succeed there, but if this key is set, timeouts and 5xx responses also count
    /// during an outage. Default 8.
    pub attempts: Option<u32>,
    /// For HTTP destinations: the time after an event's first failed attempt at which its key is parked, until
    /// the destination accepts events again. Time during
    /// which the destination is paused does not count. Default `"3days"`.
    #[serde(deserialize_with = "optional_time")]
    pub max_age: Option<Duration>,
    /// The maximum delay before the second attempt. The maximum doubles with each further attempt, and the actual delay
    /// is chosen at random between zero and the maximum. Default `"500ms"`.
    #[serde(deserialize_with = "time")]
    pub first: Duration,
    /// The upper limit for the delay between attempts. A destination's `Retry-After` header takes precedence, up to 10
    /// minutes. Default `"1m"`.
    #[serde(deserialize_with = "time")]
    pub most: Duration,
}

impl Default for Retry {
    fn default() -> Self {
        let Backoff {
            first,
            most: max_delay,
            ..
        } = Backoff::default();
        Self {
            attempts: None,
            max_age: None,
            first,
            most: max_delay,
        }
    }
}

impl Retry {
    pub(super) fn attempts(&self) -> u32 {
        self.attempts.unwrap_or(Backoff::default().attempts)
    }
}

/// A PostgreSQL database for destinations, stores or the outbox.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Database {
    /// The URL without a password, as `"postgres://USER@HOST:5432/DATABASE"`, or a secret reference to a complete
    /// URL, such as `"env:NAME"`. Required.
    pub url: Option<String>,
    /// A secret reference to the password. Default: the password in the URL, or else `PGPASSWORD`.
    pub password: Option<SecretRef>,
    /// The schema that contains Hookgate's tables. Each queue needs a separate schema. Default `"hookgate"`.
    pub schema: String,
    /// The maximum number of connections of one process, up to 10000. All stores [share
    /// them](../operations/several-machines.md#database-connections). Each destination and a relay may open as many again. Default 7.
    pub max_connections: usize,
    /// The age at which rows of `processed_events`, which prevent an event from being processed twice, are deleted. It
    /// must be longer than the sum of the durations in `[horizon]`. Default `"90days"`.
    #[serde(deserialize_with = "time")]
    pub processed_ttl: Duration,
}

impl Database {
    /// Returns the references to the URL and the password.
    pub(super) fn references(&self) -> impl Iterator<Item = SecretRef> {
        let url = self
            .url
            .as_deref()
            .and_then(|url| SecretRef::parse(url.trim()));
        url.into_iter().chain(self.password.clone())
    }
}

impl Default for Database {
    fn default() -> Self {
        Self {
            url: None,
            password: None,
            schema: DatabaseSettings::SCHEMA.into(),
            max_connections: DatabaseSettings::MAX_CONNECTIONS,
            processed_ttl: DatabaseSettings::PROCESSED_TTL,
        }
    }
}

/// How long a duplicate of an event can wait in each place before it reaches the worker. The sum of these durations is
/// the lower limit for `processed_ttl`. They describe your setup and do not configure the queues or providers.
#[derive(Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Horizon {
    /// The queue's retention period. Default `"14days"`, the maximum that SQS allows.
    #[serde(deserialize_with = "time")]
    pub queue_retention: Duration,
    /// The dead-letter queue's retention period. Default `"14days"`.
    #[serde(deserialize_with = "time")]
    pub dead_letter_retention: Duration,
    /// The longest time that you leave a key parked. Default `"30days"`.
    #[serde(deserialize_with = "time")]
    pub parking_age: Duration,
    /// The longest time for which any of your providers retries a webhook. Default `"23days"`, the retry period of
    /// Amazon SNS.
    #[serde(deserialize_with = "time")]
    pub retry_window: Duration,
}

impl Default for Horizon {
    fn default() -> Self {
        let horizon = processed::Horizon::default();
        Self {
            queue_retention: horizon.queue_retention,
            dead_letter_retention: horizon.dead_letter_retention,
            parking_age: horizon.parking_age,
            retry_window: horizon.retry_window,
        }
    }
}
