//! `[aws]`: the region and the endpoint, which a DynamoDB store, an SQS queue and secrets share.

use std::time::Duration;

use hookgate_net::aws::AwsSettings;
use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};
use super::units::Time;

/// Where AWS is, for `"dynamodb"`, `"sqs"` and secrets. Credentials are never written here: they come from the
/// environment, a profile, the container or the instance, as for every program that uses AWS.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Aws {
    /// The region. Default: the environment's; for SQS and secrets the one in the queue's URL.
    pub region: Option<String>,
    /// The endpoint of all services, such as `"http://127.0.0.1:4566"`, for stand-ins. Default: AWS's own.
    pub endpoint: Option<String>,
    /// How often the secrets that are named `"secretsmanager:NAME"` or `"ssm:NAME"` are read again. Default `"1m"`;
    /// `"0s"` for only at SIGHUP and with a change of the configuration.
    pub secret_refresh: Option<Time>,
}

impl Aws {
    /// Returns the time between two readings of the secrets; `None` for never.
    pub(super) fn secret_refresh(&self) -> Option<Duration> {
        let every = self.secret_refresh.unwrap_or(Time::seconds(60)).0;
        (!every.is_zero()).then_some(every)
    }

    /// Returns the settings of a client. `of_url` is the region in the URL of its queue, if there is one.
    pub(super) fn settings(&self, of_url: Option<&str>, problems: &mut Problems) -> AwsSettings {
        let written = self.region.as_deref();
        if let (Some(written), Some(of_url)) = (written, of_url)
            && written != of_url
        {
            let what =
                format!("{written:?} is not the region of `queue.sqs.url`, which is {of_url:?}");
            problems.add_new(Problem::error(KeyPath::new(&["aws", "region"]), what));
        }
        if let Some(endpoint) = &self.endpoint
            && !endpoint.starts_with("http://")
            && !endpoint.starts_with("https://")
        {
            let what = format!("{endpoint:?} begins with neither http:// nor https://");
            problems.add_new(Problem::error(KeyPath::new(&["aws", "endpoint"]), what));
        }
        self.unchecked(of_url)
    }

    /// Returns the same for a client that may never be needed, and tells what is wrong when it is.
    pub(super) fn unchecked(&self, of_url: Option<&str>) -> AwsSettings {
        AwsSettings {
            region: self.region.as_deref().or(of_url).map(str::to_owned),
            endpoint: self.endpoint.clone(),
        }
    }
}
