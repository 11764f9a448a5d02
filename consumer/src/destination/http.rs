//! A destination that sends events over HTTP. A request has the original body, the provider's headers, CloudEvents
//! headers, a Standard Webhooks signature, an idempotency key and the destination's credentials.
//!
//! Redirects are never followed, private addresses are rejected unless allowed, and only a limited part of the response
//! body is read.

mod error;
pub(crate) mod lazy_client;
pub(crate) mod oauth2;
pub(crate) mod redact;
mod response;
mod signing;
pub(crate) mod status;
pub(crate) mod transport;

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hookgate_message::Received;
use hookgate_net::forward::headers::is_same_name;
use hookgate_net::forward::{Forwarding, RequestMode};
use http::header::AUTHORIZATION;
use http::uri::PathAndQuery;
use http::{HeaderMap, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};

use super::Deliver;
use super::pace::Pace;
use crate::backoff::MAX_AGE;
use crate::outcome::{Counting, FailedAttempt, Failure, FailureCause, ResponseCapture};
use lazy_client::LazyClient;
use oauth2::{OAuth2Settings, Token, TokenSource};
use redact::Redactor;
use status::StatusRules;
use transport::Transport;

pub use error::HttpError;
pub use signing::Secret;

/// The settings of an HTTP destination. This type does not implement `Debug`, because the URL may contain a token.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpSettings {
    /// The URL to which events are posted.
    pub url: Uri,
    /// The timeout for an attempt, measured until the response headers arrive.
    pub timeout: Duration,
    /// The timeout for establishing a connection.
    pub connect_timeout: Duration,
    /// The maximum number of concurrent attempts.
    pub max_concurrent: usize,
    /// The maximum number of attempts per second, or 0 for no limit.
    pub max_per_second: u32,
    /// Whether loopback and private network addresses are allowed.
    pub allow_private: bool,
}

/// The settings of an HTTP destination that only a configuration file can set.
#[derive(Default)]
pub(crate) struct HttpOptions {
    pub request: RequestMode,
    pub wrap_cloudevents: bool,
    /// The fixed headers, the secret headers and basic authentication.
    pub headers: HeaderMap,
    pub oauth2: Option<OAuth2Settings>,
    /// The credentials that must not appear in error messages.
    pub redactor: Redactor,
    pub transport: Transport,
    pub statuses: StatusRules,
    /// `None` selects [`MAX_AGE`].
    pub max_age: Option<Duration>,
}

/// A destination that sends each event to a URL.
pub struct Http {
    settings: HttpSettings,
    secrets: Vec<Secret>,
    forwarding: Forwarding,
    headers: HeaderMap,
    tokens: Option<TokenSource>,
    redactor: Redactor,
    statuses: StatusRules,
    max_age: Duration,
    client: LazyClient,
    pace: Pace,
}

impl Http {
    /// Creates the destination. Each request is signed with all of the secrets, which allows a secret to be rotated.
    ///
    /// Timeouts and server errors use up the attempts of the worker's [`Backoff`](crate::backoff::Backoff), as they do
    /// with a configuration file that sets `retry.attempts`.
    pub fn new(settings: HttpSettings, secrets: Vec<Secret>) -> Result<Self, HttpError> {
        let mut options = HttpOptions::default();
        options.statuses.limits_server_errors = true;
        Self::with_options(settings, secrets, options)
    }

    pub(crate) fn with_options(
        mut settings: HttpSettings,
        secrets: Vec<Secret>,
        mut options: HttpOptions,
    ) -> Result<Self, HttpError> {
        transport::check_address(&settings.url, settings.allow_private)?;
        settings.url = transport::without_credentials(settings.url);
        options.redactor.add_query(&settings.url);
        let proxy = options
            .transport
            .proxy
            .as_ref()
            .and_then(|proxy| proxy.intercept(&settings.url));
        if let Some(header) = proxy.as_ref().and_then(|proxy| proxy.basic_auth()) {
            options.redactor.add_basic_auth(header);
        }
        let (transport, within, allow_private) = (
            &options.transport,
            settings.connect_timeout,
            settings.allow_private,
        );
        let tokens = options.oauth2.map(|oauth2| {
            let client = transport.token_client(within, allow_private);
            TokenSource::new(oauth2, client, settings.timeout)
        });
        Ok(Self {
            pace: Pace::new(settings.max_concurrent, settings.max_per_second),
            client: transport.client(within, allow_private),
            forwarding: Forwarding {
                mode: options.request,
                is_signed: !secrets.is_empty(),
                wrap_cloudevents: options.wrap_cloudevents,
            },
            headers: options.headers,
            tokens,
            redactor: options.redactor,
            statuses: options.statuses,
            max_age: options.max_age.unwrap_or(MAX_AGE),
            settings,
            secrets,
        })
    }

