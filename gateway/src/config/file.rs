//! The sections of `hookgate.toml`. The documentation of the fields becomes `docs/reference/configuration.md`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use hookgate_config::document::Shape;
use hookgate_config::units;
use hookgate_plugin_host::SignedBody;
use hookgate_plugin_host::crypto::KeyForm;
use serde::Deserialize;
use units::{Rate, Size, Time, Ttl};

use super::aws::Aws;
use super::queue::Queue;
use super::secret::{SecretRef, SecretRefs};
use super::store::Store;
use crate::delivery::Ordering;
use crate::tenants::{ClaimOutage, InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy};

/// The whole file.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// The listener that providers call.
    pub server: Server,
    /// The listener for health checks and metrics.
    pub admin: Admin,
    /// The providers' plugins and what they may cost.
    pub plugins: Plugins,
    /// The claim store, which knows what became of every event.
    pub store: Store,
    /// The queue that accepted events go to.
    pub queue: Queue,
    /// Where AWS is, for `"dynamodb"`, `"sqs"` and secrets. Credentials are never written here: they come from the
    /// environment, a profile, the container or the instance, as for every program that uses AWS.
    pub aws: Aws,
    /// How keys and certificates are fetched from providers, by HTTPS. Only for sources with `key_hosts`.
    pub fetch: Fetch,
    /// The tenants by name: lower-case letters, digits and hyphens, at most 63.
    pub tenants: BTreeMap<String, Tenant>,
}

/// The listener that providers call.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Server {
    /// The address and port. Default `"127.0.0.1:8080"`; port 0 takes a free one.
    pub listen: String,
    /// The certificate for TLS and those between it and the authority, as PEM: a file, or an environment
    /// variable as `"env:NAME"`. Default: no TLS. With it HTTP/2 and HTTP/1.1 are served as the client prefers;
    /// without it too, in clear.
    pub tls_certificate: Option<PathBuf>,
    /// The certificate's private key, as PEM: a file, or `"env:NAME"`.
    pub tls_key: Option<PathBuf>,
    /// The largest body. Default `"1MiB"`. A larger one is answered 413.
    pub max_body: Option<Size>,
    /// The largest head of a request. Default `"32KiB"`; less than 8 KiB counts as that. A larger one is
    /// answered 431.
    pub max_header_bytes: Size,
    /// The most headers of a request. Default 100.
    pub max_headers: usize,
    /// How long a head may take to arrive. Default `"15s"`.
    pub header_timeout: Time,
    /// How long a connection is kept on which nothing is asked. Default `"75s"`, or `header_timeout` where that is
    /// longer. Longer than load balancers keep theirs (60 s mostly; Google's 600 s): they send on a connection that
    /// the gateway has just closed, and answer the provider 502. The longest idle go first where connections run out.
    pub idle_timeout: Option<Time>,
    /// How long a body may take to arrive, counted from its head. Default `"10s"`.
    pub body_timeout: Time,
    /// How fast a body has to arrive once its first 5 seconds are over. Default `"1KiB/s"`; `"0B/s"` for at any
    /// rate. A slower one is answered 408.
    pub min_body_rate: Rate,
    /// The most connections at once; more wait to be accepted. Default 10000.
    pub max_connections: usize,
    /// The most connections of one address at once, an IPv6 network of 64 bits being one; more are closed.
    /// Default 0, for no such limit: behind load balancers and proxies all connections are theirs.
    pub max_connections_per_address: usize,
    /// The most requests in flight at once, from their head to their answer; a source may have a quarter of
    /// them. Default 20000. More are answered 503.
    pub max_requests: usize,
    /// What all deliveries may hold at once, taken as their bytes arrive. Default `"256MiB"`. A source may hold a
    /// quarter, a connection an eighth, and each at least one body of `max_body`. Beyond it deliveries are
    /// answered 503.
    pub memory_budget: Size,
    /// How long to serve on after SIGTERM, with `/readyz` failing, before connections are closed. Default
    /// `"10s"`. Longer than load balancers take to notice.
    pub drain_delay: Time,
}

impl Server {
    /// Returns the largest body, in bytes.
    pub(super) fn max_body(&self) -> usize {
        let default = crate::http::ConnectionLimits::default().max_body;
        self.max_body.map_or(default, |size| size.0)
    }
}

