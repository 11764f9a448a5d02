//! The settings that change an event before it is sent: the refetch, the transform's options and the template.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{BasicAuth, OAuth2Client, present_secrets, secret_entries};
use crate::model::NumberOrText;
use crate::model::secret::{Secret, SecretFields};

/// The templates from which a request is built.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TemplateSettings {
    /// The template of the body, with at most 16 KiB.
    pub body: Option<String>,
    /// `json`, `form`, `xml` or `text`, which selects the escaping and the content type.
    pub format: Option<String>,
    /// `slack` or `pagerduty`: a built-in template for notifications, instead of `body`.
    pub preset: Option<String>,
    /// A template that is appended to `url`. To change it, send the destination's secrets again.
    pub path: Option<String>,
    /// Request headers whose values are templates.
    pub headers: Option<BTreeMap<String, String>>,
    /// Secrets that are added to the JSON body as top-level fields.
    pub secret_fields: Option<BTreeMap<String, Secret>>,
}

impl TemplateSettings {
    pub(super) fn secrets(&mut self) -> SecretFields<'_> {
        secret_entries("template.secret_fields", self.secret_fields.as_mut())
    }
}

/// A `GET` request before each attempt, whose response replaces the event's body.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RefetchSettings {
    /// A fixed scheme and host, followed by a template. Required. To change it, send the destination's secrets again.
    pub url: Option<String>,
    /// Fixed request headers. Responses show their values.
    pub headers: Option<BTreeMap<String, String>>,
    /// Request headers whose values are secrets.
    pub secret_headers: Option<BTreeMap<String, Secret>>,
    /// The credentials for HTTP basic authentication.
    pub basic_auth: Option<BasicAuth>,
    /// The client with which access tokens are obtained.
    pub oauth2: Option<OAuth2Client>,
    /// The certificate authorities to trust, as PEM text.
    pub certificate_authorities: Option<Secret>,
    /// The forward proxy: `environment` or an `http://` URL.
    pub proxy: Option<Secret>,
    /// Whether loopback and private network addresses are allowed.
    pub allow_private: Option<bool>,
    /// The timeout of the request, such as `10s`.
    pub timeout: Option<String>,
    /// The maximum number of requests per second, a rate such as `30/m`, or 0 for no limit.
    pub max_per_second: Option<NumberOrText>,
    /// The number of consecutive failures that opens the circuit breaker.
    pub breaker_failures: Option<u32>,
    /// How long the circuit breaker stays open.
    pub breaker_rest: Option<String>,
    /// The maximum size of the response's body, such as `1MiB`.
    pub max_body: Option<String>,
}

impl RefetchSettings {
    pub(super) fn secrets(&mut self) -> SecretFields<'_> {
        let mut all = secret_entries("refetch.secret_headers", self.secret_headers.as_mut());
        all.extend(present_secrets([
            (
                "refetch.basic_auth.password",
                self.basic_auth
                    .as_mut()
                    .and_then(|basic| basic.password.as_mut()),
            ),
            (
                "refetch.oauth2.client_secret",
                self.oauth2
                    .as_mut()
                    .and_then(|client| client.client_secret.as_mut()),
            ),
            (
                "refetch.certificate_authorities",
                self.certificate_authorities.as_mut(),
            ),
            ("refetch.proxy", self.proxy.as_mut()),
        ]));
        all
    }
}

/// The options of a transform: any object without `null`, with at most 8 levels, whose numbers are in the range of a signed
/// 64-bit integer.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct TransformOptions(BTreeMap<String, Value>);

/// The JSON and TOML parsers limit the depth of the whole document, which must stay readable.
const MAX_DEPTH: usize = 8;

impl TransformOptions {
    /// Fails unless the options can be stored, and converted to TOML, without a change.
    pub fn check(&self) -> Result<(), &'static str> {
        self.0.iter().try_for_each(|entry| check_entry(entry, 1))
    }
}

fn check_entry((name, value): (&String, &Value), depth: usize) -> Result<(), &'static str> {
    // The parsers mark their own types with such names.
    if name.starts_with("$__") || name.starts_with("$serde") {
        return Err("a name must not start with `$__` or `$serde`");
    }
    check_value(value, depth)
}

fn check_value(value: &Value, depth: usize) -> Result<(), &'static str> {
    let is_huge = |number: f64| number.abs() >= 2_f64.powi(63);
    match value {
        _ if depth > MAX_DEPTH => Err("the options must have at most 8 levels"),
        Value::Null => Err("the options must not contain null\nhint: omit the value"),
        Value::Number(number) if !number.is_i64() && number.as_f64().is_none_or(is_huge) => {
            Err("a number is too large\nhint: write it as a string")
        }
        Value::Array(items) => items
            .iter()
            .try_for_each(|item| check_value(item, depth + 1)),
        Value::Object(fields) => fields
            .iter()
            .try_for_each(|entry| check_entry(entry, depth + 1)),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}
