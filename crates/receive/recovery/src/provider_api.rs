//! Sends requests to a provider's API at a limited rate, and repeats those that it limits or fails.
//!
//! An error never quotes a response, which may contain part of the credential.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hookgate_config::secret::SecretValue;
use hookgate_ingest::tenants::{Recovery, RecoverySettings};
use hookgate_interfaces::Backend;
use hookgate_net::address::FilteringResolver;
use hookgate_net::client::{ClientOptions, FailedStep, PooledClient};
use hookgate_net::fetch::FetchSettings;
use hookgate_net::tls;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::run::{RecoveryError, Run};

const TIMEOUT: Duration = Duration::from_mins(1);

/// GitHub's payloads have up to 25 MB.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// How often a request is repeated after a failure, and after a rate limit.
const MAX_RETRIES: u32 = 3;
const MAX_LIMITED_RETRIES: u32 = 8;

/// The number of redirects that one request follows.
const MAX_REDIRECTS: u32 = 3;

/// The longest wait for a rate limit, in seconds. GitHub's limits are per hour.
const MAX_WAIT_SECONDS: u64 = 3660;

/// Returns the value of `Authorization` at a time in seconds since the Unix epoch.
pub(super) type Signer = Box<dyn Fn(u64) -> Result<String, RecoveryError> + Send + Sync>;

pub(super) struct ProviderApi<'a> {
    settings: &'a RecoverySettings,
    pub credential: Arc<SecretValue>,
    /// Without one, the credential is the bearer token.
    pub signer: Option<Signer>,
    client: PooledClient<Empty<Bytes>>,
    next_at: Instant,
    /// The path of a renamed repository or organization, as a redirect has named it.
    moved_to: Option<String>,
}

/// The part of a webhook's path that follows its repository or organization.
const HOOKS: &str = "/hooks/";

/// Returns the time for which a response asks the client to wait, if it is a rate limit. `now` is in seconds.
fn rate_limit_delay(response: &Response<Bytes>, now: u64, retries: u32) -> Option<Duration> {
    let number = |name| {
        response
            .headers()
            .get(name)?
            .to_str()
            .ok()?
            .trim()
            .parse::<u64>()
            .ok()
    };
    let reset = number("x-ratelimit-reset").filter(|_| number("x-ratelimit-remaining") == Some(0));
    let requested_delay =
        number("retry-after").or(reset.map(|reset| reset.saturating_sub(now) + 1));
    let is_secondary = || String::from_utf8_lossy(response.body()).contains("secondary rate limit");
    let seconds = match response.status() {
        StatusCode::FORBIDDEN | StatusCode::TOO_MANY_REQUESTS if is_secondary() => {
            requested_delay.unwrap_or(60 << retries)
        }
        StatusCode::TOO_MANY_REQUESTS => requested_delay.unwrap_or(1 << retries),
        StatusCode::FORBIDDEN => requested_delay?,
        _ => return None,
    };
    Some(Duration::from_secs(seconds.clamp(1, MAX_WAIT_SECONDS)))
}

fn connection_error(step: FailedStep) -> RecoveryError {
    match step {
        FailedStep::Dns => "the provider's host name cannot be resolved",
        FailedStep::AddressFilter => "the provider's host has no public address\nhint: if that is intended, set `recover.allow_private`",
        FailedStep::Connect => "the connection to the provider failed",
        FailedStep::Proxy => "the connection through the proxy failed",
        FailedStep::Tls => "the TLS handshake with the provider failed\nhint: for a private authority, set `fetch.certificate_authorities`",
        FailedStep::Exchange => "the provider closed the connection",
    }
    .into()
}

