//! A destination that sends events over HTTP. A request has the original body, the provider's headers, CloudEvents
//! headers, a Standard Webhooks signature, an idempotency key and the destination's credentials.
//!
//! Redirects are never followed, private addresses are rejected unless allowed, and only a limited part of the response
//! body is read.

mod error;
pub(crate) mod lazy_client;
pub mod loops;
pub mod oauth2;
mod response;
mod signing;
pub mod status;
pub mod transport;

use std::borrow::Cow;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
pub use error::HttpError;
use futures_util::future::BoxFuture;
use hookgate_interfaces::failure::Failure;
use hookgate_mask::Masker;
use hookgate_message::{Context, Received, header};
use hookgate_net::forward::headers::is_same_name;
use hookgate_net::forward::{Forwarding, RequestMode, USER_AGENT_VALUE, append_target};
use hookgate_policy::backoff::MAX_AGE;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::provider_api::ProviderApi;
use hookgate_policy::destination::{Deliver, TemplatedHead};
use hookgate_policy::outcome::{Counting, FailedAttempt, FailureCause, ResponseCapture};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use hyper::body::Incoming;
use lazy_client::LazyClient;
use loops::LoopGuard;
use oauth2::{OAuth2Settings, Token, TokenSource};
pub use signing::Secret;
use status::StatusRules;
use tokio::time::{Instant, timeout_at};
use transport::Transport;
use zeroize::Zeroizing;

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
pub struct HttpOptions {
    /// Which parts of the original request are forwarded.
    pub request: RequestMode,
    /// Whether an event that is itself a CloudEvent is wrapped like any other.
    pub wrap_cloudevents: bool,
    /// The fixed headers, the secret headers and basic authentication.
    pub headers: HeaderMap,
    /// How access tokens are obtained.
    pub oauth2: Option<OAuth2Settings>,
    /// The members to add to a JSON body, each of which starts with a comma.
    pub secret_fields: Zeroizing<String>,
    /// The credentials that must not appear in error messages.
    pub masker: Masker,
    /// The TLS and proxy settings.
    pub transport: Transport,
    /// The exceptions to the default meaning of statuses.
    pub statuses: StatusRules,
    /// `None` selects `MAX_AGE`.
    pub max_age: Option<Duration>,
}

/// A destination that sends each event to a URL.
pub struct Http {
    settings: HttpSettings,
    secrets: Vec<Secret>,
    forwarding: Forwarding,
    headers: HeaderMap,
    tokens: Option<TokenSource>,
    secret_fields: Zeroizing<String>,
    masker: Masker,
    statuses: StatusRules,
    max_age: Duration,
    client: LazyClient,
    pace: Pace,
    loops: LoopGuard,
}

impl Http {
    /// Creates the destination. Each request is signed with all of the secrets, which allows a secret to be rotated.
    ///
    /// Timeouts and server errors use up the attempts of the worker's [`Backoff`](hookgate_policy::backoff::Backoff), as they do
    /// with a configuration file that sets `retry.attempts`.
    pub fn new(settings: HttpSettings, secrets: Vec<Secret>) -> Result<Self, HttpError> {
        let mut options = HttpOptions::default();
        options.statuses.limits_server_errors = true;
        Self::with_options(settings, secrets, options)
    }

    /// Creates a destination with the options that only a configuration can set.
    pub fn with_options(
        mut settings: HttpSettings,
        secrets: Vec<Secret>,
        mut options: HttpOptions,
    ) -> Result<Self, HttpError> {
        transport::check_address(&settings.url, settings.allow_private)?;
        settings.url = transport::without_credentials(settings.url);
        options
            .masker
            .add_query(settings.url.query().unwrap_or_default());
        let proxy = options
            .transport
            .proxy
            .as_ref()
            .and_then(|proxy| proxy.intercept(&settings.url));
        if let Some(header) = proxy.as_ref().and_then(|proxy| proxy.basic_auth()) {
            options.masker.add_basic_auth(header.as_bytes());
        }
        let transport = &options.transport;
        let time_limit = settings.connect_timeout;
        let allow_private = settings.allow_private;
        let tokens = options.oauth2.map(|oauth2| {
            let client = transport.token_client(time_limit, allow_private);
            TokenSource::new(oauth2, client, settings.timeout)
        });
        Ok(Self {
            loops: LoopGuard::new(&settings.url),
            pace: Pace::new(settings.max_concurrent, settings.max_per_second),
            client: transport.client(time_limit, allow_private),
            forwarding: Forwarding {
                mode: options.request,
                is_signed: !secrets.is_empty(),
                wrap_cloudevents: options.wrap_cloudevents,
            },
            headers: options.headers,
            secret_fields: options.secret_fields,
            tokens,
            masker: options.masker,
            statuses: options.statuses,
            max_age: options.max_age.unwrap_or(MAX_AGE),
            settings,
            secrets,
        })
    }

