//! The settings of an HTTP destination.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NumberOrText;
use super::secret::{Secret, SecretFields};

/// A URL to which events are delivered. The fields are the keys of `[tenants.TENANT.destinations.NAME]`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DestinationSettings {
    /// The `http` or `https` URL. Required. To change it, send the destination's secrets again.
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
    /// The maximum number of attempts per second.
    pub max_per_second: Option<u32>,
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
        let single = single
            .into_iter()
            .filter_map(|(field, secret)| Some((field.to_owned(), secret?)));
        let signing = self
            .secrets
            .iter_mut()
            .flatten()
            .map(|secret| ("secrets".to_owned(), secret));
        let headers = self.secret_headers.iter_mut().flatten();
        let headers = headers.map(|(name, secret)| (format!("secret_headers.{name}"), secret));
        signing.chain(headers).chain(single).collect()
    }

    /// Returns the URLs that the worker calls, each with the path of its field.
    pub fn urls(&self) -> [(&'static str, Option<&str>); 2] {
        let token_url = self
            .oauth2
            .as_ref()
            .and_then(|client| client.token_url.as_deref());
        [
            ("url", self.url.as_deref()),
            ("oauth2.token_url", token_url),
        ]
    }
}