impl Default for Server {
    fn default() -> Self {
        let limits = crate::http::ConnectionLimits::default();
        Self {
            listen: "127.0.0.1:8080".into(),
            tls_certificate: None,
            tls_key: None,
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
    /// The address and port. Default `"127.0.0.1:8081"`. Without `token` it authenticates nobody: keep it from the
    /// public.
    pub listen: String,
    /// The names that it is reached by, without port, such as `"hookgate-admin.internal"`. Requests to others than
    /// these, IP addresses and `localhost` are answered 403, and so are those with an `Origin`, as web pages send
    /// them. Default: none.
    pub hosts: Vec<String>,
    /// Where a token is, as `"env:NAME"` or `"file:PATH"`, that requests must have as `Authorization: Bearer TOKEN`:
    /// at least 16 characters. Without it `/healthz` answers, `/readyz` says no more than yes or no, and all else
    /// is answered 401. The commands `events`, `claims` and `health` send it where they read this file. Default:
    /// none, and nobody needs one.
    pub token: Option<SecretRef>,
}

impl Default for Admin {
    fn default() -> Self {
        Self {
            listen: "127.0.0.1:8081".into(),
            hosts: Vec::new(),
            token: None,
        }
    }
}

/// The providers' plugins and what they may cost.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Plugins {
    /// Where your own plugins (`*.wasm`) and presets (`*.json`) are. Each goes before the shipped provider of its name.
    /// Default: `"plugins"`, if that is there. Like every path here, it starts at this file's directory unless it is
    /// absolute.
    pub directory: Option<PathBuf>,
    /// Where compiled plugins are kept for the next start. Default: nowhere. Whoever can write there can run
    /// code in the gateway.
    pub cache: Option<PathBuf>,
    /// Computation of one delivery, in units of fuel: about one a WebAssembly instruction, and one a byte that
    /// the host hashes, scans or copies. Default 20000000, some 20 ms at most; 160 more for each byte of the body.
    pub fuel: u64,
    /// Linear memory of one delivery, beside six times its body. Default `"16MiB"`.
    pub memory: Size,
    /// The backstop for one delivery's computation by the wall clock. Default `"1s"`, and half a second more for
    /// each MiB of the body. Generous, for busy machines: `fuel` is the limit that honest plugins are held to.
    pub wall_clock: Time,
    /// How many deliveries may be in plugins at once. Default 64. Address space for all of them is reserved at
    /// start.
    pub concurrent_calls: u32,
    /// What a plugin may hand to the host in one call, beside six times the body. Default `"1MiB"`.
    pub output: Size,
    /// Whether plugins are taken that bring a language's runtime, such as those written in JavaScript or Python.
    /// They may have larger tables, and may import WASI, which gives them nothing: no files, network,
    /// environment or clock. Default `false`. They cost more than ten times as much, which
    /// `hookgate plugin bench --runtimes` shows, and compiling one takes seconds: set `cache`.
    pub runtimes: bool,
    /// The SHA-256 that a plugin's file, or a preset's, must have, by the plugin's name, in hexadecimal as
    /// `sha256sum` and `hookgate plugin inspect` print it. Anything else of that name is refused, a shipped provider too.
    pub pinned: BTreeMap<String, String>,
    /// How often the directory, this file (in S3 too) and the files of secrets are looked at for changes, which then take
    /// effect: all of them or, where there is any mistake, none. Default `"2s"`; `"0s"` never looks. SIGHUP has
    /// them looked at at once.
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

/// How keys and certificates are fetched from providers, by HTTPS. Only for sources with `key_hosts`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Fetch {
    /// The certificate authorities that are trusted, as PEM. Default: the system's.
    pub certificate_authorities: Option<PathBuf>,
    /// Where hosts are, as `"ADDRESS:PORT"` by name, in the place of what DNS says: private endpoints. Other
    /// hosts are never connected to at private addresses.
    pub addresses: BTreeMap<String, String>,
}

/// What to do about a delivery that the provider was asked for by hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Redelivery {
    Suppress,
    Forward,
}

/// A tenant.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Tenant {
    /// The tenant's sources by name, written as the tenant's; each is served at `/in/TENANT/SOURCE`.
    pub sources: BTreeMap<String, Source>,
}

