//! The HTTPS client that fetches keys from providers.
//!
//! The client follows no redirects, never connects to a private address that DNS returns, and limits the size and
//! duration of a fetch. Addresses that the operator configures in `fetch.addresses` are used without this filter, which
//! allows private endpoints.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_net::address::FilteringResolver;
use hookgate_net::client::{ClientOptions, PooledClient};
use hookgate_net::proxy::Proxy;
use hookgate_net::{error_chain, tls};
use http::{HeaderMap, Request, StatusCode, header};
use http_body_util::{BodyExt, Empty, Limited};
use rustls::RootCertStore;

use super::{DocumentFetcher, FetchError, FetchFuture, FetchedDocument, MAX_DOCUMENT_BYTES};

/// The timeouts for connecting and for the whole request.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// How long an idle connection is kept for reuse.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// A [`DocumentFetcher`] that uses HTTPS.
pub struct HttpsFetcher {
    client: PooledClient<Empty<Bytes>>,
}

impl HttpsFetcher {
    /// Creates a client that trusts `roots`. Hosts in `addresses` resolve to the given address instead of through DNS,
    /// and are never reached through `proxy`.
    pub fn new(
        roots: RootCertStore,
        addresses: HashMap<String, SocketAddr>,
        proxy: Option<Proxy>,
    ) -> Self {
        let rejection =
            "the host has no public address; list private endpoints in `fetch.addresses`";
        let resolver = FilteringResolver::new(false, rejection).with_overrides(addresses);
        Self::with_resolver(roots, resolver, proxy)
    }

    pub(super) fn with_resolver(
        roots: RootCertStore,
        resolver: FilteringResolver,
        proxy: Option<Proxy>,
    ) -> Self {
        let options = ClientOptions {
            tls: tls::client_config(roots),
            https_only: true,
            connect_timeout: Some(CONNECT_TIMEOUT),
            idle_timeout: IDLE_TIMEOUT,
            user_timeout: None,
            proxy,
        };
        Self {
            client: options.build(resolver),
        }
    }

    async fn send_request(&self, url: &str) -> Result<FetchedDocument, FetchError> {
        let rejection =
            |error: http::Error| FetchError::Rejected(format!("the URL is invalid: {error}"));
        let user_agent = concat!("hookgate/", env!("CARGO_PKG_VERSION"));
        let request = Request::get(url).header(header::USER_AGENT, user_agent);
        let request = request.body(Empty::new()).map_err(rejection)?;
        let unavailable =
            |error: &dyn std::error::Error| FetchError::Unavailable(error_chain(error));
        let response = self.client.request(request).await;
        let response = response.map_err(|error| unavailable(&error))?;
        let status = response.status();
        if !status.is_success() {
            return Err(status_error(status));
        }
        let max_age = max_age(response.headers());
        let body = Limited::new(response.into_body(), MAX_DOCUMENT_BYTES)
            .collect()
            .await;
        let body =
            body.map_err(
                |error| match error.downcast_ref::<http_body_util::LengthLimitError>() {
                    Some(_) => FetchError::Rejected(format!(
                        "the document is larger than {MAX_DOCUMENT_BYTES} bytes"
                    )),
                    None => unavailable(error.as_ref()),
                },
            )?;
        Ok(FetchedDocument {
            body: body.to_bytes(),
            max_age,
        })
    }
}

impl DocumentFetcher for HttpsFetcher {
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a> {
        Box::pin(async move {
            let timeout_error =
                |_| FetchError::Unavailable(format!("no response within {REQUEST_TIMEOUT:?}"));
            tokio::time::timeout(REQUEST_TIMEOUT, self.send_request(url))
                .await
                .map_err(timeout_error)?
        })
    }
}

fn status_error(status: StatusCode) -> FetchError {
    let message = format!("the host responded with {status}");
    match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => {
            FetchError::Unavailable(message)
        }
        status if status.is_server_error() => FetchError::Unavailable(message),
        _ => FetchError::Rejected(message),
    }
}

/// Returns the `max-age` directive of the `Cache-Control` header.
fn max_age(headers: &HeaderMap) -> Option<Duration> {
    let control = headers.get(header::CACHE_CONTROL)?.to_str().ok()?;
    let mut max_ages = control
        .split(',')
        .filter_map(|part| part.trim().strip_prefix("max-age="));
    let seconds = max_ages.next_back()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}
