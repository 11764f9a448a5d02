//! The shape of `worker.toml`. What the fields' comments say is `docs/reference/worker.md`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use hookgate_config::document::Shape;
use hookgate_config::secret::SecretRef;
use hookgate_config::units::{Size, Time};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};

use crate::backoff::Backoff;
use crate::breaker;
use crate::engine::Limits;
use crate::postgres::{DatabaseSettings, processed};

/// Reads a quantity, after giving `unit` to a text that may go without one.
fn quantity<'de, D: Deserializer<'de>, Q: DeserializeOwned>(
    from: D,
    is_bare: fn(&str) -> bool,
    unit: char,
) -> Result<Q, D::Error> {
    let mut value = toml::Value::deserialize(from)?;
    if let toml::Value::String(text) = &mut value
        && is_bare(text)
    {
        text.push(unit);
    }
    Q::deserialize(value).map_err(|error| D::Error::custom(error.message()))
}

/// Reads a duration. `"0"` needs no unit.
fn time<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    quantity(from, |text| text == "0", 's').map(|Time(time)| time)
}

/// Reads a size. Digits alone are bytes.
fn size<'de, D: Deserializer<'de>>(from: D) -> Result<Size, D::Error> {
    quantity(from, |text| text.parse::<u64>().is_ok(), 'B')
}

/// The whole file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub queue: Queue,
    pub parking: Parking,
    pub admin: Admin,
    pub retry: Retry,
    pub destinations: BTreeMap<String, Destination>,
    pub routes: Vec<Route>,
    pub databases: BTreeMap<String, Database>,
    pub horizon: Horizon,
    pub outbox: Option<Outbox>,
}

impl Shape for File {
    fn is_table(keys: &[&str]) -> bool {
        matches!(
            keys,
            ["queue"
                | "parking"
                | "admin"
                | "retry"
                | "destinations"
                | "databases"
                | "horizon"
                | "outbox"]
                | ["destinations" | "databases", _]
                | ["destinations", _, "merge"]
        )
    }
}

/// The queue that events are taken from.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Queue {
    /// The queue's URL. Needed. It ends with `.fifo`: another queue would lose the order.
    pub url: Option<String>,
    /// The URL of its dead-letter queue, whose messages are brought into the parking. Default: they stay there.
    pub dead_letters: Option<String>,
    /// The region. Default: the one in the URL.
    pub region: Option<String>,
    /// The endpoint. Default: what the URL begins with, where that is not AWS's.
    pub endpoint: Option<String>,
    /// The id of an access key. Default: credentials come from where every program that uses AWS has them.
    pub access_key: Option<String>,
    /// Where the access key's secret is, as `"env:NAME"` or `"file:PATH"`. Needed with `access_key`.
    pub secret: Option<SecretRef>,
    /// How long a message is hidden from others at a time, 3 seconds to 12 hours; extended at a third of it while the
    /// event is at work. Default `"1m"`.
    #[serde(deserialize_with = "time")]
    pub visibility: Duration,
    /// The most events held at once. Default 100.
    pub max_in_flight: usize,
    /// The most bytes of messages held at once; one message may go beyond it. Default `"64MiB"`. A message counts as
    /// 1 MiB until it is here, so below `"10MiB"` pulls get smaller.
    #[serde(deserialize_with = "size")]
    pub max_bytes: Size,
    /// How long what is at work may go on after SIGTERM, before it is given back. Default `"25s"`.
    #[serde(deserialize_with = "time")]
    pub drain: Duration,
}

impl Default for Queue {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            url: None,
            dead_letters: None,
            region: None,
            endpoint: None,
            access_key: None,
            secret: None,
            visibility: limits.visibility,
            max_in_flight: limits.max_in_flight,
            max_bytes: Size(limits.max_bytes),
            drain: limits.drain,
        }
    }
}

/// Where events are kept that have no effect yet and wait for somebody.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Parking {
    /// The directory of the parking database, for one worker alone. Default `"parking"`.
    pub path: Option<PathBuf>,
    /// The name of a table of DynamoDB instead, with the keys `pk` and `sk` (both text) and `expires_at` as its time to
    /// live, for any number of workers. Credentials come from where every program that uses AWS has them. Default: none.
    pub table: Option<String>,
    /// The table's region. Default: the environment's.
    pub region: Option<String>,
    /// The table's endpoint. Default: AWS's own.
    pub endpoint: Option<String>,
    /// The name of one of `[databases]` instead, for any number of workers. Default: none.
    pub database: Option<String>,
}

