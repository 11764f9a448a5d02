//! A destination that posts events over HTTP. A request has the original body, CloudEvents headers, a Standard Webhooks
//! signature and an idempotency key. The `response` module classifies the response.
//!
//! Redirects are never followed, private addresses are rejected unless allowed, and only a limited part of the response
//! body is read.

mod response;

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use data_encoding::BASE64;
use hookgate_message::Received;
use hookgate_net::client::{ClientOptions, PooledClient};
use hookgate_net::tls;
use http::{HeaderValue, Method, Request, Uri};
use http_body_util::Full;
use ring::hmac;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::Deliver;
use super::address::{Resolver, is_public};
use super::pace::Pace;
use crate::outcome::{Failure, chain};

/// How long an idle connection is kept open for reuse.
const IDLE: Duration = Duration::from_secs(30);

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

/// The error returned when the settings or secrets of an HTTP destination are invalid.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// A secret is shorter than 16 bytes. Contains the secret's length.
    #[error(
        "the secret has {0} bytes, but at least 16 are required\n\
         hint: generate a secret with `echo whsec_$(openssl rand -base64 32)`"
    )]
    Short(usize),
    /// A secret starts with `whsec_`, but the rest is not valid base64.
    #[error("the secret starts with `whsec_`, but the rest is not valid base64")]
    NotBase64,
    /// The URL's host is not a public address, and private addresses are not allowed.
    #[error(
        "{0} is not a public address\n\
         hint: if this is intended, set `allow_private = true`, or add `--allow-private` to `--to`"
    )]
    Private(String),
}

/// A signing secret. The `Debug` output omits its value.
pub struct Secret(hmac::Key);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(withheld)")
    }
}

impl Secret {
    /// Parses a secret in the Standard Webhooks format, which is `whsec_` followed by base64. Any other value is used
    /// as the key unchanged.
    pub fn new(text: &[u8]) -> Result<Self, HttpError> {
        let bytes = match text.strip_prefix(b"whsec_") {
            Some(encoded) => BASE64.decode(encoded).map_err(|_| HttpError::NotBase64)?,
            None => text.to_vec(),
        };
        let bytes = Zeroizing::new(bytes);
        match bytes.len() {
            length if length < 16 => Err(HttpError::Short(length)),
            _ => Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &bytes))),
        }
    }

    fn sign(&self, id: &str, at: u64, body: &[u8]) -> String {
        let mut context = hmac::Context::with_key(&self.0);
        context.update(format!("{id}.{at}.").as_bytes());
        context.update(body);
        format!("v1,{}", BASE64.encode(context.sign().as_ref()))
    }
}

pub(super) type HttpClient = PooledClient<Full<Bytes>, Resolver>;

/// Creates a client that trusts the system's certificate authorities.
pub(super) fn http_client(connect_timeout: Duration, allow_private: bool) -> HttpClient {
    let options = ClientOptions {
        tls: tls::client_config(tls::system_roots()),
        https_only: false,
        connect_timeout: Some(connect_timeout),
        idle_timeout: IDLE,
        user_timeout: None,
    };
    options.build(Resolver {
        allows_private: allow_private,
    })
}

/// A destination that posts each event to a URL.
pub struct Http {
    settings: HttpSettings,
    secrets: Vec<Secret>,
    client: HttpClient,
    pace: Pace,
}

impl Http {
    /// Creates the destination. Each request is signed with all of the secrets, which allows a secret to be rotated.
    pub fn new(settings: HttpSettings, secrets: Vec<Secret>) -> Result<Self, HttpError> {
        let host = settings.url.host().unwrap_or_default();
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        if let Ok(address) = bare.parse()
            && !settings.allow_private
            && !is_public(address)
        {
            return Err(HttpError::Private(host.to_owned()));
        }
        Ok(Self {
            pace: Pace::new(settings.max_concurrent, settings.max_per_second),
            client: http_client(settings.connect_timeout, settings.allow_private),
            settings,
            secrets,
        })
    }

    fn request(&self, event: &Received<'_>) -> Result<Request<Full<Bytes>>, Failure> {
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(self.settings.url.clone())
            .header(
                "user-agent",
                concat!("hookgate-worker/", env!("CARGO_PKG_VERSION")),
            );
        // Skip values that are not valid in a header. Some values are unmodified text from the sender.
        for (name, value) in event.headers() {
            if let Ok(value) = HeaderValue::from_str(&value) {
                request = request.header(name, value);
            }
        }
        if !self.secrets.is_empty() {
            let effect = event.idempotency_key();
            let at = now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs();
            let signatures = self.secrets.iter();
            let signatures: Vec<String> = signatures
                .map(|secret| secret.sign(&effect, at, &event.body))
                .collect();
            request = request
                .header("webhook-id", &effect)
                .header("webhook-timestamp", at)
                .header("webhook-signature", signatures.join(" "));
        }
        let body = Full::new(Bytes::copy_from_slice(&event.body));
        let request = request.body(body);
        request.map_err(|error| Failure::Permanent(format!("cannot build the request: {error}")))
    }
}

impl Deliver for Http {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        let within = self.settings.timeout;
        match timeout(within, self.client.request(self.request(event)?)).await {
            Ok(Ok(answer)) => response::judge(answer, now()).await,
            Ok(Err(error)) if error.is_connect() => {
                let cause = std::error::Error::source(&error).unwrap_or(&error);
                let host = self.settings.url.host().unwrap_or_default();
                let reason = format!("no connection to {host}: {}", chain(cause));
                Err(Failure::Unavailable {
                    reason,
                    after: None,
                })
            }
            Ok(Err(error)) => Err(Failure::transient(chain(&error))),
            Err(_) => Err(Failure::transient(format!("no response within {within:?}"))),
        }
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
