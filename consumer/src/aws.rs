//! How this program comes to AWS, or to what stands in for it: TLS by rustls with ring, bounded calls, and credentials from
//! where every program that uses AWS has them, unless an access key is given.

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_sqs::config::{Credentials, SharedCredentialsProvider};
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};

/// How long connecting may take.
const CONNECT: Duration = Duration::from_secs(10);

/// An access key. Its secret is shown nowhere.
#[derive(Clone)]
pub struct AccessKey {
    /// The id.
    pub id: String,
    /// The secret.
    pub secret: zeroize::Zeroizing<String>,
}

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AccessKey({}, withheld)", self.id)
    }
}

/// Where a service is, and how it is called.
pub struct ClientSettings<'a> {
    /// The region; none takes the environment's.
    pub region: Option<&'a str>,
    /// The endpoint; none takes AWS's own.
    pub endpoint: Option<&'a str>,
    /// Who asks; none takes the environment's credentials.
    pub key: Option<AccessKey>,
    /// How long a call may take, its retries included.
    pub timeout: Duration,
    /// Which calls are made again here rather than by who makes them.
    pub retry: RetryConfig,
}

impl ClientSettings<'_> {
    /// Reads the environment, and puts together what clients are made of.
    pub async fn config(self) -> SdkConfig {
        let client = Builder::new()
            .tls_provider(Provider::Rustls(CryptoMode::Ring))
            .build_https();
        let timeouts = TimeoutConfig::builder()
            .operation_timeout(self.timeout)
            .connect_timeout(CONNECT)
            .build();
        let mut loader = aws_config::defaults(BehaviorVersion::latest())
            .http_client(client)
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

/// Former name of [`ClientSettings`].
#[deprecated(note = "renamed to `ClientSettings`")]
pub type Calls<'a> = ClientSettings<'a>;
