//! What the clients of AWS share: configuration, connections, and what an error says of the request.
//!
//! The SDK never retries by itself: the protocol's retries compare tokens and look at leases. A request whose
//! connection is closed must not arrive later than the timeout, so unacknowledged bytes are given up by then
//! (TCP_USER_TIMEOUT); the SDK's own connections offer no such bound, which is why there are others here.

pub mod blocking;
mod connector;
mod error;
pub mod reader;
pub mod s3;
pub mod secret_cache;
pub mod secrets;
pub mod sigv4;

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::stalled_stream_protection::StalledStreamProtectionConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region, SdkConfig};

pub use connector::{AwsHttpClient, SkewMonitor};
pub use error::{CallFailure, failure, is_throttle};

/// How long any call waits for its answer. Claims, settlements and sends have tighter bounds of their own.
const SILENCE: Duration = Duration::from_secs(5);

/// Where AWS is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AwsSettings {
    /// The region; none takes the environment's.
    pub region: Option<String>,
    /// The endpoint of all services, for stand-ins; none takes AWS's own.
    pub endpoint: Option<String>,
}

/// Returns the configuration of the clients of AWS: credentials from the environment, a profile, the container or the
/// instance, in that order.
pub async fn configuration(settings: &AwsSettings, timeout: Duration) -> SdkConfig {
    // Claims and sends are given up sooner, by who makes them; nothing else may wait for ever.
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(timeout)
        .operation_timeout(SILENCE.max(3 * timeout))
        .build();
    let mut loader = aws_config::defaults(BehaviorVersion::latest())
        .retry_config(RetryConfig::disabled())
        .timeout_config(timeouts)
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .http_client(AwsHttpClient::client(timeout, None));
    if let Some(region) = &settings.region {
        loader = loader.region(Region::new(region.clone()));
    }
    if let Some(endpoint) = &settings.endpoint {
        loader = loader.endpoint_url(endpoint);
    }
    loader.load().await
}
