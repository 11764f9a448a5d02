//! Configures clients for AWS or a compatible service. Clients use rustls with ring, have timeouts, and use the default
//! AWS credential chain unless an access key is given.

use std::time::Duration;

use aws_config::SdkConfig;
use aws_config::retry::RetryConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::SharedCredentialsProvider;
use hookgate_net::proxy::Proxy;

use crate::{AwsSettings, CallLimits};

/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// The timeout for one operation, including its retries. With retries, one attempt gets half of it.
    pub timeout: Duration,
    /// The SDK's retry policy. Disable retries if the caller retries failed operations itself.
    pub retry: RetryConfig,
}

impl ClientSettings<'_> {
    /// Builds the SDK configuration from these settings and the environment.
    pub async fn config(self) -> SdkConfig {
        self.config_with_proxy(None).await
    }

    /// Like [`Self::config`], with `aws.proxy`.
    pub async fn config_with_proxy(self, proxy: Option<Proxy>) -> SdkConfig {
        let limits = CallLimits {
            connect: CONNECT_TIMEOUT,
            unacknowledged: self.timeout,
            operation: self.timeout,
            retry: self.retry,
        };
        let settings = AwsSettings {
            region: self.region.map(str::to_owned),
            endpoint: self.endpoint.map(str::to_owned),
            proxy,
        };
        let mut loader = crate::loader(&settings, limits);
        if let Some(key) = self.key {
            let credentials = Credentials::new(key.id, key.secret.as_str(), None, None, "hookgate");
            loader = loader.credentials_provider(SharedCredentialsProvider::new(credentials));
        }
        loader.load().await
    }
}
