//! Defines the sections of `hookgate.toml`. The fields' doc comments become `docs/reference/configuration.md`.

use std::collections::BTreeMap;
use std::mem::take;
use std::path::PathBuf;

use hookgate_config::document::Shape;
use hookgate_config::schema::{LimitsTable, Source, WrittenAccount};
use hookgate_config::units;
use hookgate_ingest::sender::ForwardedHeader;
use serde::Deserialize;
use units::{Rate, Size, Time};

use super::api::Api;
use super::aws::Aws;
use super::queue::Queue;
use super::secret::SecretRef;
use super::store::Store;
use super::tls_sections::{Acme, Certificate};
use crate::worker::file as tables;

/// The root of the configuration file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// The listener that receives deliveries from providers.
    pub server: Server,
    /// The listener for health checks and metrics.
    pub admin: Admin,
    /// The management API.
    pub api: Option<Api>,
    /// The location of plugins, and their resource limits.
    pub plugins: Plugins,
    /// The claim store, which keeps a record (a claim) of each event in order to detect duplicates.
    pub store: Store,
    /// The queue to which accepted events are written.
    pub queue: Queue,
    /// AWS settings for the `"dynamodb"` store, the `"sqs"` queue and secrets.
    pub aws: Aws,
    /// Settings for fetching keys and certificates from providers over HTTPS.
    pub fetch: Fetch,
    /// The default limits of each tenant.
    pub limits: LimitsTable,
    /// The tenants, by name. A name has at most 63 lower-case letters, digits and hyphens.
    pub tenants: BTreeMap<String, Tenant>,
    /// The global destinations, by name.
    pub destinations: BTreeMap<String, hookgate_config::schema::Destination>,
    /// The global routes.
    pub routes: Vec<hookgate_config::schema::Route>,
    /// The worker's limits.
    pub worker: tables::WorkerTable,
    /// The worker's retry policy.
    pub retry: tables::Retry,
    /// The worker's parking store.
    pub parking: tables::Parking,
    /// The PostgreSQL databases of destinations, the parking store, the history and the control store, by name.
    pub databases: BTreeMap<String, tables::Database>,
    /// How long a duplicate can wait before it reaches the worker.
    pub horizon: tables::Horizon,
    /// The history of deliveries, events and attempts.
    pub history: Option<tables::History>,
    /// The store for large and spilled events.
    pub payloads: Option<tables::Payloads>,
}

/// The listener that receives deliveries from providers.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Server {
    /// The IP address and port to listen on. Default `"127.0.0.1:8080"`. Port 0 selects a free port.
    pub listen: String,
    /// The TLS certificate and its intermediate certificates in PEM format, as a file path or a secret reference. It is
    /// [reloaded](../guides/network.md) when it changes. Default: no TLS. Clients can use HTTP/2 or HTTP/1.1, with or without TLS.
    pub tls_certificate: Option<String>,
    /// The certificate's private key in PEM format, as a file path or a secret reference. Required with `tls_certificate`.
    pub tls_key: Option<String>,
    /// Further certificates, by name.
    pub certificates: BTreeMap<String, Certificate>,
    /// Automatic certificates.
    pub acme: Option<Acme>,
    /// The IP addresses or CIDR ranges of the [proxies](../guides/network.md#proxies) that may name the sender. Default: none.
    pub trusted_proxies: Vec<String>,
    /// The header to which those proxies append: `"x-forwarded-for"` or `"forwarded"`. Default: either. If both are then present
    /// and disagree, the sender is unknown.
    pub forwarded_header: Option<ForwardedHeader>,
    /// Whether those proxies must start each connection with a PROXY header of version 1 or 2. Default `false`.
    pub proxy_protocol: bool,
    /// Maximum size of a request body, unless its source has its own `max_body`. Default `"1MiB"`. Larger requests get 413.
    pub max_body: Option<Size>,
    /// Maximum size of the request line and headers. Default `"32KiB"`. Larger requests get 431.
    pub max_header_bytes: Size,
    /// Maximum number of headers in a request. Default 100.
    pub max_headers: usize,
    /// Timeout for receiving the request line and headers. Default `"15s"`.
    pub header_timeout: Time,
    /// How long an idle connection stays open. Default `"75s"`, or `header_timeout` if that is longer. It must exceed
    /// the load balancer's idle timeout (usually 60 s, and 600 s at Google). Otherwise the load balancer may reuse a
    /// connection that the gateway has just closed, and respond to the provider with 502. At the connection limit, the
    /// connections that have been idle longest are closed first.
    pub idle_timeout: Option<Time>,
    /// Timeout for receiving the body, measured from the arrival of the headers. Default `"10s"`.
    pub body_timeout: Time,
    /// Minimum rate at which a body must arrive after its first 5 seconds. Default `"1KiB/s"`. `"0B/s"` disables the
    /// limit. Slower requests get 408.
    pub min_body_rate: Rate,
    /// Maximum number of open connections. Default 10000. Further connections wait to be accepted, up to the kernel's `net.core.somaxconn`.
    pub max_connections: usize,
    /// Maximum number of open connections from one IP address. An IPv6 /64 network counts as one address. Further
    /// connections are closed. Trusted proxies are exempt, but the address in a PROXY header counts. Default 0 (no limit).
    pub max_connections_per_address: usize,
    /// Maximum number of requests in flight, counted from the headers to the response. One source may use a quarter of
    /// this limit. Default 20000. Further requests get 503.
    pub max_requests: usize,
    /// Maximum total memory for deliveries in flight, counted as their bytes arrive. Default `"256MiB"`. One source may
    /// use a quarter and one connection an eighth, but always enough for one body of `max_body`. Deliveries that exceed
    /// the budget get 503, but [large bodies](../guides/limits.md#large-events) wait for room.
    pub memory_budget: Size,
    /// How long the gateway keeps serving after SIGTERM before it closes connections. `/readyz` fails during this time.
    /// Default `"10s"`. It should exceed the time that the load balancer needs to notice the failure.
    pub drain_delay: Time,
}