/// Explains a status that is not a success.
pub(super) fn status_error(status: StatusCode) -> RecoveryError {
    let hint = match status.as_u16() {
        401 => {
            "\nhint: the credential is wrong, has expired or has been revoked; replace `recover.credential`"
        }
        403 => "\nhint: give the credential access to the webhook and its events",
        404 => "\nhint: check `recover.webhook`, and that the credential has access to it",
        301 | 302 | 307 | 308 => {
            "\nhint: a redirect is followed only within the API; update `recover.webhook` or `recover.api_url`"
        }
        _ => "",
    };
    RecoveryError(format!("the provider responded with {status}{hint}"))
}

pub(super) fn parse<'a, T: serde::Deserialize<'a>>(json: &'a [u8]) -> Result<T, RecoveryError> {
    serde_json::from_slice(json)
        .map_err(|_| "the provider's response does not have the expected form".into())
}

impl<'a> ProviderApi<'a> {
    pub fn new(recovery: &'a Recovery, fetch: &FetchSettings) -> Result<Self, RecoveryError> {
        // The reasons name files, which are not the tenant's concern.
        let credential = recovery
            .credential
            .clone()
            .map_err(|_| "the credential cannot be read\nhint: `hookgate check` shows why")?;
        let roots = fetch
            .roots()
            .map_err(|_| "`fetch.certificate_authorities` cannot be read")?;
        let settings = &recovery.settings;
        let options = ClientOptions {
            tls: tls::client_config(roots),
            https_only: !settings.allow_private,
            connect_timeout: Some(Duration::from_secs(10)),
            idle_timeout: TIMEOUT,
            user_timeout: None,
            proxy: fetch.proxy.clone(),
        };
        let resolver =
            FilteringResolver::new(settings.allow_private, "the host has no public address");
        Ok(Self {
            settings,
            credential,
            signer: None,
            client: options.build(resolver.with_overrides(fetch.addresses.clone())),
            next_at: Instant::now(),
            moved_to: None,
        })
    }

    fn request(
        &self,
        method: &Method,
        target: &str,
        now: u64,
    ) -> Result<Request<Empty<Bytes>>, RecoveryError> {
        let signed_token = self.signer.as_ref().map(|sign| sign(now)).transpose()?;
        let token = signed_token
            .as_ref()
            .map_or(self.credential.expose(), String::as_bytes);
        let token = token
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(token)
            .trim_ascii();
        let mut authorization = HeaderValue::from_bytes(&[b"Bearer ", token].concat())
            .map_err(|_| "the credential is not a token\nhint: with a GitHub App's private key, set `recover.app_id`")?;
        authorization.set_sensitive(true);
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/{target}", self.settings.api_url))
            .header(header::AUTHORIZATION, authorization)
            .header(header::ACCEPT, "application/json")
            .header(
                header::USER_AGENT,
                concat!("hookgate/", env!("CARGO_PKG_VERSION")),
            );
        if method == Method::POST {
            request = request.header(header::CONTENT_LENGTH, 0);
        }
        request
            .body(Empty::new())
            .map_err(|_| "the provider has named an invalid page".into())
    }

