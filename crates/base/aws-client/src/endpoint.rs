//! Chooses the endpoints of the services whose SDK clients are not linked, and finds the region in a queue's URL.
//!
//! The partition of a region (such as China or GovCloud) and its domains come from the endpoint rules of the STS
//! client, which the credential chain links anyway. An SDK update therefore also brings new partitions. This module
//! adds only the differences between the rules of STS and those of each service.

use aws_config::SdkConfig;
use aws_sdk_sts::config::endpoint::{DefaultResolver, Params, ResolveEndpoint};
use aws_types::service_config::ServiceConfigKey;
use futures_util::FutureExt as _;

/// An AWS service that Hookgate calls without the SDK's client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Amazon S3.
    S3,
    /// AWS Secrets Manager.
    SecretsManager,
    /// AWS Systems Manager.
    Ssm,
}

/// The service has no endpoint of the requested kind in a region.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no AWS endpoint for the region {region:?}: {reason}\n\
     hint: check the region, AWS_USE_FIPS_ENDPOINT and AWS_USE_DUALSTACK_ENDPOINT"
)]
pub struct NoEndpoint {
    region: String,
    reason: String,
}

impl Service {
    /// Returns the service's name in host names and signatures.
    pub fn name(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::SecretsManager => "secretsmanager",
            Self::Ssm => "ssm",
        }
    }

    /// Returns the service's name in `AWS_ENDPOINT_URL_*` variables and in profiles.
    fn id(self) -> &'static str {
        match self {
            Self::S3 => "S3",
            Self::SecretsManager => "Secrets Manager",
            Self::Ssm => "SSM",
        }
    }

    /// Returns the service's custom endpoint, if one is configured. The lookup order is the same as in the SDK's
    /// clients.
    pub fn custom_url(self, config: &SdkConfig) -> Option<String> {
        let key = ServiceConfigKey::builder().service_id(self.id());
        let key = key.env("AWS_ENDPOINT_URL").profile("endpoint_url").build();
        let is_written = config.get_origin("endpoint_url").is_client_config();
        let service_config = config.service_config().filter(|_| !is_written);
        let service_config = service_config.and_then(|all| all.load_config(key.ok()?));
        let url = service_config.as_deref().or(config.endpoint_url())?;
        Some(url.trim_end_matches('/').to_owned())
    }

    /// Returns the host name of the service's endpoint in `region`. `config` selects FIPS and dual-stack endpoints.
    pub fn host(self, config: &SdkConfig, region: &str) -> Result<String, NoEndpoint> {
        let is_fips = config.use_fips() == Some(true);
        let is_dual_stack = config.use_dual_stack() == Some(true);
        let standard_suffix = sts_suffix(region, false, false)?;
        let is_china = standard_suffix.ends_with(".amazonaws.com.cn");
        let fips = if is_fips { "-fips" } else { "" };
        let suffix = match self {
            Self::S3 if is_fips && is_china => {
                return Err(NoEndpoint {
                    region: region.to_owned(),
                    reason: "S3 does not support FIPS in this partition".into(),
                });
            }
            Self::S3 if is_dual_stack => format!("{fips}.dualstack{standard_suffix}"),
            Self::S3 => format!("{fips}{standard_suffix}"),
            // In these partitions, the standard hosts of Secrets Manager are also its dual-stack hosts.
            Self::SecretsManager
                if standard_suffix.ends_with(".amazonaws.com") || (is_china && !is_fips) =>
            {
                format!("{fips}{standard_suffix}")
            }
            Self::SecretsManager | Self::Ssm => sts_suffix(region, is_fips, is_dual_stack)?,
        };
        Ok(format!("{}{suffix}", self.name()))
    }
}

/// Returns the host name of STS without the leading `sts`, such as `-fips.us-east-1.amazonaws.com`.
fn sts_suffix(region: &str, is_fips: bool, is_dual_stack: bool) -> Result<String, NoEndpoint> {
    let no_endpoint = |reason: String| NoEndpoint {
        region: region.to_owned(),
        reason,
    };
    let params = Params::builder()
        .region(region)
        .use_fips(is_fips)
        .use_dual_stack(is_dual_stack)
        .build()
        .map_err(|error| no_endpoint(error.to_string()))?;
    let resolver = DefaultResolver::new();
    // The rules need no I/O, so the future is always ready.
    let endpoint = ResolveEndpoint::resolve_endpoint(&resolver, &params)
        .now_or_never()
        .ok_or_else(|| no_endpoint("the SDK's rules gave no result".into()))?
        .map_err(|error| no_endpoint(error.to_string()))?;
    let url = endpoint.url();
    let suffix = url.strip_prefix("https://sts").map(str::to_owned);
    suffix.ok_or_else(|| no_endpoint(format!("the SDK's rules gave the unexpected URL {url}")))
}

/// Returns the URL of a bucket at the S3 endpoint `host`, without a trailing slash.
pub fn bucket_url(host: &str, bucket: &str) -> String {
    // S3's wildcard certificate covers only one DNS label, so other bucket names go into the path.
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    if bucket.bytes().all(is_allowed) {
        format!("https://{bucket}.{host}")
    } else {
        format!("https://{host}/{bucket}")
    }
}

