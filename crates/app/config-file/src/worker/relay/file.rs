//! The structure of `relay.toml`.
//!
//! `docs/reference/configuration.md` is generated from the doc comments in this file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use hookgate_config::document::Shape;
use hookgate_config::schema::Destination;
use hookgate_config::schema::units::{optional_time, time};
use hookgate_config::secret::SecretRef;
use serde::Deserialize;

use crate::worker::file::{Database, Horizon, Retry, is_worker_table};

/// The top level of the file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::worker) struct RelayFile {
    pub outbox: Outbox,
    pub databases: BTreeMap<String, Database>,
    pub destinations: BTreeMap<String, Destination>,
    pub retry: Retry,
    pub horizon: Horizon,
    pub admin: Admin,
    pub aws: Aws,
    pub reload: Reload,
}

impl Shape for RelayFile {
    fn is_table(keys: &[&str]) -> bool {
        matches!(keys, ["admin" | "outbox" | "aws" | "reload"]) || is_worker_table(keys)
    }
}

/// The outbox table that the relay publishes.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::worker) struct Outbox {
    /// The name of the database in `[databases]` that contains the outbox. Required.
    pub database: Option<String>,
    /// The delay before polling again when there are no rows to send, up to 1 minute. Default `"200ms"`.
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

/// The HTTP listener for health checks, metrics, and the `destinations` commands.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::worker) struct Admin {
    /// The address and port. Default `"127.0.0.1:8090"`.
    pub listen: SocketAddr,
    /// The host names that clients use for this listener, without a port. If set, `/destinations` and commands
    /// return 403 unless the `Host` header is one of these names, an IP address or `localhost`. Default: any name is
    /// accepted.
    pub hosts: Vec<String>,
    /// A secret reference to a token of at least 16 characters, which requests must send as
    /// `Authorization: Bearer TOKEN`. Requests without the token get 401, except for `/healthz` and `/readyz`. The
    /// commands read the token from this file. Default:
    /// [a generated token](../operations/one-machine.md#admin-listener), which `/metrics` does not need.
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

/// Settings for requests to AWS.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::worker) struct Aws {
    /// The [forward proxy](../guides/destinations.md#proxies): `"environment"`, an `http://` URL, or `"env:NAME"` or
    /// `"file:PATH"` that holds the URL. Default: none.
    pub proxy: Option<String>,
    /// The interval at which the `"secretsmanager:NAME"` and `"ssm:NAME"` secrets of destinations are fetched again.
    /// With `"0s"`, they are fetched again only at a reload. Default `"1m"`.
    #[serde(deserialize_with = "optional_time")]
    pub secret_refresh: Option<Duration>,
}

/// [Reloading](../operations/one-machine.md#reloading) of the file.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::worker) struct Reload {
    /// The interval at which the file and its secret files are checked for changes. `"0s"` disables polling. SIGHUP
    /// reloads immediately. Default `"2s"`.
    #[serde(deserialize_with = "time")]
    pub watch: Duration,
}

impl Default for Reload {
    fn default() -> Self {
        Self {
            watch: Duration::from_secs(2),
        }
    }
}
