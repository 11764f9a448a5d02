//! The structure of a destination's `template`, `transform_options` and `refetch`.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use hookgate_config::secret::SecretRef;
use hookgate_config::units::Size;
use serde::Deserialize;

use super::rate::RequestRate;
use super::{BasicAuth, OAuth2, optional_time, size, time};

/// The [templates](../guides/filters.md) that build each request.
#[derive(Default, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct TemplateTable {
    /// The template of the body. Default: the event's body.
    pub body: Option<String>,
    /// The format of `body`, which selects the escaping and the content type: `"json"`, `"form"`, `"xml"` or `"text"`. Default
    /// `"json"`.
    pub format: Option<String>,
    /// A ready template for notifications, instead of `body`: `"slack"` or `"pagerduty"`. Default: none.
    pub preset: Option<String>,
    /// With `url`: the template of a path and query that are appended to it. Default: none.
    pub path: Option<String>,
    /// With `url`: the templates of request headers, by name. Default: none.
    pub headers: BTreeMap<String, String>,
    /// With `url`: secret references, by name, whose values are added as fields to the rendered JSON object. Default: none.
    pub secret_fields: BTreeMap<String, SecretRef>,
}

/// The [GET request](../guides/filters.md#fetching-thin-events) that precedes each attempt.
#[derive(Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct RefetchTable {
    /// The URL. Its path and query are a template, and its host is fixed. Required.
    pub url: Option<String>,
    /// As for a destination. Default: none.
    pub headers: BTreeMap<String, String>,
    /// As for a destination. Default: none.
    pub secret_headers: BTreeMap<String, SecretRef>,
    /// As for a destination. Default: none.
    pub basic_auth: Option<BasicAuth>,
    /// As for a destination. Default: none.
    pub oauth2: Option<OAuth2>,
    /// As for a destination. Default: the system's certificate authorities.
    pub certificate_authorities: Option<String>,
    /// As for a destination. Default: none.
    pub proxy: Option<String>,
    /// Whether loopback and private network addresses are allowed. Default `false`.
    pub allow_private: bool,
    /// The timeout for the whole response. Default `"10s"`.
    #[serde(deserialize_with = "time")]
    pub timeout: Duration,
    /// The maximum number of requests per second and worker, a rate such as `"30/m"`, or 0 for no limit. Default 10.
    pub max_per_second: RequestRate,
    /// The number of consecutive failures that opens this request's circuit breaker. Default 5.
    pub breaker_failures: u32,
    /// How long that circuit breaker stays open. Default: an interval that grows from 1 to 30 seconds.
    #[serde(deserialize_with = "optional_time")]
    pub breaker_rest: Option<Duration>,
    /// The maximum size of the response, up to 32 MiB. Default `"1MiB"`.
    #[serde(deserialize_with = "size")]
    pub max_body: Size,
}

impl Default for RefetchTable {
    fn default() -> Self {
        Self {
            url: None,
            headers: BTreeMap::new(),
            secret_headers: BTreeMap::new(),
            basic_auth: None,
            oauth2: None,
            certificate_authorities: None,
            proxy: None,
            allow_private: false,
            timeout: Duration::from_secs(10),
            max_per_second: RequestRate(Duration::from_millis(100)),
            breaker_failures: 5,
            breaker_rest: None,
            max_body: Size(1 << 20),
        }
    }
}

/// The options of a transform, which only the transform interprets.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub(in crate::config) struct TransformOptions(pub toml::Table);

impl TransformOptions {
    pub fn json(&self) -> String {
        serde_json::to_string(&self.0).unwrap_or_default()
    }
}

impl Hash for TransformOptions {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.json().hash(state);
    }
}
