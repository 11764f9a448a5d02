//! The `[aws]` section: the region, endpoint and proxy shared by the DynamoDB store, the SQS queue and secrets in AWS.

use std::path::Path;
use std::time::Duration;

use hookgate_aws_client::AwsSettings;
use hookgate_net::proxy::Proxy;
use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};
use super::units::Time;

/// AWS settings for the `"dynamodb"` store, the `"sqs"` queue and secrets. Credentials are never configured here. As in
/// other AWS programs, they come from the environment, a profile, the container or the instance.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Aws {
    /// The AWS region. Default: for SQS and secrets, the region in the queue's URL; otherwise the region from the
    /// environment.
    pub region: Option<String>,
    /// The endpoint for all AWS services, such as `"http://127.0.0.1:4566"` for an emulator. Default: the standard AWS
    /// endpoints.
    pub endpoint: Option<String>,
    /// The forward proxy for all AWS services: `"environment"`, an `http://` URL, or `"env:NAME"` or `"file:PATH"` that
    /// holds the URL. See [Proxies](../guides/destinations.md#proxies). Default: none.
    pub proxy: Option<String>,
    /// Interval at which `"secretsmanager:NAME"` and `"ssm:NAME"` secrets are fetched again. Default `"1m"`. With
    /// `"0s"`, they are fetched again only on SIGHUP and when the configuration changes.
    pub secret_refresh: Option<Time>,
}

impl Aws {
    /// Returns the interval at which secrets are refreshed, or `None` if periodic refresh is disabled.
    pub(super) fn secret_refresh(&self) -> Option<Duration> {
        let interval = self.secret_refresh.unwrap_or(Time::seconds(60)).0;
        (!interval.is_zero()).then_some(interval)
    }

    /// Validates the section and returns the settings for an AWS client. `url_region` is the region in the queue's URL, if
    /// any.
    pub(super) fn settings(
        &self,
        url_region: Option<&str>,
        directory: &Path,
        problems: &mut Problems,
    ) -> AwsSettings {
        let configured_region = self.region.as_deref();
        if let (Some(written), Some(url_region)) = (configured_region, url_region)
            && written != url_region
        {
            let message = format!(
                "{written:?} is not the region of `queue.sqs.url`, which is {url_region:?}"
            );
            problems.add_new(Problem::error(KeyPath::new(&["aws", "region"]), message));
        }
        if let Some(endpoint) = &self.endpoint
            && !endpoint.starts_with("http://")
            && !endpoint.starts_with("https://")
        {
            let message = format!("{endpoint:?} does not start with http:// or https://");
            problems.add_new(Problem::error(KeyPath::new(&["aws", "endpoint"]), message));
        }
        self.unchecked_settings(url_region, directory)
    }

    /// Like `settings`, but without validation. This is for a client that may never be used, and that reports any error
    /// on first use.
    pub(super) fn unchecked_settings(
        &self,
        url_region: Option<&str>,
        directory: &Path,
    ) -> AwsSettings {
        let proxy = self.proxy.as_deref();
        AwsSettings {
            region: self.region.as_deref().or(url_region).map(str::to_owned),
            endpoint: self.endpoint.clone(),
            proxy: proxy.and_then(|text| Proxy::from_setting(text, directory).ok()),
        }
    }
}
