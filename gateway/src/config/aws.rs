//! `[aws]`: the region and the endpoint, which a DynamoDB store and an SQS queue share.

use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};
use crate::aws::AwsSettings;

/// Where AWS is, for `"dynamodb"` and `"sqs"`. Credentials are never written here: they come from the
/// environment, a profile, the container or the instance, as for every program that uses AWS.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Aws {
    /// The region. Default: the environment's, and for SQS the one in the queue's URL.
    pub region: Option<String>,
    /// The endpoint of all services, such as `"http://127.0.0.1:4566"`, for stand-ins. Default: AWS's own.
    pub endpoint: Option<String>,
}

impl Aws {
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
        AwsSettings {
            region: written.or(of_url).map(str::to_owned),
            endpoint: self.endpoint.clone(),
        }
    }
}