    /// Replaces the rate limit of the settings by a minimum time between requests.
    #[must_use]
    pub fn with_interval(mut self, interval: Duration) -> Self {
        self.pace = self.pace.with_interval(interval);
        self
    }

    /// Returns the URL's scheme, host and port. Its path and query may contain a token.
    pub fn origin(&self) -> String {
        let url = &self.settings.url;
        let authority = url.authority().map_or("", |value| value.as_str());
        format!("{}://{authority}", url.scheme_str().unwrap_or_default())
    }

    /// Also keeps the query of a path's template out of error messages.
    pub fn redact_query(&mut self, path: &str) {
        self.masker
            .add_query(path.split_once('?').unwrap_or_default().1);
    }

    /// Also masks the URL's path, the fixed headers and the literal text of `templates`, for a destination whose settings are
    /// hidden from some readers of its responses.
    pub fn mask_settings<'a>(&mut self, templates: impl IntoIterator<Item = &'a str>) {
        self.masker.add_path(self.settings.url.path());
        let headers = self
            .headers
            .iter()
            .filter(|(name, _)| ![ACCEPT, CONTENT_TYPE].contains(name));
        let values: Vec<_> = headers
            .filter_map(|(_, value)| str::from_utf8(value.as_bytes()).ok())
            .collect();
        let literals: Vec<_> = templates
            .into_iter()
            .flat_map(|template| template.split('}'))
            .filter_map(|part| part.split('{').next())
            .collect();
        for value in &values {
            self.masker.add_possible_secret(value.as_bytes());
        }
        for text in values
            .into_iter()
            .chain(literals)
            .chain(self.settings.url.query())
        {
            for word in text.split([' ', '/', '?', '&', '=']) {
                self.masker.add_possible_secret(word.as_bytes());
            }
        }
    }

    /// Returns whether requests are signed.
    pub fn is_signed(&self) -> bool {
        self.forwarding.is_signed
    }

    /// Makes one attempt, and returns the status of a successful response.
    pub async fn send(
        &self,
        event: &Received<'_>,
        head: &TemplatedHead,
        capture: &mut ResponseCapture,
    ) -> Result<StatusCode, FailedAttempt> {
        self.loops.check(event)?;
        let deadline = Instant::now() + self.settings.timeout;
        let (response, token) = self
            .send_authorized(|| self.request(event, head), deadline)
            .await?;
        let context = head.signed_context.as_deref().unwrap_or(&event.context);
        self.classify_response(response, token.as_deref(), Some(context), capture)
            .await
    }

    /// Gets a resource of at most `limit` bytes. `path` is appended to the URL.
    pub async fn get(&self, path: &str, limit: usize) -> Result<Response<Bytes>, FailedAttempt> {
        let request = || {
            let mut request =
                Request::get(self.url_with(append_target(&self.base_target(), path)?)?)
                    .body(Full::default())?;
            let headers = request.headers_mut();
            headers.extend([
                (USER_AGENT, USER_AGENT_VALUE),
                (
                    ACCEPT,
                    HeaderValue::from_static("application/json, */*;q=0.5"),
                ),
            ]);
            replace_headers(headers, &self.headers)?;
            Ok(request)
        };
        let deadline = Instant::now() + self.settings.timeout;
        let (response, token) = self.send_authorized(request, deadline).await?;
        if response.status().is_success() {
            response::read_whole(response, limit, deadline, &self.statuses).await
        } else {
            self.classify_response(
                response,
                token.as_deref(),
                None,
                &mut ResponseCapture::default(),
            )
            .await
            .map(|_| Response::default())
        }
    }

    /// Sends a request, with an access token if the destination needs one.
    async fn send_authorized(
        &self,
        request: impl Fn() -> BuiltRequest,
        deadline: Instant,
    ) -> Result<(Response<Incoming>, Option<Arc<Token>>), FailedAttempt> {
        let Some(tokens) = &self.tokens else {
            return Ok((self.send_request(request(), None, deadline).await?, None));
        };
        let mut token = Box::pin(tokens.current(deadline)).await?;
        let mut response = self.send_request(request(), Some(&token), deadline).await?;
        // The token may have been revoked before its expiry.
        if response.status() == StatusCode::UNAUTHORIZED {
            token = Box::pin(tokens.replace(&token, deadline)).await?;
            response = self.send_request(request(), Some(&token), deadline).await?;
        }
        Ok((response, Some(token)))
    }

    async fn classify_response(
        &self,
        response: Response<Incoming>,
        token: Option<&Token>,
        context: Option<&Context<'_>>,
        capture: &mut ResponseCapture,
    ) -> Result<StatusCode, FailedAttempt> {
        let masker = || {
            let mut masker = Cow::Borrowed(&self.masker);
            if let Some(token) = token {
                masker.to_mut().add_all(&token.masker);
            }
            if let Some(context) = context {
                crate::event_credentials::add(context, &mut masker);
            }
            masker
        };
        response::classify_response(response, &self.statuses, masker, now(), capture).await
    }

    async fn send_request(
        &self,
        request: BuiltRequest,
        token: Option<&Token>,
        deadline: Instant,
    ) -> Result<Response<Incoming>, FailedAttempt> {
        let mut request = request.map_err(|reason| {
            FailedAttempt::http(
                Failure::Permanent(format!("cannot build the request: {reason}")),
                Counting::Always,
                FailureCause::Request,
            )
        })?;
        if let Some(token) = token {
            request
                .headers_mut()
                .insert(AUTHORIZATION, token.header.clone());
        }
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

    fn base_target(&self) -> PathAndQuery {
        self.settings
            .url
            .path_and_query()
            .cloned()
            .unwrap_or(PathAndQuery::from_static("/"))
    }

    fn url_with(&self, target: PathAndQuery) -> Result<Uri, http::uri::InvalidUriParts> {
        let mut url = self.settings.url.clone().into_parts();
        url.path_and_query = Some(target);
        url.try_into()
    }

    /// Builds the request for an event, apart from its access token.
    pub fn request(&self, event: &Received<'_>, templated: &TemplatedHead) -> BuiltRequest {
        let base = match &templated.path {
            Some(path) => append_target(&self.base_target(), path)?,
            None => self.base_target(),
        };
        let mut head = self.forwarding.request(event, &base)?;
        replace_headers(&mut head.headers, &templated.headers)?;
        replace_headers(&mut head.headers, &self.headers)?;
        head.headers
            .try_insert(header::VIA, self.loops.via(event).try_into()?)?;
        let shared_body = &templated.shared_body;
        let body = if !self.copies_body() && shared_body.as_ptr_range() == event.body.as_ptr_range()
        {
            shared_body.clone()
        } else {
            with_fields(&event.body, &self.secret_fields)
                .ok_or("`template.secret_fields` needs a JSON object")?
                .into()
        };
        signing::sign(&mut head.headers, &self.secrets, event, &body, now())?;
        let mut request = Request::new(Full::from(body));
        *request.method_mut() = head.method;
        *request.uri_mut() = self.url_with(head.target)?;
        *request.headers_mut() = head.headers;
        Ok(request)
    }
}

