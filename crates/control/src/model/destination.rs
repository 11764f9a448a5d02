//! The settings of a destination.

mod kafka;
mod reshape;

use std::collections::BTreeMap;

use axum::http::Uri;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NumberOrText;
use super::secret::{Secret, SecretFields};
use kafka::KafkaSettings;
use reshape::{RefetchSettings, TemplateSettings, TransformOptions};

/// Replaces a value that a response must not show.
pub(crate) const HIDDEN: &str = "hidden";

/// A URL, queue or topic to which events are delivered. The fields are the keys of `[tenants.TENANT.destinations.NAME]`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DestinationSettings {
    /// The `http` or `https` URL. Required without `queue` or `kafka`. To change it, send the destination's secrets again.
    pub url: Option<String>,
    /// The secrets with which requests are signed (Standard Webhooks).
    pub secrets: Option<Vec<Secret>>,
    /// `post`, or `original` for the provider's method, path and query.
    pub request: Option<String>,
    /// Whether a structured CloudEvent is sent as `application/json`.
    pub wrap_cloudevents: Option<bool>,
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
    /// The client certificate and its chain, as PEM text.
    pub client_certificate: Option<Secret>,
    /// The private key of `client_certificate`, as PEM text.
    pub client_key: Option<Secret>,
    /// Statuses that are retried instead of parking the key, such as 409 or `4xx`.
    pub retry_statuses: Option<Vec<NumberOrText>>,
    /// Statuses that park the key immediately.
    pub park_statuses: Option<Vec<NumberOrText>>,
    /// The maximum number of attempts per second, or a rate such as `30/m`.
    pub max_per_second: Option<NumberOrText>,
    /// The templates from which the request is built.
    pub template: Option<TemplateSettings>,
    /// `redact` or `split`. An admin token may also name a WebAssembly file that every process has.
    pub transform: Option<String>,
    /// The options of the transform.
    pub transform_options: Option<TransformOptions>,
    /// How long attempts must fail before `hookgate.destination.failing` is sent, such as `1m`.
    pub notify_after: Option<String>,
    /// Admin only. The request whose response replaces the event's body.
    pub refetch: Option<RefetchSettings>,
    /// Admin only. The URL of an SQS queue, instead of `url`.
    pub queue: Option<String>,
    /// Admin only. A Kafka topic, instead of `url`.
    pub kafka: Option<KafkaSettings>,
    /// Admin only. The forward proxy: `environment` or an `http://` URL.
    pub proxy: Option<Secret>,
    /// Admin only. The timeout until the response headers arrive, such as `30s`.
    pub timeout: Option<String>,
    /// Admin only. The timeout for establishing a connection.
    pub connect_timeout: Option<String>,
    /// Admin only. The maximum number of concurrent attempts.
    pub max_concurrent: Option<u32>,
    /// Admin only. Whether loopback and private network addresses are allowed.
    pub allow_private: Option<bool>,
    /// Admin only. The number of consecutive failures that opens the circuit breaker.
    pub breaker_failures: Option<u32>,
    /// Admin only. How long the circuit breaker stays open.
    pub breaker_rest: Option<String>,
}

/// The credentials for HTTP basic authentication.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BasicAuth {
    /// The user name. Required.
    pub user: Option<String>,
    /// The password. Required.
    pub password: Option<Secret>,
}

/// An OAuth2 client for the client credentials grant.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OAuth2Client {
    /// The URL of the token endpoint. Required. To change it, send the destination's secrets again.
    pub token_url: Option<String>,
    /// The client's id. Required.
    pub client_id: Option<String>,
    /// The client's secret. Required.
    pub client_secret: Option<Secret>,
    /// The scopes to request.
    pub scopes: Option<Vec<String>>,
    /// Further parameters of the token request, such as `audience`.
    pub parameters: Option<BTreeMap<String, String>>,
    /// Where the token request carries the id and the secret: `basic` or `body`.
    pub credentials: Option<String>,
}

impl DestinationSettings {
    /// The fields that a tenant token may set and see.
    pub const TENANT_FIELDS: &[&str] = &[
        "url",
        "secrets",
        "request",
        "wrap_cloudevents",
        "headers",
        "secret_headers",
        "basic_auth",
        "oauth2",
        "certificate_authorities",
        "client_certificate",
        "client_key",
        "retry_statuses",
        "park_statuses",
        "max_per_second",
        "template",
        "transform",
        "transform_options",
        "notify_after",
    ];