/// One endpoint of one tenant for one provider.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Source {
    /// The plugin's name, as in its manifest. Required.
    pub plugin: Option<String>,
    /// The secrets by the plugin's names for them: for each a list of where its active values are, as
    /// `"env:NAME"`, `"file:PATH"`, `"secretsmanager:NAME"` or `"ssm:NAME"`. All of them verify, which is how a
    /// secret is rotated. One newline at a file's end is dropped.
    pub secrets: BTreeMap<String, SecretRefs>,
    /// How the values of a secret become keys, by the secret's name: `"raw"` (its bytes), `"named"` (its bytes
    /// after the first colon, before which is the key's name), `"hex"`, `"base64"`,
    /// `"whsec"` (base64 after an optional `whsec_`, itself after an optional `v1,`; several with `|` between them),
    /// `"nfkd"` (the bytes of its compatibility decomposition), `"whpk"` (a public key in base64 after an optional
    /// `whpk_`), `"pem"` or `"jwk"` (public keys), `"sha1"` or `"sha256"` (its digest). What a public key decodes
    /// to is the raw key of Ed25519 or of an uncompressed P-256 or P-384 point, or DER. Default: as the plugin
    /// says.
    pub key_forms: BTreeMap<String, KeyForm>,
    /// The URL that the provider is told to call, exactly as it is told. Required where the provider signs it. A fragment
    /// is left out, and what a request has beyond it in path and query is added.
    pub public_url: Option<String>,
    /// The plugin's options: text as it is, anything else as JSON.
    pub options: BTreeMap<String, toml::Value>,
    /// The hosts, of those that the plugin names, that keys and certificates are fetched from and handshakes
    /// confirmed at; a `*` is one label, as in `"sns.*.amazonaws.com"`. A path may follow, in which a `*` is any
    /// text without `/` and `?`; without it, the paths that the plugin names. Default: none, and what needs them
    /// is refused.
    pub key_hosts: Vec<String>,
    /// Whether the answer to a handshake may hold a MAC under the source's secret, as Zoom's and X's must. Only
    /// of 1 to 256 letters, digits and `+/=_-`, which no delivery consists of. Default `false`.
    pub sign_challenges: bool,
    /// What stays in order in the queue: `"key"` (default): events with the same ordering key; `"source"`: all
    /// of the source; `"none"`.
    pub ordering: Ordering,
    /// Of a body with a `Content-Encoding` (gzip, deflate or br): whether its bytes as sent are signed, `"wire"`, or
    /// what they stand for, `"decoded"`. Default: as the plugin says, else `"wire"`. The message holds what was sent.
    pub signed_body: Option<SignedBody>,
    /// How old a signature may be, inclusive. Default: as the plugin says, else `"300s"`. Where the provider signs
    /// the event's time and not the attempt's, no shorter than it goes on retrying.
    pub max_age: Option<Time>,
    /// How far ahead of the gateway's clock a signature may be, inclusive. Default `"300s"`.
    pub max_future: Option<Time>,
    /// What to do with an event that has no id: `"hash"`: it is known by its content; `"reject"`: answer 400, which most
    /// providers take as final. Default `"reject"` where the plugin says that every delivery has an id, else `"hash"`. An
    /// id that is there and cannot be read refuses nothing: the content stands for it.
    pub no_event_id: Option<NoEventId>,
    /// What another content under a known id is: `"distinct"`: another event; `"duplicate"`: the same one, which is not
    /// sent. Default: another event, whose message is flagged `same-id`; with `"distinct"`, and where the plugin says
    /// that retries carry the same bytes, no flag is needed: id and content are the key of each event.
    pub same_id_other_body: Option<SameIdPolicy>,
    /// What a delivery is that equals an earlier one: `"duplicate"`: a copy of it; `"deliver"`: another event, whatever
    /// came before, flagged `possible-duplicate`. For providers that only say that something changed. Default: as the
    /// plugin says, else `"duplicate"`.
    pub repeat: Option<RepeatPolicy>,
    /// What a delivery does about one of the same event that is still at work: `"wait"`, then tell the provider
    /// to come again, or `"take_over"`. Default `"take_over"` where the provider retries at most once or too
    /// soon, else `"wait"`.
    pub in_flight: Option<InFlightPolicy>,
    /// What to do with an authentic event while the claim store is out of reach: `"reject"` (default): answer
    /// 503; `"forward"`: send it, flagged `possible-duplicate`: only the queue's window keeps copies apart then.
    pub claim_outage: ClaimOutage,
    /// What a delivery is of an event that was accepted longer ago than `redelivery_after`: `"suppress"`
    /// (default): a duplicate; `"forward"`: a redelivery that somebody asked the provider for, and one more
    /// message of the event. Only for providers that never retry by themselves, or no longer by then.
    pub redelivery: Option<Redelivery>,
    /// From when on after its event was accepted a delivery is a redelivery. Default `"10m"`, or as long as the provider
    /// goes on retrying.
    pub redelivery_after: Option<Time>,
    /// How long an event is remembered. Default: `store.claim_ttl`. Longer than the provider goes on retrying.
    pub claim_ttl: Option<Ttl>,
    /// How long an event that is known by its content is remembered: equal genuine events within it count as one, unless
    /// `repeat` is `"deliver"`. Default: as long as the provider goes on retrying, and never less than `queue.window`
    /// and a lease.
    pub content_ttl: Option<Time>,
    /// Whether keys of fewer than 16 bytes are taken. Default `false`.
    pub allow_weak_key: bool,
}

impl Shape for Config {
    const WRITTEN_BY: Option<&str> = Some("hookgate init");

    fn is_table(keys: &[&str]) -> bool {
        matches!(
            keys,
            [_] | ["tenants", _] | ["tenants", _, "sources"] | ["tenants", _, "sources", _]
        )
    }
}
