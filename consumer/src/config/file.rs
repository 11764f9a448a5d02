//! The shape of `worker.toml`. What the fields' comments say is `docs/worker.md`.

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
    pub destinations: BTreeMap<String, HttpDestination>,
    pub routes: Vec<Route>,
}

impl Shape for File {
    fn is_table(keys: &[&str]) -> bool {
        matches!(
            keys,
            ["queue" | "parking" | "admin" | "retry" | "destinations"] | ["destinations", _]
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
}

/// The listener for health, metrics and the commands `parked` and `destinations`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Admin {
    /// The address and port. Default `"127.0.0.1:8090"`. It authenticates nobody: keep it from the public.
    pub listen: SocketAddr,
}

impl Default for Admin {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 8090)),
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

/// An HTTP endpoint that has effects.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct HttpDestination {
    /// Where events are posted to, by `http` or `https`. Needed. Redirects are not followed.
    pub url: Option<String>,
    /// Where the secrets are that sign requests (Standard Webhooks), each as `"env:NAME"` or `"file:PATH"`; all sign.
    /// Default: none, and requests are not signed.
    pub secrets: Vec<SecretRef>,
    /// How long a request may take until its status is here, at most 12 hours. Default `"30s"`.
    #[serde(deserialize_with = "time")]
    pub timeout: Duration,
    /// How long connecting may take. Default `"5s"`.
    #[serde(deserialize_with = "time")]
    pub connect_timeout: Duration,
    /// The most requests at once. Default 32.
    pub max_concurrent: usize,
    /// The most requests a second. Default 0: as many as there are.
    pub max_per_second: u32,
    /// Whether the address may be one of this machine or of a private network. Default `false`.
    pub allow_private: bool,
    /// The failures in a row after which it is left alone. Default 10.
    pub breaker_failures: u32,
    /// How long it is left alone before one event tries it again. Default `"30s"`.
    #[serde(deserialize_with = "time")]
    pub breaker_rest: Duration,
}

impl Default for HttpDestination {
    fn default() -> Self {
        let breaker = breaker::Limits::default();
        Self {
            url: None,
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