    pub fn secret_fields(&mut self) -> SecretFields<'_> {
        let single = [
            (
                "basic_auth.password",
                self.basic_auth
                    .as_mut()
                    .and_then(|basic| basic.password.as_mut()),
            ),
            (
                "oauth2.client_secret",
                self.oauth2
                    .as_mut()
                    .and_then(|client| client.client_secret.as_mut()),
            ),
            (
                "certificate_authorities",
                self.certificate_authorities.as_mut(),
            ),
            ("client_certificate", self.client_certificate.as_mut()),
            ("client_key", self.client_key.as_mut()),
            ("proxy", self.proxy.as_mut()),
        ];
        let signing = self
            .secrets
            .iter_mut()
            .flatten()
            .map(|secret| ("secrets".to_owned(), secret));
        signing
            .chain(secret_entries(
                "secret_headers",
                self.secret_headers.as_mut(),
            ))
            .chain(present_secrets(single))
            .chain(self.template.iter_mut().flat_map(TemplateSettings::secrets))
            .chain(self.refetch.iter_mut().flat_map(RefetchSettings::secrets))
            .chain(self.kafka.iter_mut().flat_map(KafkaSettings::secrets))
            .collect()
    }

    /// Returns whether `transform` names anything but a built-in transform.
    pub fn has_transform_file(&self) -> bool {
        !matches!(self.transform.as_deref(), None | Some("redact" | "split"))
    }

    /// Returns the values that decide where the secrets are sent.
    pub fn addresses(&self) -> Vec<Option<&str>> {
        let path = self
            .template
            .as_ref()
            .and_then(|template| template.path.as_deref());
        let brokers = self
            .kafka
            .iter()
            .flat_map(|kafka| kafka.brokers.iter().flatten());
        let urls = self.urls().into_iter().map(|(_, url)| url);
        urls.chain([path])
            .chain(brokers.map(|broker| Some(broker.as_str())))
            .collect()
    }

    /// Removes the parts of URLs, and the values of headers, in which a file may have credentials.
    pub fn hide_credentials(&mut self) {
        hide_urls(self.url.as_mut(), self.oauth2.as_mut());
        let mut values: Vec<_> = self
            .headers
            .iter_mut()
            .flat_map(BTreeMap::values_mut)
            .collect();
        if let Some(refetch) = &mut self.refetch {
            hide_urls(refetch.url.as_mut(), refetch.oauth2.as_mut());
            values.extend(refetch.headers.iter_mut().flat_map(BTreeMap::values_mut));
        }
        if let Some(template) = &mut self.template {
            values.extend(template.path.as_mut());
            values.extend(template.headers.iter_mut().flat_map(BTreeMap::values_mut));
        }
        for value in values {
            *value = HIDDEN.into();
        }
    }

    /// Returns the URLs that the worker calls, each with the path of its field.
    pub fn urls(&self) -> [(&'static str, Option<&str>); 5] {
        let refetch = self.refetch.as_ref();
        let token_url = self
            .oauth2
            .as_ref()
            .and_then(|client| client.token_url.as_deref());
        [
            ("url", self.url.as_deref()),
            ("oauth2.token_url", token_url),
            ("queue", self.queue.as_deref()),
            (
                "refetch.url",
                refetch.and_then(|refetch| refetch.url.as_deref()),
            ),
            (
                "refetch.oauth2.token_url",
                refetch.and_then(|refetch| refetch.oauth2.as_ref()?.token_url.as_deref()),
            ),
        ]
    }
}

fn present_secrets<'a, const N: usize>(
    fields: [(&str, Option<&'a mut Secret>); N],
) -> SecretFields<'a> {
    fields
        .into_iter()
        .filter_map(|(field, secret)| Some((field.to_owned(), secret?)))
        .collect()
}

fn secret_entries<'a>(
    field: &str,
    entries: Option<&'a mut BTreeMap<String, Secret>>,
) -> SecretFields<'a> {
    let entries = entries.into_iter().flatten();
    entries
        .map(|(name, secret)| (format!("{field}.{name}"), secret))
        .collect()
}

fn hide_urls(url: Option<&mut String>, client: Option<&mut OAuth2Client>) {
    let token_url = client.and_then(|client| client.token_url.as_mut());
    for url in [url, token_url].into_iter().flatten() {
        *url = origin(url).unwrap_or_else(|| HIDDEN.into());
    }
}

/// Returns the scheme, host and port of a URL whose path may be a template, or `None` for a secret reference.
fn origin(url: &str) -> Option<String> {
    let (scheme, rest) = url.trim().split_once("://")?;
    let start = format!("{scheme}://{}/", rest.split(['/', '?', '#']).next()?);
    let parsed = start.parse::<Uri>().ok()?;
    let address = parsed.authority()?.as_str().rsplit('@').next()?;
    Some(format!("{}://{address}/", parsed.scheme_str()?))
}
