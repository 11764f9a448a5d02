//! The keys of a destination.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use serde::Deserialize;

#[cfg(feature = "api")]
use crate::schema::api::{NumberOrText, Secret, TransformOptions};
use crate::schema::credentials::{BasicAuthTable, OAuth2, pem_reference};
use crate::schema::kafka::KafkaTable;
use crate::schema::merge::Merge;
use crate::schema::reshape::{RefetchTable, TemplateTable, TransformTable};
use crate::schema::units::{RequestRate, optional_time, time};
#[cfg(feature = "api")]
use crate::schema::{BasicAuth, KafkaSettings, OAuth2Client, RefetchSettings, TemplateSettings};
use crate::secret::SecretRef;

settings! {
    /// A destination to which events are delivered.
    #[derive(Hash)]
    pub struct Destination {
        /// The `http` or `https` URL to which events are posted, or a secret reference to it. Redirects are not followed.
        /// Required unless `database`, `merge`, `queue` or `kafka` is set.
        pub url: Option<String>,
        api(Tenant, String, "The `http` or `https` URL. Required without `queue` or `kafka`. To change it, send the destination's secrets again. `secrets` may be kept if only the path or the query changes."),
        /// The name of a database in `[databases]` to which events are delivered, instead of `url`. Default: none.
        pub database: Option<String>,
        /// The URL of an [SQS FIFO queue](../guides/brokers.md) to send to, instead of `url`. Default: none.
        pub queue: Option<String>,
        api(Admin, String, "Admin only. The URL of an SQS queue, instead of `url`."),
        /// The Kafka topic to write to, instead of `url`, described below. Default: none.
        pub kafka: Option<Box<KafkaTable>>,
        api(Admin, KafkaSettings, "Admin only. A Kafka topic, instead of `url`."),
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
        pub merge: Option<Merge>,
        /// The request that replaces each event's body with the provider's current resource, described below. Default: none.
        pub refetch: Option<Box<RefetchTable>>,
        api(Admin, RefetchSettings, "Admin only. The request whose response replaces the event's body."),
        /// In `hookgate.toml`: a [transform](../guides/filters.md#transforms), as `"redact"`, `"split"` or the path of a `.wasm` file.
        /// Default: none.
        pub transform: Option<String>,
        api(Tenant, String, "`redact` or `split`. An admin token may also name a WebAssembly file that every process has."),
        /// The transform's options. Default: none.
        pub transform_options: TransformTable,
        api(Tenant, TransformOptions, "The options of the transform."),
        /// The templates for the body, path and headers, described below. Default: none.
        pub template: Option<Box<TemplateTable>>,
        api(Tenant, TemplateSettings, "The templates from which the request is built."),
        /// How long attempts must fail before the [notification](../guides/failures.md#notifications) `hookgate.destination.failing`.
        /// Default `"1m"`.
        #[serde(deserialize_with = "optional_time")]
        pub notify_after: Option<Duration>,
        api(Tenant, String, "How long attempts must fail before `hookgate.destination.failing` is sent, such as `1m`."),
        /// With `url`: a list of secret references for signing requests (Standard Webhooks). Each request is signed with
        /// all of the secrets. Default: requests are not signed.
        pub secrets: Vec<SecretRef>,
        api(Tenant, Vec<Secret>, "The secrets with which requests are signed (Standard Webhooks)."),
        /// With `url`: `"post"` sends a POST to the URL. `"original"` uses the provider's method, and appends its path and
        /// query to the URL. Default `"post"`.
        pub request: Option<RequestMode>,
        api(Tenant, String, "`post`, or `original` for the provider's method, path and query."),
        /// With `url` or `kafka`: whether a body of type `application/cloudevents+json` is sent as `application/json`, so that
        /// CloudEvents SDKs read Hookgate's `ce-` headers. Default `false`.
        pub wrap_cloudevents: bool,
        api(Tenant, bool, "Whether a structured CloudEvent is sent as `application/json`."),
        /// With `url`: fixed request headers, by name. Default: none.
        pub headers: BTreeMap<String, String>,
        api(Tenant, BTreeMap<String, String>, "Fixed request headers. Only an admin token reads their values."),
        /// With `url`: request headers whose values are secret references, by name. Default: none.
        pub secret_headers: BTreeMap<String, SecretRef>,
        api(Tenant, BTreeMap<String, Secret>, "Request headers whose values are secrets."),
        /// With `url`: HTTP basic authentication, described below. Default: none.
        pub basic_auth: Option<BasicAuthTable>,
        api(Tenant, BasicAuth, "The credentials for HTTP basic authentication."),
        /// With `url`: OAuth2 client credentials, described below. Default: none.
        pub oauth2: Option<OAuth2>,
        api(Tenant, OAuth2Client, "The client with which access tokens are obtained."),
        /// With `url`: the certificate authorities or self-signed certificates to trust instead of the system's, as the
        /// path of a PEM file or a secret reference. Default: the system's certificate authorities.
        pub certificate_authorities: Option<String>,
        api(Tenant, Secret, "The certificate authorities to trust, as PEM text."),
        /// With `url`: the client certificate and its chain, as the path of a PEM file or a secret reference. Default: none.
        pub client_certificate: Option<String>,
        api(Tenant, Secret, "The client certificate and its chain, as PEM text."),
        /// The private key of `client_certificate`, as the path of a PEM file or a secret reference. Default: the key is
        /// read from `client_certificate`.
        pub client_key: Option<String>,
        api(Tenant, Secret, "The private key of `client_certificate`, as PEM text."),
        /// With `url`: the [forward proxy](../guides/destinations.md#proxies), as `"environment"`, an `http://` URL, or a
        /// secret reference to the URL. Default: none.
        pub proxy: Option<String>,
        api(Admin, Secret, "Admin only. The forward proxy: `environment` or an `http://` URL."),
        /// With `url`: statuses that are retried instead of parking the key, such as `[422]` or `["4xx"]`. Default: none.
        pub retry_statuses: Vec<StatusEntry>,
        api(Tenant, Vec<NumberOrText>, "Statuses that are retried instead of parking the key, such as 422 or `4xx`."),
        /// With `url`: statuses that park the key immediately, such as `[404]` or `["3xx"]`. In both lists, a status takes
        /// precedence over a class. Default: none.
        pub park_statuses: Vec<StatusEntry>,
        api(Tenant, Vec<NumberOrText>, "Statuses that park the key immediately."),
        /// The timeout for a database transaction, a warehouse batch or a write to a broker, or for an HTTP request until the
        /// response headers arrive. At most 12 hours. Default `"30s"`.
        #[serde(deserialize_with = "time")]
        pub timeout: Duration = Duration::from_secs(30),
        api(Admin, String, "Admin only. The timeout until the response headers arrive, such as `30s`."),
        /// With `url` or `kafka`: the timeout for establishing a connection. Default `"5s"`.
        #[serde(deserialize_with = "time")]
        pub connect_timeout: Duration = Duration::from_secs(5),
        api(Admin, String, "Admin only. The timeout for establishing a connection."),
        /// Without `merge`: the maximum number of concurrent attempts of each worker, whatever `limits.scope` is. A relay allows
        /// at most 1000. Default 32.
        pub max_concurrent: usize = 32,
        api(Admin, u32, "Admin only. The maximum number of concurrent attempts of each worker."),
        /// The maximum number of attempts per second, or a rate such as `"30/m"`. It applies to each worker, unless `limits.scope` is
        /// `"fleet"`. A worker spaces its attempts evenly, and 0 means no limit. Default: 1 with the Slack preset, 2 with the PagerDuty preset, and otherwise 0.
        pub max_per_second: Option<RequestRate>,
        api(Tenant, NumberOrText, "The maximum number of attempts per second, or a rate such as `30/m`."),
        /// With `url`: whether loopback and private network addresses are allowed. Default `false`.
        pub allow_private: bool,
        api(Admin, bool, "Admin only. Whether loopback and private network addresses are allowed."),
        /// The number of consecutive failures that opens the circuit breaker, which suspends deliveries. For destinations
        /// without `url`, the value is capped at `retry.attempts`. Default 10.
        pub breaker_failures: u32 = 10,
        api(Admin, u32, "Admin only. The number of consecutive failures that opens the circuit breaker."),
        /// How long the circuit breaker stays open before one event is sent to probe the destination. Default
        /// `"30s"`; with `url`, an interval that grows from 1 to 30 seconds.
        #[serde(deserialize_with = "optional_time")]
        pub breaker_rest: Option<Duration>,
        api(Admin, String, "Admin only. How long the circuit breaker stays open."),
    }

    /// A URL, queue or topic to which events are delivered. The fields are the keys of `[tenants.TENANT.destinations.NAME]`.
    pub struct DestinationSettings;
}