impl Server {
    /// Returns the maximum body size in bytes.
    pub(super) fn max_body(&self) -> usize {
        let default = hookgate_net::limits::ConnectionLimits::default().max_body;
        self.max_body.map_or(default, |size| size.0)
    }
}

impl Default for Server {
    fn default() -> Self {
        let limits = hookgate_net::limits::ConnectionLimits::default();
        Self {
            listen: "127.0.0.1:8080".into(),
            tls_certificate: None,
            tls_key: None,
            certificates: BTreeMap::new(),
            acme: None,
            trusted_proxies: Vec::new(),
            forwarded_header: None,
            proxy_protocol: false,
            max_body: None,
            max_header_bytes: Size(limits.max_header_bytes),
            max_headers: limits.max_headers,
            header_timeout: Time(limits.header_timeout),
            idle_timeout: None,
            body_timeout: Time(limits.body_timeout),
            min_body_rate: Rate(limits.min_body_rate),
            max_connections: limits.max_connections,
            max_connections_per_address: limits.max_connections_per_address,
            max_requests: limits.max_requests,
            memory_budget: Size(limits.memory_budget),
            drain_delay: Time::seconds(10),
        }
    }
}

/// The listener for health checks and metrics.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Admin {
    /// The IP address and port to listen on. Default `"127.0.0.1:8081"`.
    pub listen: String,
    /// Additional host names that clients may use, without a port, such as `"hookgate-admin.internal"`. IP addresses
    /// and `localhost` are always allowed. Requests for any other host get 403, as do requests with an `Origin` header,
    /// which browsers send for web pages. Default: none.
    pub hosts: Vec<String>,
    /// A reference (`"env:NAME"` or `"file:PATH"`) to a token of at least 16 characters, which requests must send as
    /// `Authorization: Bearer TOKEN`. For requests without the token, `/healthz` works, `/readyz` reports only whether
    /// the gateway is ready, and every other path returns 401. Commands send the token when they read this file.
    /// Default: [a generated token](../operations/one-machine.md#admin-listener), which `/metrics` does not need.
    pub token: Option<SecretRef>,
    /// Whether `/metrics` has series for sources and destinations that have had no activity since the process started.
    /// With `false`, [scrapes stay small](../operations/monitoring.md#idle-sources-and-destinations) however many
    /// sources there are. Default `true`.
    pub idle_metrics: bool,
}

impl Default for Admin {
    fn default() -> Self {
        Self {
            listen: "127.0.0.1:8081".into(),
            hosts: Vec::new(),
            token: None,
            idle_metrics: true,
        }
    }
}

