//! Configuration, connections and error classification for AWS clients.
//!
//! The SDK's automatic retries are disabled, because only the caller knows whether a retry is safe. For example, the
//! gateway first compares claim tokens and checks leases.
//!
//! A request whose connection was closed must not reach AWS later than the timeout. Data that is still unacknowledged
//! by then is therefore discarded (`TCP_USER_TIMEOUT`). The SDK's default HTTP client has no such limit, so
//! [`AwsHttpClient`] replaces it.

pub mod blocking;
pub mod client;
mod connector;
pub mod endpoint;
mod error;
pub mod probe;
pub mod reader;
pub mod s3;
pub mod secret_cache;
pub mod secrets;
mod signer;
pub mod sigv4;

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::stalled_stream_protection::StalledStreamProtectionConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, ConfigLoader, Region, SdkConfig};
pub use connector::{AwsHttpClient, SkewMonitor};
pub use endpoint::queue_region;
pub use error::{CallFailure, failure, is_throttle};
use hookgate_net::proxy::Proxy;
pub use signer::CachingSigner;

/// The maximum number of entries in a batch request (an SQS quota).
pub const MAX_SQS_BATCH_ENTRIES: usize = 10;

/// The lower bound of the SDK's operation timeout. Callers apply shorter timeouts to time-critical calls.
const MIN_OPERATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The region, endpoint and proxy that AWS clients use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AwsSettings {
    /// The region. If `None`, the region is read from the environment.
    pub region: Option<String>,
    /// An endpoint for all services, such as the URL of an emulator. If `None`, the SDK chooses the endpoints.
    pub endpoint: Option<String>,
    /// The forward proxy, if any.
    pub proxy: Option<Proxy>,
}

/// Loads the configuration for AWS clients. Credentials come from the environment, a profile, the container or the
/// instance, in that order.
pub async fn configuration(settings: &AwsSettings, timeout: Duration) -> SdkConfig {
    // Time-critical calls have shorter timeouts at their call sites. These limits keep all other calls from waiting
    // forever.
    let limits = CallLimits {
        connect: timeout,
        unacknowledged: timeout,
        operation: MIN_OPERATION_TIMEOUT.max(3 * timeout),
        retry: RetryConfig::disabled(),
    };
    loader(settings, limits)
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .load()
        .await
}

/// The timeouts and the retry policy of an AWS client.
#[derive(Debug)]
pub struct CallLimits {
    /// The timeout for establishing a connection.
    pub connect: Duration,
    /// How long sent data may stay unacknowledged.
    pub unacknowledged: Duration,
    /// The timeout for one operation. If it may be retried, an attempt gets half, so that a stalled one leaves time for the next.
    pub operation: Duration,
    /// The SDK's retry policy.
    pub retry: RetryConfig,
}

/// Starts the configuration of any AWS client with the region, the endpoint, the HTTP client, timeouts and retries.
pub fn loader(settings: &AwsSettings, limits: CallLimits) -> ConfigLoader {
    let http = AwsHttpClient::client(limits.unacknowledged, None, settings.proxy.clone());
    let mut timeouts = TimeoutConfig::builder()
        .connect_timeout(limits.connect)
        .operation_timeout(limits.operation);
    if limits.retry.max_attempts() > 1 {
        // A smaller part could be too short for loading the credentials, which happens within the attempt.
        timeouts = timeouts.operation_attempt_timeout(limits.operation / 2);
    }
    let mut loader = aws_config::defaults(BehaviorVersion::latest())
        .http_client(http)
        .timeout_config(timeouts.build())
        .retry_config(limits.retry);
    if let Some(region) = &settings.region {
        loader = loader.region(Region::new(region.clone()));
    }
    if let Some(endpoint) = &settings.endpoint {
        loader = loader.endpoint_url(endpoint);
    }
    loader
}
