//! Defines the sections of `hookgate.toml`. The fields' doc comments become `docs/reference/configuration.md`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use hookgate_backend::delivery::Ordering;
use hookgate_config::document::Shape;
use hookgate_config::units;
use hookgate_ingest::sender::ForwardedHeader;
use hookgate_ingest::tenants::{
    ClaimOutage, InFlightPolicy, NoEventId, OverloadPolicy, RepeatPolicy, SameIdPolicy,
};
use hookgate_plugin_host::SignedBody;
use hookgate_plugin_host::crypto::KeyForm;
use hookgate_worker::hosted::tables;
use serde::Deserialize;
use units::{Rate, Size, Time, Ttl};

use super::api::Api;
use super::aws::Aws;
use super::limits::Limits;
use super::queue::Queue;
use super::secret::{SecretRef, SecretRefs};
use super::store::Store;
use super::tls_sections::{Acme, Certificate, ClientCertificate};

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
    pub limits: Limits,
    /// The tenants, by name. A name has at most 63 lower-case letters, digits and hyphens.
    pub tenants: BTreeMap<String, Tenant>,
    /// The global destinations, by name.
    pub destinations: BTreeMap<String, tables::Destination>,
    /// The global routes.
    pub routes: Vec<tables::Route>,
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
    /// Maximum size of the request line and headers. Default `"32KiB"`. Values below 8 KiB are treated as 8 KiB. Larger
    /// requests get 431.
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
    /// Maximum number of open connections. Default 10000. Further connections wait to be accepted.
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
        let default = hookgate_listeners::ConnectionLimits::default().max_body;
        self.max_body.map_or(default, |size| size.0)
    }
}

impl Default for Server {
    fn default() -> Self {
        let limits = hookgate_listeners::ConnectionLimits::default();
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
    /// The IP address and port to listen on. Default `"127.0.0.1:8081"`. Without `token`, requests are not
    /// authenticated, so do not expose this listener publicly.
    pub listen: String,
    /// Additional host names that clients may use, without a port, such as `"hookgate-admin.internal"`. IP addresses
    /// and `localhost` are always allowed. Requests for any other host get 403, as do requests with an `Origin` header,
    /// which browsers send for web pages. Default: none.
    pub hosts: Vec<String>,
    /// A reference (`"env:NAME"` or `"file:PATH"`) to a token of at least 16 characters, which requests must send as
    /// `Authorization: Bearer TOKEN`. For requests without the token, `/healthz` works, `/readyz` reports only whether
    /// the gateway is ready, and every other path returns 401. The commands `events`, `rejects`, `claims` and `health`
    /// send the token when they read this file. Default: none, so no token is required.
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

/// The policy for a delivery that a person manually requested from the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Redelivery {
    Suppress,
    Forward,
}

/// A named group of sources, with its own destinations and routes.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Tenant {
    // Boxed, because each tenant's map has room for at least 11 values.
    /// The tenant's sources, by name. Source names follow the same rules as tenant names. Each source is served at
    /// `/in/TENANT/SOURCE`.
    pub sources: BTreeMap<String, Box<Source>>,
    /// The tenant's own limits.
    pub limits: Limits,
    /// The tenant's destinations, by name.
    pub destinations: BTreeMap<String, tables::Destination>,
    /// The tenant's routes.
    pub routes: Vec<tables::Route>,
    /// Overrides `worker.unmatched`.
    pub unmatched: Option<tables::Unmatched>,
}

