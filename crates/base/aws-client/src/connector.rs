//! The HTTP client for the AWS SDK, which limits how late an abandoned request can arrive.

use std::collections::HashMap;
use std::error::Error;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws_smithy_runtime_api::client::http::{
    HttpClient, HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpClient,
    SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_types::body::SdkBody;
use aws_smithy_types::date_time::{DateTime, Format as DateFormat};
use hookgate_net::address::FilteringResolver;
use hookgate_net::client::{ClientOptions, PooledClient};
use hookgate_net::proxy::Proxy;
use hookgate_net::tls;
use hookgate_process::clock::SharedClock;
use hookgate_process::clock::skew::ClockSkew;
use rustls::ClientConfig;

/// The resolution of the HTTP `Date` header.
const DATE_RESOLUTION: Duration = Duration::from_secs(1);

/// How long an idle connection is kept. AWS closes idle connections after about 20 s at the earliest. Closing them
/// sooner makes it rare that a request is sent on a connection that AWS has just closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// A failure after the connection was established, so AWS may have received the request.
#[derive(Debug)]
pub(crate) struct ResponseLost(Box<dyn Error + Send + Sync>);

impl fmt::Display for ResponseLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection ended before a response arrived")
    }
}

impl Error for ResponseLost {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.0.as_ref())
    }
}

/// The response did not arrive within the read timeout.
#[derive(Debug, thiserror::Error)]
#[error("timed out waiting for the response")]
struct ResponseTimeout;

pub(crate) type HyperClient = PooledClient<SdkBody>;
type Timeouts = (Option<Duration>, Option<Duration>);

/// Measures clock skew: the tracker that receives the `Date` of each response, and the local clock to compare it with.
pub type SkewMonitor = (Arc<ClockSkew>, SharedClock);

/// An HTTP client for the AWS SDK that keeps connections open for later requests.
pub struct AwsHttpClient {
    /// How long sent data may stay unacknowledged before the connection is closed.
    timeout: Duration,
    compared: Option<SkewMonitor>,
    tls: ClientConfig,
    proxy: Option<Proxy>,
    /// One connector for each pair of connect and read timeouts. The SDK uses very few different pairs.
    connectors: Mutex<HashMap<Timeouts, SharedHttpConnector>>,
}

impl fmt::Debug for AwsHttpClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AwsHttpClient").finish_non_exhaustive()
    }
}

impl AwsHttpClient {
    /// Creates a client that closes a connection if sent data stays unacknowledged for `timeout`.
    pub fn client(
        timeout: Duration,
        compared: Option<SkewMonitor>,
        proxy: Option<Proxy>,
    ) -> SharedHttpClient {
        SharedHttpClient::new(Self::new(timeout, compared, proxy))
    }

    pub(crate) fn new(
        timeout: Duration,
        compared: Option<SkewMonitor>,
        proxy: Option<Proxy>,
    ) -> Self {
        let roots = tls::shared_system_roots();
        if roots.is_empty()
            && let Err(error) = tls::try_system_roots()
        {
            tracing::warn!(%error, "no root certificates were found: TLS connections to AWS will fail");
        }
        let tls = tls::client_config(roots);
        Self {
            timeout,
            compared,
            tls,
            proxy,
            connectors: Mutex::default(),
        }
    }

    pub(crate) fn connector(
        &self,
        connect: Option<Duration>,
        read: Option<Duration>,
    ) -> AwsConnector {
        let options = ClientOptions {
            tls: self.tls.clone(),
            https_only: false,
            connect_timeout: connect,
            idle_timeout: IDLE_TIMEOUT,
            user_timeout: Some(self.timeout),
            proxy: self.proxy.clone(),
        };
        AwsConnector {
            client: options.build(FilteringResolver::unfiltered()),
            read,
            compared: self.compared.clone(),
        }
    }
}

impl HttpClient for AwsHttpClient {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        _: &RuntimeComponents,
    ) -> SharedHttpConnector {
        let timeouts = (settings.connect_timeout(), settings.read_timeout());
        let mut connectors = self
            .connectors
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let connector = connectors
            .entry(timeouts)
            .or_insert_with(|| SharedHttpConnector::new(self.connector(timeouts.0, timeouts.1)));
        connector.clone()
    }
}

#[derive(Clone)]
pub(crate) struct AwsConnector {
    pub client: HyperClient,
    read: Option<Duration>,
    compared: Option<SkewMonitor>,
}

impl fmt::Debug for AwsConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AwsConnector").finish_non_exhaustive()
    }
}

impl HttpConnector for AwsConnector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let connector = self.clone();
        HttpConnectorFuture::new(async move { connector.send(request).await })
    }
}

impl AwsConnector {
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, ConnectorError> {
        let request = request
            .try_into_http1x()
            .map_err(|error| ConnectorError::user(error.into()))?;
        let sent_at = self.compared.as_ref().map(|(_, clock)| clock.wall_ms());
        let response_future = self.client.request(request);
        let response_result = match self.read {
            Some(read) => tokio::time::timeout(read, response_future)
                .await
                .map_err(|_| {
                    ConnectorError::timeout(ResponseLost(ResponseTimeout.into()).into())
                })?,
            None => response_future.await,
        };
        let response = response_result.map_err(|error| {
            if error.is_connect() {
                ConnectorError::io(error.into()).never_connected()
            } else {
                ConnectorError::io(ResponseLost(error.into()).into())
            }
        })?;
        if let (Some((skew, clock)), Some(sent_at)) = (&self.compared, sent_at)
            && let Some(stamp) = parse_date_header(response.headers())
        {
            skew.observe(sent_at, clock.wall_ms(), stamp, DATE_RESOLUTION);
        }
        HttpResponse::try_from(response.map(SdkBody::from_body_1_x))
            .map_err(|error| ConnectorError::other(ResponseLost(error.into()).into(), None))
    }
}

/// Returns the `Date` header of a response, in milliseconds since the Unix epoch.
fn parse_date_header(headers: &http::HeaderMap) -> Option<u64> {
    let text = headers.get("date")?.to_str().ok()?;
    let date = DateTime::from_str(text, DateFormat::HttpDate).ok()?;
    u64::try_from(date.to_millis().ok()?).ok()
}
