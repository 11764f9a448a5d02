//! Configures clients for AWS or a compatible service. Clients use rustls with ring, have timeouts, and use the default
//! AWS credential chain unless an access key is given.

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_sqs::config::{Credentials, SharedCredentialsProvider, SharedHttpClient};
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use hookgate_aws::AwsHttpClient;
use hookgate_net::proxy::Proxy;

/// The timeout for establishing a connection.
const CONNECT: Duration = Duration::from_secs(10);

/// An AWS access key. The `Debug` output omits the secret.
#[derive(Clone)]
pub struct AccessKey {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: zeroize::Zeroizing<String>,
}

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AccessKey({}, withheld)", self.id)
    }
}

/// The endpoint, credentials, timeout and retry policy of an AWS client.
pub struct ClientSettings<'a> {
    /// The AWS region. `None` uses the region from the environment.
    pub region: Option<&'a str>,
    /// The endpoint URL. `None` uses the default AWS endpoint.
    pub endpoint: Option<&'a str>,
    /// The access key. `None` uses the default AWS credential chain.
    pub key: Option<AccessKey>,
    /// The timeout for one operation, including its retries.
    pub timeout: Duration,
    /// The SDK's retry policy. Disable retries if the caller retries failed operations itself.
    pub retry: RetryConfig,
}

impl ClientSettings<'_> {
    /// Builds the SDK configuration from these settings and the environment.
    pub async fn config(self) -> SdkConfig {
        self.config_through(None).await
    }

    /// Like [`Self::config`], with `aws.proxy`.
    #[doc(hidden)]
    pub async fn config_through(self, proxy: Option<Proxy>) -> SdkConfig {
        let timeouts = TimeoutConfig::builder()
            .operation_timeout(self.timeout)
            .connect_timeout(CONNECT)
            .build();
        let mut loader = aws_config::defaults(BehaviorVersion::latest())
            .http_client(http_client(self.timeout, proxy))
            .retry_config(self.retry)
            .timeout_config(timeouts);
        if let Some(region) = self.region {
            loader = loader.region(Region::new(region.to_owned()));
        }
        if let Some(endpoint) = self.endpoint {
            loader = loader.endpoint_url(endpoint);
        }
        if let Some(key) = self.key {
            let of = Credentials::new(key.id, key.secret.as_str(), None, None, "worker.toml");
            loader = loader.credentials_provider(SharedCredentialsProvider::new(of));
        }
        loader.load().await
    }
}

/// Creates an HTTP client with its own connections.
pub fn http_client(timeout: Duration, proxy: Option<Proxy>) -> SharedHttpClient {
    match proxy {
        Some(_) => AwsHttpClient::client(timeout, None, proxy),
        None => Builder::new()
            .tls_provider(Provider::Rustls(CryptoMode::Ring))
            .build_https(),
    }
}