/// The location of plugins, and their resource limits.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Plugins {
    /// The directory of your own plugins (`*.wasm`) and presets (`*.json`). Each overrides the built-in provider of the
    /// same name. Default `"plugins"`, if that directory exists. Like every relative path in the configuration, it is
    /// resolved against the configuration file's directory.
    pub directory: Option<PathBuf>,
    /// The directory in which compiled plugins are cached for the next start. Default: no cache. Anyone who can write
    /// to this directory can run code in the gateway.
    pub cache: Option<PathBuf>,
    /// Computation limit for one delivery, in units of fuel. A WebAssembly instruction costs about one unit, as does
    /// each byte that the host hashes, scans or copies. Default 20000000, which is at most about 20 ms. Each byte of
    /// the body adds 160 units to the limit.
    pub fuel: u64,
    /// WebAssembly linear memory limit for one delivery. Six times the body's size is added to it. Default `"16MiB"`.
    pub memory: Size,
    /// Wall-clock time limit for one delivery. Half a second is added for each MiB of the body. Default `"1s"`. This is
    /// a fallback that is generous enough for busy machines. `fuel` is the limit that normally applies.
    pub wall_clock: Time,
    /// Maximum number of deliveries that plugins process concurrently. Default 64. Address space for all of them is
    /// reserved at startup.
    pub concurrent_calls: u32,
    /// Maximum amount of data that a plugin may pass to the host in one call. Six times the body's size is added to it.
    /// Default `"1MiB"`.
    pub output: Size,
    /// Whether to allow plugins that bundle a language runtime, such as plugins written in JavaScript or Python. They
    /// may have larger tables and may import WASI, which gives them no access to files, the network, the environment or
    /// a clock. Default `false`. Such plugins are more than ten times as expensive to run, which you can measure with
    /// `hookgate plugin bench --runtimes`. Compiling one takes seconds, so also set `cache`.
    pub runtimes: bool,
    /// The required SHA-256 digest of each plugin or preset file, by plugin name. Digests are hexadecimal, as printed
    /// by `sha256sum` and `hookgate plugin inspect`. A plugin of that name with a different digest is rejected, even if
    /// it is built in. Default: none.
    pub pinned: BTreeMap<String, String>,
    /// Interval at which the plugin directory, the configuration (also in S3) and secret files are checked for changes.
    /// All changes take effect together, or none does if there is any error. Default `"2s"`. `"0s"` disables polling.
    /// SIGHUP triggers a check immediately.
    pub watch: Time,
}

impl Default for Plugins {
    fn default() -> Self {
        let limits = hookgate_plugin_host::SandboxLimits::default();
        Self {
            directory: None,
            cache: None,
            fuel: limits.fuel,
            memory: Size(limits.memory),
            wall_clock: Time(limits.wall_clock),
            concurrent_calls: limits.concurrent_calls,
            output: Size(limits.output),
            runtimes: limits.runtimes,
            pinned: BTreeMap::new(),
            watch: Time::seconds(2),
        }
    }
}

/// Settings for fetching keys and certificates from providers over HTTPS. They apply only to sources with `key_hosts`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Fetch {
    /// A PEM file with the certificate authorities to trust. Default: the system's certificate authorities.
    pub certificate_authorities: Option<PathBuf>,
    /// Addresses to use instead of DNS, as `"ADDRESS:PORT"` by host name, for private endpoints. The gateway never
    /// connects to a private address for any other host. Default: none.
    pub addresses: BTreeMap<String, String>,
    /// The forward proxy for all hosts that are not in `addresses`, written like `aws.proxy`. Default: none.
    pub proxy: Option<String>,
}

/// A named group of sources, with its own destinations and routes.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Tenant {
    /// The name that the console and the portal show, such as `"Acme Corp"`, of at most 100 characters. Default: the
    /// tenant's name.
    pub display_name: Option<String>,
    // Boxed, because each tenant's map has room for at least 11 values.
    /// The tenant's sources, by name. Source names follow the same rules as tenant names. Each source is served at
    /// `/in/TENANT/SOURCE`.
    pub sources: BTreeMap<String, Box<Source>>,
    /// The [accounts](../guides/accounts.md) whose events belong to this tenant, by their shared source, as in
    /// `"platform/github" = ["4711"]`. The tenant's routes and history know that source as `platform_github`. Default: none.
    pub accounts: BTreeMap<String, Vec<WrittenAccount>>,
    /// The tenant's own limits.
    pub limits: LimitsTable,
    /// The tenant's destinations, by name.
    pub destinations: BTreeMap<String, hookgate_config::schema::Destination>,
    /// The tenant's routes.
    pub routes: Vec<hookgate_config::schema::Route>,
    /// Overrides `worker.unmatched`.
    pub unmatched: Option<hookgate_config::schema::Unmatched>,
}

impl Tenant {
    /// Moves out the keys that the worker reads.
    pub(super) fn take_delivery(&mut self) -> tables::Tenant {
        tables::Tenant {
            destinations: take(&mut self.destinations),
            routes: take(&mut self.routes),
            unmatched: self.unmatched,
        }
    }
}

impl Shape for Config {
    const WRITTEN_BY: Option<&str> = Some("hookgate init");

    fn is_table(keys: &[&str]) -> bool {
        match keys {
            ["routes"] => false,
            [_]
            | ["api", "sso"]
            | ["server", "acme" | "certificates"]
            | ["server", "certificates", _]
            | ["tenants", _, "sources", _, "client_certificate"]
            | ["tenants", _, "sources" | "limits" | "accounts"]
            | ["tenants", _, "sources", _] => true,
            _ => tables::is_worker_table(keys),
        }
    }
}