/// A request, or the reason why it could not be built.
pub type BuiltRequest = Result<Request<Full<Bytes>>, Box<dyn Error + Send + Sync>>;

/// Sets the headers `own_headers`, and removes those that an application might mistake for them.
fn replace_headers(
    headers: &mut HeaderMap,
    own_headers: &HeaderMap,
) -> Result<(), http::header::MaxSizeReached> {
    if own_headers.is_empty() {
        return Ok(());
    }
    let is_own_header = |name: &str| {
        own_headers
            .keys()
            .any(|own_name| is_same_name(own_name.as_str(), name))
    };
    let spoofed_headers: Vec<_> = headers
        .keys()
        .filter(|name| is_own_header(name.as_str()))
        .cloned()
        .collect();
    for name in spoofed_headers {
        headers.remove(name);
    }
    own_headers
        .iter()
        .try_for_each(|(name, value)| headers.try_insert(name, value.clone()).map(drop))
}

/// Adds [`HttpOptions::secret_fields`] to a body. They come last, so that they override fields of the same name.
fn with_fields(body: &[u8], fields: &str) -> Option<Vec<u8>> {
    if fields.is_empty() {
        return Some(body.to_vec());
    }
    let start = body.trim_ascii().strip_suffix(b"}")?.trim_ascii();
    Some(
        [
            start,
            &fields.as_bytes()[usize::from(start == b"{")..],
            b"}",
        ]
        .concat(),
    )
}

impl ProviderApi for Http {
    fn fetch<'a>(
        &'a self,
        path: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Response<Bytes>, FailedAttempt>> {
        Box::pin(self.get(path, limit))
    }

    fn origin(&self) -> String {
        Self::origin(self)
    }

    fn limits(&self) -> &Pace {
        &self.pace
    }

    fn reset_connections(&self) {
        self.reconnect();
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
        self.send(event, &TemplatedHead::default(), response)
            .await
            .map(drop)
    }

    async fn try_deliver_templated(
        &self,
        event: &Received<'_>,
        head: &TemplatedHead,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        self.send(event, head, response).await.map(drop)
    }

    fn copies_body(&self) -> bool {
        !self.secret_fields.is_empty()
    }

    fn reconnect(&self) {
        self.client.reconnect();
        if let Some(tokens) = &self.tokens {
            tokens.client.reconnect();
        }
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
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests;
