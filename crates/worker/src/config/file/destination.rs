//! The structure of a `[destinations.NAME]` section.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_config::secret::SecretRef;
use hookgate_delivery::breaker;
use hookgate_net::forward::RequestMode;
use serde::Deserialize;

use super::rate::RequestRate;
use super::{
    BasicAuth, KafkaTable, OAuth2, RefetchTable, TemplateTable, TransformOptions, optional_time,
    pem_reference, time,
};

/// A destination to which events are delivered.
#[derive(Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Destination {
    /// The `http` or `https` URL to which events are posted, or a secret reference to it. Redirects are not followed.
    /// Required unless `database`, `merge`, `queue` or `kafka` is set.
    pub url: Option<String>,
    /// The name of a database in `[databases]` to which events are delivered, instead of `url`. Default: none.
    pub database: Option<String>,
    /// The URL of an [SQS FIFO queue](../guides/brokers.md) to send to, instead of `url`. Default: none.
    pub queue: Option<String>,
    /// The Kafka topic to write to, instead of `url`, described below. Default: none.
    pub(in crate::config) kafka: Option<Box<KafkaTable>>,
    /// With `database`: the SQL function to call for each event, as `NAME` (in the `public` schema) or `SCHEMA.NAME`.
    /// Default: none.
    pub function: Option<String>,
    /// With `database`: whether each event is inserted into the inbox table `webhook_events`. Default: `true` unless
    /// `function` is set.
    pub inbox: Option<bool>,
    /// With `database`: the provider's `sequence` number of the first event of each ordering key. If set, a key's
    /// events are processed in the provider's order, without gaps. Default: events are processed in queue order.
    pub first_sequence: Option<u32>,
    /// The warehouse table into which events are merged, described below. Default: none.
    pub(in crate::config) merge: Option<Merge>,
    /// The request that replaces each event's body with the provider's current resource, described below. Default: none.
    pub(in crate::config) refetch: Option<Box<RefetchTable>>,
    /// In `hookgate.toml`: a [transform](../guides/filters.md#transforms), as `"redact"`, `"split"` or the path of a `.wasm` file.
    /// Default: none.
    pub transform: Option<String>,
    /// The transform's options. Default: none.
    pub(in crate::config) transform_options: TransformOptions,
    /// The templates for the body, path and headers, described below. Default: none.
    pub(in crate::config) template: Option<Box<TemplateTable>>,
    /// How long attempts must fail before the [notification](../guides/failures.md#notifications) `hookgate.destination.failing`.
    /// Default `"1m"`.
    #[serde(deserialize_with = "optional_time")]
    pub notify_after: Option<Duration>,
    /// With `url`: a list of secret references for signing requests (Standard Webhooks). Each request is signed with
    /// all of the secrets. Default: requests are not signed.
    pub secrets: Vec<SecretRef>,
    /// With `url`: `"post"` sends a POST to the URL. `"original"` uses the provider's method, and appends its path and
    /// query to the URL. Default `"post"`.
    pub request: Option<RequestMode>,
    /// With `url`: whether a body of type `application/cloudevents+json` is sent as `application/json`, so that
    /// CloudEvents SDKs read Hookgate's `ce-` headers. Default `false`.
    pub wrap_cloudevents: bool,
    /// With `url`: fixed request headers, by name. Default: none.
    pub headers: BTreeMap<String, String>,
    /// With `url`: request headers whose values are secret references, by name. Default: none.
    pub secret_headers: BTreeMap<String, SecretRef>,
    /// With `url`: HTTP basic authentication, described below. Default: none.
    pub(in crate::config) basic_auth: Option<BasicAuth>,
    /// With `url`: OAuth2 client credentials, described below. Default: none.
    pub(in crate::config) oauth2: Option<OAuth2>,
    /// With `url`: the certificate authorities or self-signed certificates to trust instead of the system's, as the
    /// path of a PEM file or a secret reference. Default: the system's certificate authorities.
    pub certificate_authorities: Option<String>,
    /// With `url`: the client certificate and its chain, as the path of a PEM file or a secret reference. Default: none.
    pub client_certificate: Option<String>,
    /// The private key of `client_certificate`, as the path of a PEM file or a secret reference. Default: the key is
    /// read from `client_certificate`.
    pub client_key: Option<String>,
    /// With `url`: the [forward proxy](../guides/destinations.md#proxies), as `"environment"`, an `http://` URL, or a
    /// secret reference to the URL. Default: none.
    pub proxy: Option<String>,
    /// With `url`: statuses that are retried instead of parking the key, such as `[409]` or `["4xx"]`. Default: none.
    pub(in crate::config) retry_statuses: Vec<StatusEntry>,
    /// With `url`: statuses that park the key immediately, such as `[404]` or `["3xx"]`. In both lists, a status takes
    /// precedence over a class. Default: none.
    pub(in crate::config) park_statuses: Vec<StatusEntry>,
    /// The timeout for a database transaction, a warehouse batch or a write to a broker, or for an HTTP request until the
    /// response headers arrive. At most 12 hours. Default `"30s"`.
    #[serde(deserialize_with = "time")]
    pub timeout: Duration,
    /// With `url` or `kafka`: the timeout for establishing a connection. Default `"5s"`.
    #[serde(deserialize_with = "time")]
    pub connect_timeout: Duration,
    /// Without `merge`: the maximum number of concurrent attempts. A relay allows at most 1000. Default 32.
    pub max_concurrent: usize,
    /// The maximum number of attempts per second and worker, or a rate such as `"30/m"`. Attempts are evenly spaced, and 0 means
    /// no limit. Default: 1 with the Slack preset, 2 with the PagerDuty preset, and otherwise 0.
    pub max_per_second: Option<RequestRate>,
    /// With `url`: whether loopback and private network addresses are allowed. Default `false`.
    pub allow_private: bool,
    /// The number of consecutive failures that opens the circuit breaker, which suspends deliveries. For destinations
    /// without `url`, the value is capped at `retry.attempts`. Default 10.
    pub breaker_failures: u32,
    /// How long the circuit breaker stays open before one event is sent to probe the destination. Default
    /// `"30s"`; with `url`, an interval that grows from 1 to 30 seconds.
    #[serde(deserialize_with = "optional_time")]
    pub breaker_rest: Option<Duration>,
}

