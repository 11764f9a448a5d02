//! Obtains access tokens with the OAuth 2.0 client credentials grant (RFC 6749, section 4.4), and caches them.
//!
//! One attempt fetches a token, and concurrent attempts share its result. Error messages quote nothing from the token
//! endpoint but a standard error code, because a response may contain a token or repeat the client secret.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
pub use hookgate_config::schema::ClientAuthentication;
use hookgate_interfaces::failure::Failure;
use hookgate_mask::Masker;
use hookgate_net::forward::USER_AGENT_VALUE;
use hookgate_policy::outcome::{Counting, FailedAttempt, FailureCause};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderValue, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use super::lazy_client::LazyClient;
use super::transport;

/// All but the unreserved characters of RFC 3986.
const RESERVED_CHARS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The timeout for a token request. It is at most half of the destination's timeout, which includes it.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a token response, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The lifetime of a token whose response states none.
const DEFAULT_LIFETIME: Duration = Duration::from_hours(1);

/// The longest time for which a token is used.
const MAX_LIFETIME: Duration = Duration::from_hours(24);

/// The delay after a failed renewal, while the current token is still valid.
const RENEWAL_DELAY: Duration = Duration::from_secs(5);

/// The error codes of RFC 6749, section 5.2, and others that common servers use.
const ERROR_CODES: [&str; 9] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
    "invalid_target",
    "invalid_resource",
    "access_denied",
];

/// The settings from which token requests are built.
pub struct OAuth2Settings {
    /// The token endpoint.
    pub token_url: Uri,
    /// The client's id.
    pub client_id: String,
    /// The client's secret.
    pub client_secret: Zeroizing<Vec<u8>>,
    /// The scopes to request.
    pub scopes: Vec<String>,
    /// Additional form fields of the token request.
    pub parameters: BTreeMap<String, String>,
    /// How the id and the secret are sent.
    pub authentication: ClientAuthentication,
}

impl OAuth2Settings {
    fn request(&self) -> http::Result<Request<Full<Bytes>>> {
        let url_encode = |text: &[u8]| percent_encode(text, RESERVED_CHARS).to_string();
        let mut request = Request::post(transport::without_credentials(self.token_url.clone()))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json")
            .header(USER_AGENT, USER_AGENT_VALUE);
        let id = self.client_id.as_bytes();
        let secret = &self.client_secret[..];
        let scope = self.scopes.join(" ");
        let mut form = vec![("grant_type", &b"client_credentials"[..])];
        form.extend((!scope.is_empty()).then_some(("scope", scope.as_bytes())));
        form.extend(
            self.parameters
                .iter()
                .map(|(name, value)| (&**name, value.as_bytes())),
        );
        match self.authentication {
            ClientAuthentication::Body => {
                form.extend([("client_id", id), ("client_secret", secret)]);
            }
            ClientAuthentication::Basic => {
                let id_and_secret =
                    Zeroizing::new(format!("{}:{}", url_encode(id), url_encode(secret)));
                request = request.header(
                    AUTHORIZATION,
                    format!("Basic {}", BASE64.encode(id_and_secret.as_bytes())),
                );
            }
        }
        let form = form
            .into_iter()
            .map(|(name, value)| format!("{}={}", url_encode(name.as_bytes()), url_encode(value)));
        request.body(Full::from(form.collect::<Vec<_>>().join("&")))
    }
}

/// An access token.
pub(super) struct Token {
    /// The value of the `Authorization` header.
    pub header: HeaderValue,
    pub masker: Masker,
    renew_at: Instant,
    expires_at: Instant,
}

impl Token {
    /// Parses the response to a request that was sent at `sent`.
    fn parse(status: StatusCode, body: &[u8], sent: Instant) -> Result<Self, String> {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        if !status.is_success() {
            let code = ERROR_CODES.iter().find(|code| json["error"] == **code);
            return Err(code.map_or(status.to_string(), |code| format!("{status} ({code})")));
        }
        let token = json["access_token"]
            .as_str()
            .filter(|token| !token.is_empty());
        let token = token.ok_or("the response is not JSON with an `access_token`")?;
        if json["token_type"]
            .as_str()
            .is_some_and(|kind| !kind.eq_ignore_ascii_case("bearer"))
        {
            return Err("the token is not a bearer token".into());
        }
        let header = HeaderValue::try_from(format!("Bearer {token}"));
        let mut header = header.map_err(|_| "the token is not valid in a header")?;
        header.set_sensitive(true);
        // Some servers send the number as a string.
        let seconds = &json["expires_in"];
        let seconds = seconds.as_f64().or_else(|| seconds.as_str()?.parse().ok());
        let lifetime = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let lifetime = lifetime
            .filter(|value| !value.is_zero())
            .unwrap_or(DEFAULT_LIFETIME)
            .min(MAX_LIFETIME);
        let mut masker = Masker::default();
        masker.add_secret(token.as_bytes());
        Ok(Self {
            header,
            masker,
            renew_at: sent + lifetime * 3 / 4,
            expires_at: sent + lifetime,
        })
    }
}

/// The access token of one destination.
pub(super) struct TokenSource {
    settings: OAuth2Settings,
    pub client: LazyClient,
    timeout: Duration,
    cached: Mutex<Option<Arc<Token>>>,
    /// Locked during a token request. Holds the time and the reason of the latest failure.
    fetching: tokio::sync::Mutex<Option<(Instant, String)>>,
}

impl TokenSource {
    pub fn new(settings: OAuth2Settings, client: LazyClient, attempt_timeout: Duration) -> Self {
        Self {
            settings,
            client,
            timeout: TIMEOUT.min(attempt_timeout / 2),
            cached: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
        }
    }