/// Returns the region in the URL of an SQS queue, or `None` if the URL does not point to AWS. The host may be a
/// standard, FIPS, dual-stack, VPC or legacy endpoint in any partition.
pub fn queue_region(url: &str) -> Option<&str> {
    let host = url.strip_prefix("https://")?.split(['/', ':']).next()?;
    let labels: Vec<&str> = host.split('.').collect();
    let (region, domain) = match labels.as_slice() {
        ["queue", "amazonaws", "com"] => return Some("us-east-1"),
        [_, "sqs" | "sqs-fips", region, "vpce", domain @ ..]
        | ["sqs" | "sqs-fips", region, domain @ ..]
        | [region, "queue", domain @ ..] => (*region, domain.join(".")),
        _ => return None,
    };
    let suffix = format!(".{region}.{domain}");
    let is_aws = [false, true].into_iter().any(|is_dual_stack| {
        sts_suffix(region, false, is_dual_stack).is_ok_and(|known| known == suffix)
    });
    is_aws.then_some(region)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The results of each service's own rules in botocore 1.43. The columns are the region and the standard, FIPS,
    /// dual-stack and FIPS dual-stack hosts. `*` stands for the region, and `-` for an error.
    const EXPECTED_HOSTS: &str = "\
        us-east-1 s3.*.amazonaws.com s3-fips.*.amazonaws.com s3.dualstack.*.amazonaws.com s3-fips.dualstack.*.amazonaws.com
        us-gov-west-1 s3.*.amazonaws.com s3-fips.*.amazonaws.com s3.dualstack.*.amazonaws.com s3-fips.dualstack.*.amazonaws.com
        cn-north-1 s3.*.amazonaws.com.cn - s3.dualstack.*.amazonaws.com.cn -
        eusc-de-east-1 s3.*.amazonaws.eu s3-fips.*.amazonaws.eu s3.dualstack.*.amazonaws.eu s3-fips.dualstack.*.amazonaws.eu
        us-iso-east-1 s3.*.c2s.ic.gov s3-fips.*.c2s.ic.gov s3.dualstack.*.c2s.ic.gov s3-fips.dualstack.*.c2s.ic.gov
        us-east-1 secretsmanager.*.amazonaws.com secretsmanager-fips.*.amazonaws.com secretsmanager.*.amazonaws.com secretsmanager-fips.*.amazonaws.com
        us-gov-west-1 secretsmanager.*.amazonaws.com secretsmanager-fips.*.amazonaws.com secretsmanager.*.amazonaws.com secretsmanager-fips.*.amazonaws.com
        cn-north-1 secretsmanager.*.amazonaws.com.cn secretsmanager-fips.*.amazonaws.com.cn secretsmanager.*.amazonaws.com.cn secretsmanager-fips.*.api.amazonwebservices.com.cn
        eusc-de-east-1 secretsmanager.*.amazonaws.eu secretsmanager-fips.*.amazonaws.eu secretsmanager.*.api.amazonwebservices.eu secretsmanager-fips.*.api.amazonwebservices.eu
        us-east-1 ssm.*.amazonaws.com ssm-fips.*.amazonaws.com ssm.*.api.aws ssm-fips.*.api.aws
        us-gov-west-1 ssm.*.amazonaws.com ssm.*.amazonaws.com ssm.*.api.aws ssm-fips.*.api.aws
        cn-north-1 ssm.*.amazonaws.com.cn ssm-fips.*.amazonaws.com.cn ssm.*.api.amazonwebservices.com.cn ssm-fips.*.api.amazonwebservices.com.cn
        eusc-de-east-1 ssm.*.amazonaws.eu ssm-fips.*.amazonaws.eu ssm.*.api.amazonwebservices.eu ssm-fips.*.api.amazonwebservices.eu";

    #[test]
    fn hosts_match_the_rules_of_each_service_in_each_partition() {
        for line in EXPECTED_HOSTS.lines() {
            let words: Vec<_> = line.split_whitespace().collect();
            let region = words[0];
            let hosts = &words[1..];
            let service = [Service::S3, Service::SecretsManager, Service::Ssm]
                .into_iter()
                .find(|service| hosts[0].starts_with(service.name()))
                .unwrap();
            let fips_dual_stack_flags =
                [(false, false), (true, false), (false, true), (true, true)];
            for ((is_fips, is_dual_stack), expected) in fips_dual_stack_flags.into_iter().zip(hosts)
            {
                let config = SdkConfig::builder()
                    .use_fips(is_fips)
                    .use_dual_stack(is_dual_stack)
                    .build();
                let host = service.host(&config, region).ok();
                let expected = expected.replace('*', region);
                assert_eq!(host.as_deref().unwrap_or("-"), expected, "{line}");
            }
        }
    }

    #[test]
    fn the_region_is_found_in_every_form_of_an_aws_queue_url() {
        for (host, expected) in [
            ("sqs.eu-west-1.amazonaws.com", Some("eu-west-1")),
            ("sqs.eu-west-1.amazonaws.com:443", Some("eu-west-1")),
            ("sqs.eu-west-1.api.aws", Some("eu-west-1")),
            ("sqs-fips.us-east-2.amazonaws.com", Some("us-east-2")),
            ("sqs-fips.us-gov-west-1.api.aws", Some("us-gov-west-1")),
            ("sqs.cn-north-1.amazonaws.com.cn", Some("cn-north-1")),
            ("sqs.eusc-de-east-1.amazonaws.eu", Some("eusc-de-east-1")),
            ("sqs.us-iso-east-1.c2s.ic.gov", Some("us-iso-east-1")),
            ("vpce-1.sqs.us-west-2.vpce.amazonaws.com", Some("us-west-2")),
            ("cn-north-1.queue.amazonaws.com.cn", Some("cn-north-1")),
            ("queue.amazonaws.com", Some("us-east-1")),
            ("sqs.eu-west-1.amazonaws.com.example", None),
            ("sqs.internal.example", None),
            ("127.0.0.1:9324", None),
        ] {
            let url = format!("https://{host}/1/events.fifo");
            assert_eq!(queue_region(&url), expected, "{host}");
        }
    }
}