/// The listener for health, metrics and the commands `parked` and `destinations`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Admin {
    /// The address and port. Default `"127.0.0.1:8090"`. Without `token`, anyone who can connect can run commands, so
    /// do not expose it to the internet.
    pub listen: SocketAddr,
    /// The host names that clients use for this listener, without a port. If set, `/destinations` and commands
    /// return 403 unless the `Host` header is one of these names, an IP address or `localhost`. Default: any name is
    /// accepted.
    pub hosts: Vec<String>,
    /// A secret reference to a token of at least 16 characters, which requests must send as
    /// `Authorization: Bearer TOKEN`. Requests without the token get 401, except for `/healthz` and `/readyz`. The
    /// worker's commands read the token from this file. Default: no token is required.
    pub token: Option<SecretRef>,
}

impl Default for Admin {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 8090)),
            hosts: Vec::new(),
            token: None,
        }
    }
}

/// What happens after an attempt that failed and may succeed later.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Retry {
    /// How often an event is tried at a destination before its key is parked. Default 8.
    pub attempts: u32,
    /// The longest wait before the second attempt; it doubles from attempt to attempt, and each wait is any time up
    /// to it. Default `"500ms"`.
    #[serde(deserialize_with = "time")]
    pub first: Duration,
    /// The longest wait of all. Default `"1m"`. A destination's own `Retry-After` is followed instead, up to 10
    /// minutes.
    #[serde(deserialize_with = "time")]
    pub most: Duration,
}

impl Default for Retry {
    fn default() -> Self {
        let Backoff {
            attempts,
            first,
            most,
        } = Backoff::default();
        Self {
            attempts,
            first,
            most,
        }
    }
}

/// A place where events have their effect.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Destination {
    /// Where events are posted to, by `http` or `https`. Needed, or `database` or `merge`. Redirects are not followed.
    pub url: Option<String>,
    /// The name of one of `[databases]`, in which events have their effect. Needed, or `url`.
    pub database: Option<String>,
    /// For a relay, instead of `url`: the URL of a FIFO queue of SQS. Default: none.
    pub queue: Option<String>,
    /// With `database`: the function that is called with each event, as `NAME` (of `public`) or `SCHEMA.NAME`. Default:
    /// none.
    pub function: Option<String>,
    /// With `database`: whether each event becomes a row of `webhook_events`. Default: `true` unless there is a
    /// `function`.
    pub inbox: Option<bool>,
    /// With `database`: the `sequence` of each key's first event. A key's events then have their effect in the
    /// provider's order, without gaps. Default: as they come.
    pub first_sequence: Option<u32>,
    /// A table that events are merged into: see below. Default: none.
    pub merge: Option<Merge>,
    /// With `url`: where the secrets are that sign requests (Standard Webhooks), each as `"env:NAME"` or `"file:PATH"`; all sign.
    /// Default: none, and requests are not signed.
    pub secrets: Vec<SecretRef>,
    /// How long a transaction or a batch may take, or a request until its status is here; at most 12 hours. Default `"30s"`.
    #[serde(deserialize_with = "time")]
    pub timeout: Duration,
    /// With `url`: how long connecting may take. Default `"5s"`.
    #[serde(deserialize_with = "time")]
    pub connect_timeout: Duration,
    /// Without `merge`: the most attempts at once; for a relay up to 1000. Default 32.
    pub max_concurrent: usize,
    /// The most attempts a second. Default 0: as many as there are.
    pub max_per_second: u32,
    /// With `url`: whether the address may be one of this machine or of a private network. Default `false`.
    pub allow_private: bool,
    /// The failures in a row after which it is left alone. Default 10; without `url` at most `retry.attempts`.
    pub breaker_failures: u32,
    /// How long it is left alone before one event tries it again. Default `"30s"`.
    #[serde(deserialize_with = "time")]
    pub breaker_rest: Duration,
}

impl Default for Destination {
    fn default() -> Self {
        let breaker = breaker::Limits::default();
        Self {
            url: None,
            database: None,
            queue: None,
            function: None,
            inbox: None,
            first_sequence: None,
            merge: None,
            secrets: Vec::new(),
            timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            max_concurrent: 32,
            max_per_second: 0,
            allow_private: false,
            breaker_failures: breaker.failures,
            breaker_rest: breaker.rest,
        }
    }
}