    async fn exchange(
        &self,
        request: Request<Empty<Bytes>>,
    ) -> Result<Response<Bytes>, RecoveryError> {
        let response = self.client.request(request).await;
        let (head, body) = response
            .map_err(|error| connection_error(FailedStep::from_error(&error)))?
            .into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body =
            body.map_err(|_| "the provider's response is incomplete, or larger than 32 MiB")?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Returns the target of a redirect below the API's URL. The credential is never sent anywhere else.
    fn redirect_target<'r>(&self, response: &'r Response<Bytes>) -> Option<&'r str> {
        let location = response.headers().get(header::LOCATION)?.to_str().ok()?;
        let target = location
            .strip_prefix(&self.settings.api_url)?
            .strip_prefix('/');
        target.filter(|target| response.status().is_redirection() && !target.contains(".."))
    }

    /// Like [`Self::send_with_retries`], but follows redirects within the API. Later requests go to the new place at once.
    pub async fn send(
        &mut self,
        run: &Run<'_, impl Backend>,
        method: Method,
        target: &str,
    ) -> Result<Response<Bytes>, RecoveryError> {
        let mut target = match self.moved_to.as_ref().zip(target.rsplit_once(HOOKS)) {
            Some((place, (_, rest))) => format!("{place}{HOOKS}{rest}"),
            None => target.to_owned(),
        };
        for _ in 0..MAX_REDIRECTS {
            let response = self.send_with_retries(run, &method, &target).await?;
            let Some(next) = self.redirect_target(&response) else {
                return Ok(response);
            };
            self.moved_to = next.rsplit_once(HOOKS).map(|(place, _)| place.to_owned());
            next.clone_into(&mut target);
        }
        self.send_with_retries(run, &method, &target).await
    }

    /// Returns a response that is neither a rate limit nor a temporary failure. `target` is below the API's URL.
    async fn send_with_retries(
        &mut self,
        run: &Run<'_, impl Backend>,
        method: &Method,
        target: &str,
    ) -> Result<Response<Bytes>, RecoveryError> {
        let (mut failures, mut limits) = (0, 0);
        loop {
            sleep_until(self.next_at).await;
            self.next_at = Instant::now() + self.settings.request_interval;
            let request = self.request(method, target, run.now() / 1000)?;
            run.set_awaits_response(true);
            let response = timeout(TIMEOUT, self.exchange(request)).await;
            run.set_awaits_response(!matches!(response, Ok(Ok(_))));
            let error = match response
                .unwrap_or_else(|_| Err("the provider did not respond in time".into()))
            {
                Ok(response) => match rate_limit_delay(&response, run.now() / 1000, limits) {
                    Some(_) if limits == MAX_LIMITED_RETRIES => {
                        return Err("the provider keeps limiting the rate of requests".into());
                    }
                    Some(wait) => {
                        limits += 1;
                        run.wait(wait).await;
                        continue;
                    }
                    None if response.status().is_server_error() => status_error(response.status()),
                    None => return Ok(response),
                },
                Err(error) => error,
            };
            if failures == MAX_RETRIES {
                return Err(error);
            }
            sleep(Duration::from_millis(500 << failures)).await;
            failures += 1;
        }
    }

    /// Gets a document, and returns it with the response's headers.
    pub async fn get<T: DeserializeOwned>(
        &mut self,
        run: &Run<'_, impl Backend>,
        target: &str,
    ) -> Result<(T, HeaderMap), RecoveryError> {
        let (head, body) = self.send(run, Method::GET, target).await?.into_parts();
        if !head.status.is_success() {
            return Err(status_error(head.status));
        }
        Ok((parse(&body)?, head.headers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_limit_is_distinguished_from_a_missing_permission() {
        let exhausted_headers = [
            ("x-ratelimit-remaining", "0"),
            ("x-ratelimit-reset", "1100"),
        ];
        for (status, headers, body, seconds) in [
            (403, &exhausted_headers[..], "", Some(101)),
            (
                403,
                &[
                    ("x-ratelimit-remaining", "9"),
                    ("x-ratelimit-reset", "1100"),
                ],
                "",
                None,
            ),
            (
                403,
                &[],
                "You have exceeded a secondary rate limit",
                Some(120),
            ),
            (403, &[("retry-after", "7")], "", Some(7)),
            (429, &[], "", Some(2)),
            (
                429,
                &[("retry-after", "999999")],
                "",
                Some(MAX_WAIT_SECONDS),
            ),
            (200, &exhausted_headers, "", None),
        ] {
            let response = headers.iter().fold(
                Response::builder().status(status),
                |response, (name, value)| response.header(*name, *value),
            );
            let wait = rate_limit_delay(&response.body(Bytes::from(body)).unwrap(), 1000, 1);
            assert_eq!(
                wait.map(|wait| wait.as_secs()),
                seconds,
                "{status} {headers:?}"
            );
        }
    }
}