impl Destination {
    /// Returns the path of the transform, unless it is built in.
    pub(in crate::config) fn transform_file(&self) -> Option<&Path> {
        self.transform
            .as_deref()
            .filter(|name| name.contains(['.', '/']))
            .map(|path| Path::new(path.trim()))
    }

    /// Returns the references to all secrets, and to the other files whose changes cause a reload.
    pub(in crate::config) fn references(&self) -> Vec<SecretRef> {
        let secrets = self.secrets.iter().chain(self.secret_headers.values());
        let secrets = secrets
            .chain(self.basic_auth.iter().flat_map(|basic| &basic.password))
            .chain(self.oauth2.iter().flat_map(|oauth2| &oauth2.client_secret))
            .chain(self.merge.iter().flat_map(|merge| &merge.secret));
        let pem = [
            &self.certificate_authorities,
            &self.client_certificate,
            &self.client_key,
        ];
        let pem = pem
            .into_iter()
            .flatten()
            .map(|location| pem_reference(location));
        secrets
            .cloned()
            .chain(pem)
            .chain(
                self.kafka
                    .as_deref()
                    .into_iter()
                    .flat_map(KafkaTable::references),
            )
            .chain(self.proxy.as_deref().and_then(SecretRef::parse))
            .chain(
                self.url
                    .as_deref()
                    .and_then(|url| SecretRef::parse(url.trim())),
            )
            .chain(
                self.template
                    .iter()
                    .flat_map(|template| template.secret_fields.values().cloned()),
            )
            .chain(
                self.refetch
                    .iter()
                    .flat_map(|refetch| refetch.as_destination(None).references()),
            )
            .chain(
                self.transform_file()
                    .map(|path| SecretRef::File(path.into())),
            )
            .collect()
    }