fn keys_that_are_set<const N: usize>(
    keys: [(&'static str, bool); N],
) -> impl Iterator<Item = &'static str> {
    keys.into_iter()
        .filter_map(|(key, is_set)| is_set.then_some(key))
}

impl Destination {
    /// Returns the keys that are set, and that apply only to an HTTP destination.
    pub fn http_keys(&self) -> impl Iterator<Item = &'static str> {
        keys_that_are_set([
            ("url", self.url.is_some()),
            ("secrets", !self.secrets.is_empty()),
            ("request", self.request.is_some()),
            ("headers", !self.headers.is_empty()),
            ("secret_headers", !self.secret_headers.is_empty()),
            ("basic_auth", self.basic_auth.is_some()),
            ("oauth2", self.oauth2.is_some()),
            (
                "certificate_authorities",
                self.certificate_authorities.is_some(),
            ),
            ("client_certificate", self.client_certificate.is_some()),
            ("client_key", self.client_key.is_some()),
            ("proxy", self.proxy.is_some()),
            ("retry_statuses", !self.retry_statuses.is_empty()),
            ("park_statuses", !self.park_statuses.is_empty()),
        ])
    }

    /// Returns the keys that are set, and that change the destination's events.
    pub fn reshape_keys(&self) -> impl Iterator<Item = &'static str> {
        keys_that_are_set([
            ("refetch", self.refetch.is_some()),
            ("transform", self.transform.is_some()),
            ("template", self.template.is_some()),
        ])
    }

    /// Returns the keys that are set, and that a relay or a worker of the Rust library would ignore.
    pub fn engine_keys(&self) -> impl Iterator<Item = &'static str> {
        self.reshape_keys()
            .chain(self.notify_after.map(|_| "notify_after"))
    }

    /// Returns the path of the transform, unless it is built in.
    pub fn transform_file(&self) -> Option<&Path> {
        self.transform
            .as_deref()
            .filter(|name| name.contains(['.', '/']))
            .map(|path| Path::new(path.trim()))
    }

    /// Returns the references to all secrets, and to the other files whose changes cause a reload.
    pub fn references(&self) -> Vec<SecretRef> {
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
    pub fn interval(&self) -> Duration {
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

/// An unvalidated entry in a list of statuses.
#[derive(Deserialize)]
#[serde(transparent)]
pub struct StatusEntry(pub toml::Value);

impl Hash for StatusEntry {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.as_str(), self.0.as_integer()).hash(state);
    }
}

/// Selects the method and target of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestMode {
    /// A POST to the destination's URL. Headers hold the provider's method, path and query.
    #[default]
    Post,
    /// The provider's method, with its path and query appended to the destination's URL.
    Original,
}

impl FromStr for RequestMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "post" => Ok(Self::Post),
            "original" => Ok(Self::Original),
            _ => Err("expected `post` or `original`"),
        }
    }
}
