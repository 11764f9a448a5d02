//! The HTTP client for an ACME server.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hookgate_net::address::FilteringResolver;
use hookgate_net::client::{ClientOptions, PooledClient};
use hookgate_net::proxy::Proxy;
use hookgate_net::tls;
use http::header::{RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::Limited;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};

use super::{AcmeError, AcmeSettings};

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A client for one order or query. Times are in seconds since the Unix epoch.
#[derive(Clone)]
pub(super) struct AcmeClient {
    pool: PooledClient<BodyWrapper<Bytes>>,
    started_at: u64,
    retry_at: Arc<AtomicU64>,
}

impl AcmeClient {
    pub fn new(settings: &AcmeSettings, proxy: Option<Proxy>, now: u64) -> Result<Self, AcmeError> {
        let options = ClientOptions {
            tls: tls::client_config(settings.roots()?),
            https_only: true,
            connect_timeout: Some(Duration::from_secs(10)),
            idle_timeout: Duration::from_secs(5),
            user_timeout: None,
            proxy,
        };
        Ok(Self {
            pool: options.build(FilteringResolver::unfiltered()),
            started_at: now,
            retry_at: Arc::default(),
        })
    }

    /// Returns the time that the latest response has named in `Retry-After`, or 0.
    pub fn retry_at(&self) -> u64 {
        self.retry_at.load(Relaxed)
    }
}

/// Converts `Retry-After`, which is a number of seconds or a date, to a time.
pub(super) fn retry_time(headers: &HeaderMap, now: u64) -> Option<u64> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    if let Ok(seconds) = text.parse() {
        return Some(now.saturating_add(seconds));
    }
    let date = httpdate::parse_http_date(text).ok()?;
    Some(date.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

impl HttpClient for AcmeClient {
    fn request(
        &self,
        mut request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        request.headers_mut().insert(
            USER_AGENT,
            HeaderValue::from_static(concat!("hookgate/", env!("CARGO_PKG_VERSION"))),
        );
        let client = self.clone();
        Box::pin(async move {
            let response = client.pool.request(request).await;
            let response = response.map_err(|error| Error::Other(error.into()))?;
            let retry_at = retry_time(response.headers(), client.started_at);
            client.retry_at.store(retry_at.unwrap_or(0), Relaxed);
            Ok(response
                .map(|body| Limited::new(body, MAX_RESPONSE_BYTES))
                .into())
        })
    }
}