    /// Returns the minimum time between attempts, which is zero without a limit.
    pub(in crate::config) fn interval(&self) -> Duration {
        let preset = self
            .template
            .as_ref()
            .and_then(|table| table.preset.as_ref());
        let preset = preset.map(|name| name.trim().to_ascii_lowercase());
        match (self.max_per_second, preset.as_deref()) {
            (Some(RequestRate(interval)), _) => interval,
            // Slack allows a webhook one message per second, and PagerDuty allows an integration 120 events per minute.
            (None, Some("slack")) => Duration::from_secs(1),
            (None, Some("pagerduty")) => Duration::from_millis(500),
            (None, _) => Duration::ZERO,
        }
    }
}

impl RefetchTable {
    /// Returns the settings of an HTTP destination that reaches `origin` in the same way.
    pub fn as_destination(&self, origin: Option<&str>) -> Destination {
        Destination {
            url: origin.map(str::to_owned),
            headers: self.headers.clone(),
            secret_headers: self.secret_headers.clone(),
            basic_auth: self.basic_auth.clone(),
            oauth2: self.oauth2.clone(),
            certificate_authorities: self.certificate_authorities.clone(),
            proxy: self.proxy.clone(),
            allow_private: self.allow_private,
            timeout: self.timeout,
            max_concurrent: usize::MAX,
            max_per_second: Some(self.max_per_second),
            breaker_failures: self.breaker_failures,
            breaker_rest: self.breaker_rest,
            ..Destination::default()
        }
    }
}

impl Default for Destination {
    fn default() -> Self {
        Self {
            url: None,
            database: None,
            queue: None,
            kafka: None,
            function: None,
            inbox: None,
            first_sequence: None,
            merge: None,
            refetch: None,
            transform: None,
            transform_options: TransformOptions::default(),
            template: None,
            notify_after: None,
            secrets: Vec::new(),
            request: None,
            wrap_cloudevents: false,
            headers: BTreeMap::new(),
            secret_headers: BTreeMap::new(),
            basic_auth: None,
            oauth2: None,
            certificate_authorities: None,
            client_certificate: None,
            client_key: None,
            proxy: None,
            retry_statuses: Vec::new(),
            park_statuses: Vec::new(),
            timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            max_concurrent: 32,
            max_per_second: None,
            allow_private: false,
            breaker_failures: breaker::Limits::default().failures,
            breaker_rest: None,
        }
    }
}

/// A table in [a warehouse](../guides/postgres.md#warehouses). The table is in the destination's `database`, is in the `duckdb`
/// file, or is loaded from files that the worker writes to `stage`.
#[derive(Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct Merge {
    /// The table's name, as `NAME` or `SCHEMA.NAME`. Default `"events"`.
    pub table: String,
    /// The maximum number of events in a batch, up to 100000. Default 1000.
    pub max_events: usize,
    /// How long an incomplete batch waits for more events, up to 1 minute. Default `"10ms"`.
    #[serde(deserialize_with = "time")]
    pub linger: Duration,
    /// The path of a DuckDB database file. Default: none.
    pub duckdb: Option<PathBuf>,
    /// With `duckdb`: the DuckDB executable. Default `"duckdb"`, which is looked up in `PATH`.
    pub program: Option<PathBuf>,
    /// The object storage location for staged files, as `"s3://BUCKET/DIRECTORY"` or `"gs://BUCKET/DIRECTORY"`.
    /// Default: none.
    pub stage: Option<String>,
    /// The warehouse that loads the staged files: `"snowflake"` or `"bigquery"`. Required with `stage`.
    pub warehouse: Option<String>,
    /// The bucket's region. Default: the region from the environment.
    pub region: Option<String>,
    /// The object store's endpoint URL. Default: the standard endpoint of Amazon S3 or Google Cloud Storage.
    pub endpoint: Option<String>,
    /// An access key id for the bucket. Required for `gs://`. Default: the default AWS credential chain is used.
    pub access_key: Option<String>,
    /// A secret reference to the secret access key. Required with `access_key`.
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

/// An unvalidated entry in a list of statuses.
#[derive(Deserialize)]
#[serde(transparent)]
pub(in crate::config) struct StatusEntry(pub toml::Value);

impl Hash for StatusEntry {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.as_str(), self.0.as_integer()).hash(state);
    }
}
