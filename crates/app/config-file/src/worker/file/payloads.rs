//! The structure of `[payloads]`.

use std::path::{Path, PathBuf};

use hookgate_aws_client::AwsSettings;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_payloads::PayloadLocation;
use serde::Deserialize;

/// The payload store, for [large events](../guides/limits.md#large-events) and the [spill](../guides/limits.md#the-spill). All
/// gateways and workers of one installation use the same store, and nothing else may use it. Without this section, the embedded
/// queue has one in `payloads` within its own directory, a queue in PostgreSQL has one in its database, and SQS has none.
/// Changes need a restart.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Payloads {
    /// The directory of the objects. The processes of one user can share it. Default `"payloads"`.
    pub directory: Option<PathBuf>,
    /// A prefix in S3 to use instead, as `"s3://BUCKET/PREFIX"`. Default: none.
    pub url: Option<String>,
    /// The bucket's region. Default: that of the queue, or else the region from the environment.
    pub region: Option<String>,
    /// The endpoint of a server that is compatible with S3. Default: `aws.endpoint`, or else AWS.
    pub endpoint: Option<String>,
}

impl Payloads {
    /// Returns the store of a file without this section, whose embedded queue is in `queue_directory`.
    pub fn default_location(queue_directory: &Path) -> PayloadLocation {
        PayloadLocation::Directory(queue_directory.join("payloads"))
    }

    /// Returns the store's location. A directory is resolved against `base`, and `aws` has the defaults for a bucket.
    pub fn location(&self, base: &Path, aws: AwsSettings) -> Result<PayloadLocation, Problem> {
        let error = |key, message| Problem::error(KeyPath::new(&["payloads", key]), message);
        let Some(url) = &self.url else {
            let path = self.directory.as_deref().unwrap_or(Path::new("payloads"));
            return match path.to_string_lossy().trim() {
                _ if self.region.is_some() => {
                    Err(error("region", "this key requires `payloads.url`"))
                }
                _ if self.endpoint.is_some() => {
                    Err(error("endpoint", "this key requires `payloads.url`"))
                }
                "" => Err(error("directory", "the path must not be empty")),
                text if text.contains("://") => Err(error(
                    "directory",
                    "this is a URL\nhint: use the key `url` for S3",
                )),
                _ => Ok(PayloadLocation::Directory(base.join(path))),
            };
        };
        if self.directory.is_some() {
            return Err(error(
                "url",
                "this key cannot be combined with `payloads.directory`\nhint: set only one of the two keys",
            ));
        }
        let [region, endpoint] =
            [&self.region, &self.endpoint].map(|value| Some(value.as_ref()?.trim().to_owned()));
        if endpoint
            .as_ref()
            .is_some_and(|url| !url.starts_with("http://") && !url.starts_with("https://"))
        {
            return Err(error(
                "endpoint",
                "the value must start with http:// or https://",
            ));
        }
        let aws = AwsSettings {
            region: region.or(aws.region),
            endpoint: endpoint.or(aws.endpoint),
            ..aws
        };
        PayloadLocation::from_s3_url(url, aws).map_err(|message| error("url", message))
    }
}