    /// Returns the URL's scheme, host and port. Its path and query may contain a token.
    pub(crate) fn origin(&self) -> String {
        let url = &self.settings.url;
        let authority = url.authority().map_or("", |it| it.as_str());
        format!("{}://{authority}", url.scheme_str().unwrap_or_default())
    }

    pub(crate) fn is_signed(&self) -> bool {
        self.forwarding.is_signed
    }

    /// Makes one attempt, and returns the status of a successful response.
    pub(crate) async fn send(
        &self,
        event: &Received<'_>,
        capture: &mut ResponseCapture,
    ) -> Result<StatusCode, FailedAttempt> {
        let deadline = Instant::now() + self.settings.timeout;
        let (response, token) = match &self.tokens {
            None => (self.exchange(event, None, deadline).await?, None),
            Some(tokens) => {
                let mut token = Box::pin(tokens.current(deadline)).await?;
                let mut response = self.exchange(event, Some(&token), deadline).await?;
                // The token may have been revoked before its expiry.
                if response.status() == StatusCode::UNAUTHORIZED {
                    token = Box::pin(tokens.replace(&token, deadline)).await?;
                    response = self.exchange(event, Some(&token), deadline).await?;
                }
                (response, Some(token))
            }
        };
        let redact = |text: String| match &token {
            Some(token) => token.redactor.apply(self.redactor.apply(text)),
            None => self.redactor.apply(text),
        };
        response::judge(response, &self.statuses, redact, now(), capture).await
    }

    async fn exchange(
        &self,
        event: &Received<'_>,
        token: Option<&Token>,
        deadline: Instant,
    ) -> Result<Response<Incoming>, FailedAttempt> {
        let request = self.request(event, token).map_err(|reason| {
            FailedAttempt::http(
                Failure::Permanent(format!("cannot build the request: {reason}")),
                Counting::Always,
                FailureCause::Request,
            )
        })?;
        let (cause, reason) = match timeout_at(deadline, self.client.request(request)).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => transport::describe(&error, &self.settings.url),
            Err(_) => (
                FailureCause::Timeout,
                format!("no response within {:?}", self.settings.timeout),
            ),
        };
        Err(self.statuses.without_response(cause, reason))
    }

    fn request(
        &self,
        event: &Received<'_>,
        token: Option<&Token>,
    ) -> Result<Request<Full<Bytes>>, Box<dyn std::error::Error>> {
        let mut url = self.settings.url.clone().into_parts();
        let base = url.path_and_query.take();
        let base = base.unwrap_or(PathAndQuery::from_static("/"));
        let head = self.forwarding.request(event, &base)?;
        url.path_and_query = Some(head.target);
        let mut headers = head.headers;
        if !self.headers.is_empty() {
            let is_own = |name: &str| {
                self.headers
                    .keys()
                    .any(|own| is_same_name(own.as_str(), name))
            };
            let imitations: Vec<_> = headers
                .keys()
                .filter(|name| is_own(name.as_str()))
                .cloned()
                .collect();
            for name in imitations {
                headers.remove(name);
            }
            for (name, value) in &self.headers {
                headers.try_insert(name, value.clone())?;
            }
        }
        if let Some(token) = token {
            headers.insert(AUTHORIZATION, token.header.clone());
        }
        signing::sign(&mut headers, &self.secrets, event, now())?;
        let mut request = Request::new(Full::new(Bytes::copy_from_slice(&event.body)));
        *request.method_mut() = head.method;
        *request.uri_mut() = url.try_into()?;
        *request.headers_mut() = headers;
        Ok(request)
    }
}

impl Deliver for Http {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        self.try_deliver_capturing(event, &mut ResponseCapture::default())
            .await
    }

    async fn try_deliver_capturing(
        &self,
        event: &Received<'_>,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        self.send(event, response).await.map(drop)
    }

    fn max_age(&self) -> Option<Duration> {
        Some(self.max_age)
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }
}

#[allow(
    clippy::disallowed_methods,
    reason = "the time is compared with the destination's clock"
)]
pub(super) fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests;