    /// Returns a valid token. When its renewal is due, one attempt renews it while the others keep using it.
    pub async fn current(&self, deadline: Instant) -> Result<Arc<Token>, FailedAttempt> {
        let Some(token) = self.valid_token() else {
            return self.obtain_token(deadline).await;
        };
        if token.renew_at <= Instant::now()
            && let Ok(mut failure) = self.fetching.try_lock()
            && failure
                .as_ref()
                .is_none_or(|(at, _)| at.elapsed() >= RENEWAL_DELAY)
        {
            let renewal_result = self.fetch(&mut failure).await;
            return renewal_result.or_else(|reason| {
                self.valid_token()
                    .ok_or_else(|| unavailable_failure(&reason))
            });
        }
        Ok(token)
    }

    /// Discards a token that the destination has rejected, and returns its successor.
    pub async fn replace(
        &self,
        rejected: &Arc<Token>,
        deadline: Instant,
    ) -> Result<Arc<Token>, FailedAttempt> {
        self.lock_cached_token()
            .take_if(|token| Arc::ptr_eq(token, rejected));
        self.obtain_token(deadline).await
    }

    /// Waits for the token request in progress, or else makes one.
    async fn obtain_token(&self, deadline: Instant) -> Result<Arc<Token>, FailedAttempt> {
        let requested_at = Instant::now();
        let token_result = timeout_at(deadline, async {
            let mut last_failure = self.fetching.lock().await;
            match (self.valid_token(), &*last_failure) {
                (Some(token), _) => Ok(token),
                (None, Some((at, reason))) if *at > requested_at => Err(reason.clone()),
                (None, _) => self.fetch(&mut last_failure).await,
            }
        });
        let token_result = token_result
            .await
            .unwrap_or_else(|_| Err("the attempt timed out".into()));
        token_result.map_err(|reason| unavailable_failure(&reason))
    }

    /// Requests a token, and stores either the token or the failure.
    async fn fetch(&self, failure: &mut Option<(Instant, String)>) -> Result<Arc<Token>, String> {
        let sent_at = Instant::now();
        let fetch_result = timeout_at(sent_at + self.timeout, self.request_token(sent_at)).await;
        let fetch_result =
            fetch_result.unwrap_or_else(|_| Err(format!("no response within {:?}", self.timeout)));
        *failure = fetch_result
            .as_ref()
            .err()
            .map(|reason| (Instant::now(), reason.clone()));
        let token = Arc::new(fetch_result?);
        *self.lock_cached_token() = Some(Arc::clone(&token));
        Ok(token)
    }

    async fn request_token(&self, sent: Instant) -> Result<Token, String> {
        let request = self.settings.request().map_err(|error| error.to_string())?;
        let response = self.client.request(request).await;
        let response =
            response.map_err(|error| transport::describe(&error, &self.settings.token_url).1)?;
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES)
            .collect()
            .await;
        let body = body
            .map_err(|_| format!("the response ({status}) is incomplete or larger than 64 KiB"))?;
        Token::parse(status, &body.to_bytes(), sent)
    }

    fn valid_token(&self) -> Option<Arc<Token>> {
        self.lock_cached_token()
            .clone()
            .filter(|token| Instant::now() < token.expires_at)
    }

    fn lock_cached_token(&self) -> MutexGuard<'_, Option<Arc<Token>>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// No event is to blame for a missing token, so the destination counts as unavailable.
fn unavailable_failure(reason: &str) -> FailedAttempt {
    FailedAttempt::http(
        Failure::unavailable(format!("no access token from `oauth2.token_url`: {reason}")),
        Counting::Never,
        FailureCause::Token,
    )
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::http::transport::Transport;

    /// Returns a source whose endpoint issues `1` and `2`, each for 100 seconds, and then stops.
    async fn test_token_source() -> TokenSource {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = OAuth2Settings {
            token_url: format!("http://{}/", listener.local_addr().unwrap())
                .parse()
                .unwrap(),
            client_id: "id".into(),
            client_secret: b"secret".to_vec().into(),
            scopes: Vec::new(),
            parameters: BTreeMap::new(),
            authentication: ClientAuthentication::Basic,
        };
        tokio::spawn(async move {
            for n in 1..=2 {
                let mut stream = listener.accept().await?.0;
                let mut request = Vec::new();
                while !request.ends_with(b"client_credentials") {
                    request.push(stream.read_u8().await?);
                }
                let response = format!(
                    "HTTP/1.1 200 OK\r\n\r\n{{\"access_token\":\"{n}\",\"expires_in\":100}}"
                );
                stream.write_all(response.as_bytes()).await?;
            }
            std::io::Result::Ok(())
        });
        TokenSource::new(
            settings,
            Transport::default().client(TIMEOUT, true),
            2 * TIMEOUT,
        )
    }

    #[tokio::test]
    async fn a_token_is_renewed_before_it_expires_and_outlasts_a_failed_renewal() {
        let source = test_token_source().await;
        for (seconds, expected) in [
            (0, Some("1")),
            (60, Some("1")),
            (20, Some("2")),
            (80, Some("2")),
            (30, None),
        ] {
            tokio::time::pause();
            tokio::time::advance(Duration::from_secs(seconds)).await;
            tokio::time::resume();
            let token = source.current(Instant::now() + TIMEOUT).await.ok();
            let token = token
                .as_ref()
                .and_then(|current| current.header.to_str().ok()?.strip_prefix("Bearer "));
            assert_eq!(token, expected, "{seconds} s later");
        }
    }
}