/// A source is one tenant's endpoint for one provider.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Source {
    /// The plugin's name, as given in its manifest. Required.
    pub plugin: Option<String>,
    /// The secrets, by the names that the plugin uses for them. Each is a list of references to its active values:
    /// `"env:NAME"`, `"file:PATH"`, `"secretsmanager:NAME"` or `"ssm:NAME"`. Every value in the list is accepted, which
    /// allows a secret to be rotated. One trailing newline is ignored. If a variable ends in one, the value with the
    /// newline is accepted too. Default: none.
    pub secrets: BTreeMap<String, SecretRefs>,
    /// How each secret is decoded into a key, by secret name: `"raw"` (the bytes as they are), `"named"` (a key name, a
    /// colon and the key's bytes), `"hex"`, `"base64"`, `"whsec"` (base64 after the optional prefixes `v1,` and
    /// `whsec_`, in that order; several keys may be separated by vertical bars), `"nfkd"` (the Unicode compatibility
    /// decomposition of the text), `"whpk"` (a base64 public key after the optional prefix `whpk_`), `"pem"` or `"jwk"`
    /// (public keys), `"sha1"` or `"sha256"` (the secret's digest). A decoded public key must be a raw Ed25519 key, an
    /// uncompressed P-256 or P-384 point, or DER. Default: the form that the plugin specifies.
    pub key_forms: BTreeMap<String, KeyForm>,
    /// The source's URL, exactly as it is registered with the provider. Required if the provider signs the URL. A
    /// fragment is ignored, and any additional path and query of a request are appended. Default: none.
    pub public_url: Option<String>,
    /// The plugin's options. Strings are passed unchanged, and other values are passed as JSON. Default: the plugin's
    /// defaults.
    pub options: BTreeMap<String, toml::Value>,
    /// The hosts that the gateway may contact to fetch keys and certificates and to confirm handshakes. Each must also
    /// be listed by the plugin. A `*` matches one label, as in `"sns.*.amazonaws.com"`. A host may be followed by a
    /// path, in which `*` matches any text without `/` or `?`. Without a path, the plugin's paths apply. Default: none,
    /// so deliveries that need such a request are rejected.
    pub key_hosts: Vec<String>,
    /// Whether the response to a handshake may contain a MAC computed with the source's secret, as Zoom and X require.
    /// The gateway signs only challenges of 1 to 256 letters, digits and `+/=_-`, a form that no delivery has. Default
    /// `false`.
    pub sign_challenges: bool,
    /// Which events stay in order in the queue. `"key"` (default): events with the same ordering key. `"source"`: all
    /// events of the source. `"none"`: no order is kept.
    pub ordering: Ordering,
    /// Where the ordering key is: `"json:/data/object/customer"`, `"form:NAME"`, `"header:NAME"`, `"query:NAME"`, or
    /// `"json-each:/LIST/*/FIELD"` for a value that a batch's items share. Pointers also find JSON in a form's field. Separate up
    /// to 8 alternatives with vertical bars. If each is missing, null, blank, ambiguous, an object or a list, the plugin's key
    /// applies. After a change, new events can overtake those that wait under their old keys. A destination with
    /// `first_sequence` needs the key within which the provider counts. Default: [the plugin's key](providers.md).
    pub ordering_key: Option<String>,
    /// Which bytes the provider signs when a body has a `Content-Encoding` (gzip, deflate or br). `"wire"`: the bytes
    /// as sent. `"decoded"`: the decompressed bytes. Default: the plugin's setting, or else `"wire"`. The queue message
    /// always contains the bytes as sent.
    pub signed_body: Option<SignedBody>,
    /// Maximum age of a signature's timestamp, inclusive. Default: the plugin's setting, or else `"300s"`. If the
    /// provider signs the time of the event instead of the time of each attempt, this should be at least as long as the
    /// provider's retry period.
    pub max_age: Option<Time>,
    /// Maximum time by which a signature's timestamp may be ahead of the gateway's clock, inclusive. Default `"300s"`.
    pub max_future: Option<Time>,
    /// How to handle an event without an id. `"hash"`: identify the event by its content. `"reject"`: respond with 400,
    /// which most providers do not retry. Default `"reject"` if the plugin declares that every delivery has an id,
    /// otherwise `"hash"`. An id that is present but unreadable never causes a rejection, and the event is identified
    /// by its content.
    pub no_event_id: Option<NoEventId>,
    /// How to handle a delivery with a known id but different content. `"distinct"`: treat it as a separate event.
    /// `"duplicate"`: treat it as the same event and do not queue it. Default: treat it as a separate event and flag
    /// its message `same-id`. With `"distinct"`, or if the plugin declares that retries have identical bodies, the id
    /// and the content together identify every event, so no flag is needed.
    pub same_id_other_body: Option<SameIdPolicy>,
    /// How to handle a delivery that is identical to an earlier one. `"duplicate"`: treat it as a duplicate.
    /// `"deliver"`: treat every delivery as a separate event, flagged `possible-duplicate`, which suits providers that
    /// only report that something changed. Default: the plugin's setting, or else `"duplicate"`.
    pub repeat: Option<RepeatPolicy>,
    /// How to handle a delivery if another delivery of the same event is still being processed after a short wait.
    /// `"wait"`: ask the provider to retry. `"take_over"`: take over the processing of the event. Default `"take_over"`
    /// if the provider retries at most once or before the first delivery can finish, otherwise `"wait"`.
    pub in_flight: Option<InFlightPolicy>,
    /// How to handle an authentic event while the claim store is unreachable. `"reject"` (default): respond with 503.
    /// `"forward"`: queue the event, flagged `possible-duplicate`. Only the queue's deduplication window then
    /// suppresses duplicates.
    pub claim_outage: ClaimOutage,
    /// How to handle an authentic event that cannot be queued now. `"reject"`: ask the provider to retry. `"spill"`:
    /// [store it](../guides/limits.md#the-spill) in `[payloads]`, accept it, and queue it later. Default `"spill"` if there is a
    /// payload store and the provider never retries, otherwise `"reject"`.
    pub overload: Option<OverloadPolicy>,
    /// Maximum size of a request body, up to `"32MiB"` and half of `server.memory_budget`. Default: `server.max_body`. With
    /// a [payload store](../guides/limits.md#large-events), the default is the provider's documented maximum if that is larger.
    pub max_body: Option<Size>,
    /// How to handle a delivery of an event that was accepted more than `redelivery_after` ago. `"suppress"` (default):
    /// treat it as a duplicate. `"forward"`: treat it as a manually requested redelivery, and queue the event again.
    /// Use `"forward"` only if the provider never retries automatically, or has stopped retrying by then.
    pub redelivery: Option<Redelivery>,
    /// The time after an event's acceptance from which a delivery counts as a redelivery. Default `"10m"`, or the
    /// provider's retry period if that is longer.
    pub redelivery_after: Option<Time>,
    /// How long an event is remembered for deduplication. Default: `store.claim_ttl`. It must be longer than the
    /// provider's retry period.
    pub claim_ttl: Option<Ttl>,
    /// How long an event that is identified by its content is remembered. Separate events with identical content within
    /// this time count as one event, unless `repeat` is `"deliver"`. Default: the provider's retry period, but at least
    /// `queue.window` plus one lease (the time for which a gateway owns an unfinished claim).
    pub content_ttl: Option<Time>,
    /// Whether to accept keys shorter than 16 bytes. Default `false`.
    pub allow_weak_key: bool,
    /// Whether messages keep the provider's signature, for an application that
    /// [verifies it](../guides/destinations.md#keeping-an-existing-handler). Anyone who can read the queue can then
    /// replay a delivery. Tokens are never kept. Default `false`.
    pub keep_signature: bool,
    /// Whether the [history](../guides/history.md) stores the headers and bodies of events, and the responses to them.
    /// With `false`, messages have the flag `metadata-only`. Default `true`.
    pub store_bodies: Option<bool>,
    /// Up to 16 JSON pointers into the body, such as `"/data/object/customer"`, by whose values `hookgate history search
    /// --field` finds later events. A form is read as in a filter. Default: none.
    pub search: Vec<String>,
    /// The IP addresses or CIDR ranges from which deliveries are accepted. Others get 403 before their body is read. Behind a
    /// proxy, this needs `server.trusted_proxies`. Default: all addresses.
    pub allow_from: Option<Vec<String>>,
    /// The certificate that a sender must present.
    pub client_certificate: Option<ClientCertificate>,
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
            | ["tenants", _, "sources" | "limits"]
            | ["tenants", _, "sources", _] => true,
            _ => tables::is_worker_table(keys),
        }
    }
}