/// A table of [a warehouse](../guides/warehouse.md). It is in the destination's `database`, in `duckdb`, or behind a `stage`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Merge {
    /// The table, as `NAME` or `SCHEMA.NAME`. Default `"events"`.
    pub table: String,
    /// The most events of a batch, up to 100000. Default 1000.
    pub max_events: usize,
    /// The time for which a batch that is not full waits for more, up to 1 minute. Default `"10ms"`.
    #[serde(deserialize_with = "time")]
    pub linger: Duration,
    /// The file of DuckDB. Default: none.
    pub duckdb: Option<PathBuf>,
    /// With `duckdb`: its program. Default `"duckdb"`, found by `PATH`.
    pub program: Option<PathBuf>,
    /// The place of the staged files, as `"s3://BUCKET/DIRECTORY"` or `"gs://BUCKET/DIRECTORY"`. Default: none.
    pub stage: Option<String>,
    /// `"snowflake"` or `"bigquery"`. Needed with `stage`.
    pub warehouse: Option<String>,
    /// The bucket's region. Default: the environment's.
    pub region: Option<String>,
    /// The store's endpoint. Default: Amazon's or Google's own.
    pub endpoint: Option<String>,
    /// The id of an access key for the bucket. Needed for `gs://`. Default: the environment's credentials.
    pub access_key: Option<String>,
    /// Where its secret is, as `"env:NAME"` or `"file:PATH"`. Needed with `access_key`.
    pub secret: Option<SecretRef>,
}

impl Default for Merge {
    fn default() -> Self {
        Self {
            table: "events".into(),
            max_events: 1_000,
            linger: Duration::from_millis(10),
            duckdb: None,
            program: None,
            stage: None,
            warehouse: None,
            region: None,
            endpoint: None,
            access_key: None,
            secret: None,
        }
    }
}

/// Which events go where. An event goes to the destinations of all routes that fit; in a pattern `*` is any text.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Route {
    /// A pattern of the tenant. Default `"*"`.
    pub tenant: Option<String>,
    /// A pattern of the source. Default `"*"`.
    pub source: Option<String>,
    /// A pattern of the type, such as `"github.push"` or `"stripe.*"`. Default `"*"`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The destinations' names. Needed. An empty list: such events are acknowledged and dropped.
    pub to: Option<Vec<String>>,
}

/// A database of PostgreSQL, for destinations, the parking and the outbox.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Database {
    /// `"postgres://USER@HOST:5432/DATABASE"` without a password, or where a whole URL is, as `"env:NAME"` or
    /// `"file:PATH"`. Needed.
    pub url: Option<String>,
    /// Where the password is, as `"env:NAME"` or `"file:PATH"`. Default: the URL's, else `PGPASSWORD`.
    pub password: Option<SecretRef>,
    /// The schema of Hookgate's tables; each queue needs its own. Default `"hookgate"`.
    pub schema: String,
    /// The most connections of each destination, of the parking and of a relay, up to 10000. Default 10.
    pub max_connections: usize,
    /// The age at which rows of `processed_events` are pruned; longer than all of `[horizon]` together. Default
    /// `"90days"`.
    #[serde(deserialize_with = "time")]
    pub processed_ttl: Duration,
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

/// How long a copy of an event may wait in each place. It bounds `processed_ttl`, and changes nothing in those places.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Horizon {
    /// The queue's retention. Default `"14days"`, the longest of SQS.
    #[serde(deserialize_with = "time")]
    pub queue_retention: Duration,
    /// The dead-letter queue's retention. Default `"14days"`.
    #[serde(deserialize_with = "time")]
    pub dead_letter_retention: Duration,
    /// The longest that you leave a key parked. Default `"30days"`.
    #[serde(deserialize_with = "time")]
    pub parking_age: Duration,
    /// The longest that one of your providers retries. Default `"23days"`, which Amazon SNS does.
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

/// The outbox. It makes the file [a relay's](../guides/outbox.md), which has no `[queue]`, `[[routes]]` or `[parking]`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Outbox {
    /// The name of one of `[databases]`. Needed.
    pub database: Option<String>,
    /// The wait after a look that found no row to send, up to 1 minute. Default `"200ms"`.
    #[serde(deserialize_with = "time")]
    pub poll: Duration,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            database: None,
            poll: Duration::from_millis(200),
        }
    }
}
