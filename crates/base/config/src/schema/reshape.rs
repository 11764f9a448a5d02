//! The keys of a destination's `template`, `refetch` and `transform_options`.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use serde::Deserialize;

#[cfg(feature = "api")]
use crate::schema::api::{NumberOrText, Secret};
#[cfg(feature = "api")]
use crate::schema::credentials::{BasicAuth, OAuth2Client};
use crate::schema::credentials::{BasicAuthTable, OAuth2};
use crate::schema::units::{RequestRate, optional_time, size, time};
use crate::secret::SecretRef;
use crate::units::Size;

settings! {
    /// The [templates](../guides/filters.md) that build each request.
    #[derive(Hash)]
    pub struct TemplateTable {
        /// The template of the body. Default: the event's body.
        pub body: Option<String>,
        api(Inherited, String, "The template of the body, with at most 16 KiB."),
        /// The format of `body`, which selects the escaping and the content type: `"json"`, `"form"`, `"xml"` or `"text"`. Default
        /// `"json"`.
        pub format: Option<String>,
        api(Inherited, String, "`json`, `form`, `xml` or `text`, which selects the escaping and the content type."),
        /// A ready template for notifications, instead of `body`: `"slack"` or `"pagerduty"`. Default: none.
        pub preset: Option<String>,
        api(Inherited, String, "`slack` or `pagerduty`: a built-in template for notifications, instead of `body`."),
        /// With `url`: the template of a path and query that are appended to it. Default: none.
        pub path: Option<String>,
        api(Inherited, String, "A template that is appended to `url`. To change it, send the destination's secrets again."),
        /// With `url`: the templates of request headers, by name. Default: none.
        pub headers: BTreeMap<String, String>,
        api(Inherited, BTreeMap<String, String>, "Request headers whose values are templates."),
        /// With `url`: secret references, by name, whose values are added as fields to the rendered JSON object. Default: none.
        pub secret_fields: BTreeMap<String, SecretRef>,
        api(Inherited, BTreeMap<String, Secret>, "Secrets that are added to the JSON body as top-level fields."),
    }

    /// The templates from which a request is built.
    pub struct TemplateSettings;
}

settings! {
    /// The [GET request](../guides/filters.md#fetching-thin-events) that precedes each attempt.
    #[derive(Hash)]
    pub struct RefetchTable {
        /// The URL. Its path and query are a template, and its host is fixed. Required.
        pub url: Option<String>,
        api(Inherited, String, "A fixed scheme and host, followed by a template. Required. To change it, send the destination's secrets again."),
        /// As for a destination. Default: none.
        pub headers: BTreeMap<String, String>,
        api(Inherited, BTreeMap<String, String>, "Fixed request headers. Only an admin token reads their values."),
        /// As for a destination. Default: none.
        pub secret_headers: BTreeMap<String, SecretRef>,
        api(Inherited, BTreeMap<String, Secret>, "Request headers whose values are secrets."),
        /// As for a destination. Default: none.
        pub basic_auth: Option<BasicAuthTable>,
        api(Inherited, BasicAuth, "The credentials for HTTP basic authentication."),
        /// As for a destination. Default: none.
        pub oauth2: Option<OAuth2>,
        api(Inherited, OAuth2Client, "The client with which access tokens are obtained."),
        /// As for a destination. Default: the system's certificate authorities.
        pub certificate_authorities: Option<String>,
        api(Inherited, Secret, "The certificate authorities to trust, as PEM text."),
        /// As for a destination. Default: none.
        pub proxy: Option<String>,
        api(Inherited, Secret, "The forward proxy: `environment` or an `http://` URL."),
        /// Whether loopback and private network addresses are allowed. Default `false`.
        pub allow_private: bool,
        api(Inherited, bool, "Whether loopback and private network addresses are allowed."),
        /// The timeout for the whole response. Default `"10s"`.
        #[serde(deserialize_with = "time")]
        pub timeout: Duration = Duration::from_secs(10),
        api(Inherited, String, "The timeout of the request, such as `10s`."),
        /// The maximum number of requests per second, a rate such as `"30/m"`, or 0 for no limit. It applies to each worker, unless
        /// `limits.scope` is `"fleet"`. Default 10.
        pub max_per_second: RequestRate = RequestRate(Duration::from_millis(100)),
        api(Inherited, NumberOrText, "The maximum number of requests per second, a rate such as `30/m`, or 0 for no limit."),
        /// The number of consecutive failures that opens this request's circuit breaker. Default 5.
        pub breaker_failures: u32 = 5,
        api(Inherited, u32, "The number of consecutive failures that opens the circuit breaker."),
        /// How long that circuit breaker stays open. Default: an interval that grows from 1 to 30 seconds.
        #[serde(deserialize_with = "optional_time")]
        pub breaker_rest: Option<Duration>,
        api(Inherited, String, "How long the circuit breaker stays open."),
        /// The maximum size of the response, up to 32 MiB. Default `"1MiB"`.
        #[serde(deserialize_with = "size")]
        pub max_body: Size = Size(1 << 20),
        api(Inherited, String, "The maximum size of the response's body, such as `1MiB`."),
    }

    /// A `GET` request before each attempt, whose response replaces the event's body.
    pub struct RefetchSettings;
}

/// The options of a transform, which only the transform interprets.
#[derive(Clone, Default, Deserialize)]
#[serde(transparent)]
pub struct TransformTable(pub toml::Table);

impl TransformTable {
    /// Returns the options as the transform receives them.
    pub fn json(&self) -> String {
        serde_json::to_string(&self.0).unwrap_or_default()
    }
}

impl Hash for TransformTable {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.json().hash(state);
    }
}
