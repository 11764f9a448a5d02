//! Writes a batch to an object store as a JSON Lines file, which the warehouse merges later. It uses one S3 PUT
//! request, which Google Cloud Storage also supports. Errors from the store count as an outage, never as the failure of
//! an event.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use aws_config::SdkConfig;
use aws_config::retry::RetryConfig;
use aws_sdk_sqs::config::{Credentials, ProvideCredentials as _};
use data_encoding::HEXLOWER;
use hookgate_aws_client::client::{AccessKey, ClientSettings};
use hookgate_aws_client::endpoint::{NoEndpoint, Service, bucket_url};
use hookgate_aws_client::probe::Probes;
use hookgate_aws_client::s3::{Bucket, S3Error};
use hookgate_interfaces::failure::Failure;
use hookgate_net::proxy::Proxy;
use hookgate_process::error_chain;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use http_body_util::Full;
use ring::digest::{SHA256, digest};
use tokio::sync::{Mutex, OnceCell};

use crate::http::lazy_client::LazyClient;
use crate::http::now;
use crate::http::transport::Transport;

/// The timeout for connecting and for loading credentials.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long before their expiry credentials are renewed.
const RENEWAL_MARGIN: Duration = Duration::from_mins(5);

/// A bucket and an optional directory. The names contain only characters that need no escaping in a URL or in SQL.
#[derive(Debug, Clone)]
pub struct Location {
    /// Whether the bucket is in Google Cloud Storage instead of S3.
    pub is_google: bool,
    /// `BUCKET/` or `BUCKET/DIRECTORY/`.
    path: String,
}

impl Location {
    /// Parses a bucket URL.
    pub fn read(written: &str) -> Result<Self, &'static str> {
        let message = "the value is not a valid bucket URL\n\
            hint: write s3://BUCKET/DIRECTORY or gs://BUCKET/DIRECTORY, using only letters, digits, `-`, `_` and \
            `.`";
        let (scheme, path) = written
            .trim()
            .trim_end_matches('/')
            .split_once("://")
            .ok_or(message)?;
        let is_valid_segment = |part: &str| {
            !matches!(part, "" | "." | "..")
                && part
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        match &*scheme.to_ascii_lowercase() {
            scheme @ ("s3" | "gs") if path.split('/').all(is_valid_segment) => Ok(Self {
                is_google: scheme == "gs",
                path: format!("{path}/"),
            }),
            _ => Err(message),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}://{}",
            if self.is_google { "gs" } else { "s3" },
            self.path
        )
    }
}

/// The location and credentials of the object store.
pub struct StageSettings {
    /// The bucket and the prefix.
    pub location: Location,
    /// The bucket's region.
    pub region: Option<String>,
    /// The URL of a service that is compatible with S3.
    pub endpoint: Option<String>,
    /// The access key. `None` uses the default AWS credential chain.
    pub key: Option<AccessKey>,
    /// The proxy through which files are uploaded.
    pub proxy: Option<Proxy>,
}

/// A client that writes staged files to one directory of an object store.
pub struct Stage {
    settings: StageSettings,
    environment: OnceCell<SdkConfig>,
    credentials: Mutex<Option<Credentials>>,
    pub(crate) client: Arc<LazyClient>,
}

impl Stage {
    /// Creates a stage without connecting to its bucket.
    pub fn new(mut settings: StageSettings) -> Self {
        if settings.location.is_google {
            settings.region.get_or_insert("auto".into());
            settings
                .endpoint
                .get_or_insert("https://storage.googleapis.com".into());
        }
        let transport = Transport {
            proxy: settings.proxy.clone(),
            ..Transport::default()
        };
        Self {
            settings,
            environment: OnceCell::new(),
            credentials: Mutex::default(),
            // Allow private addresses, because the store may be reached through a private network endpoint.
            client: transport.client(CONNECT_TIMEOUT, true).into(),
        }
    }

    /// Returns the URL of the stage's directory, with a trailing slash.
    fn directory_url(&self, environment: &SdkConfig, region: &str) -> Result<String, NoEndpoint> {
        let path = &self.settings.location.path;
        let configured_endpoint = self.settings.endpoint.clone();
        // `AWS_ENDPOINT_URL` is ignored, because it may name an emulator for the queue while the bucket is in AWS.
        let custom_url = Service::S3.custom_url(environment);
        let shared_endpoint = environment
            .endpoint_url()
            .map(|url| url.trim_end_matches('/'));
        if let Some(endpoint) =
            configured_endpoint.or(custom_url.filter(|url| Some(url.as_str()) != shared_endpoint))
        {
            return Ok(format!("{}/{path}", endpoint.trim_end_matches('/')));
        }
        let host = Service::S3.host(environment, region)?;
        Ok(match path.split_once('/') {
            // FIPS endpoints need the bucket in the host name. Otherwise it is in the path, because existing firewall
            // rules may allow only the region's host.
            Some((bucket, directory)) if environment.use_fips() == Some(true) => {
                format!("{}/{directory}", bucket_url(&host, bucket))
            }
            _ => format!("https://{host}/{path}"),
        })
    }

    /// Returns access to the stage's directory. Renews the credentials if they expire soon.
    async fn bucket_access(&self) -> Result<Bucket, Failure> {
        let client_settings = ClientSettings {
            region: self.settings.region.as_deref(),
            endpoint: None,
            key: self.settings.key.clone(),
            timeout: CONNECT_TIMEOUT,
            retry: RetryConfig::disabled(),
        };
        let environment = self
            .environment
            .get_or_init(|| {
                Box::pin(client_settings.config_with_proxy(self.settings.proxy.clone()))
            })
            .await;
        let region = environment.region().ok_or_else(|| {
            Failure::unavailable("the bucket's region is not known\nhint: set `merge.region`")
        })?;
        let region: &str = region.as_ref();
        let directory = self
            .directory_url(environment, region)
            .map_err(|error| Failure::unavailable(error.to_string()))?;
        let mut cached_credentials = self.credentials.lock().await;
        let valid_credentials = cached_credentials.take().filter(|cached_credentials| {
            cached_credentials
                .expiry()
                .is_none_or(|end| end > now() + RENEWAL_MARGIN)
        });
        let no_credentials_failure = |cause: String| {
            let hint = "set `merge.access_key` and `merge.secret`, or give the worker a role";
            Failure::unavailable(format!(
                "there are no credentials for the bucket: {cause}\nhint: {hint}"
            ))
        };
        let credentials = match (valid_credentials, environment.credentials_provider()) {
            (Some(lasting), _) => lasting,
            (None, Some(provider)) => provider
                .provide_credentials()
                .await
                .map_err(|error| no_credentials_failure(error_chain(&error)))?,
            (None, None) => return Err(no_credentials_failure("none were found".into())),
        };
        let name = self.settings.location.path.split('/').next();
        let client = Arc::clone(&self.client);
        Ok(Bucket {
            name: name.unwrap_or_default().to_owned(),
            url: directory.trim_end_matches('/').to_owned(),
            region: region.to_owned(),
            credentials: cached_credentials.insert(credentials).clone(),
            time: now(),
            send: Arc::new(move |request| client.request(request.map(Full::new))),
        })
    }

    /// Checks that a region, an endpoint and credentials are available. Does not contact the bucket, because the worker may have
    /// only write permission.
    pub(super) async fn check(&self) -> Result<(), Failure> {
        self.bucket_access().await.map(drop)
    }

    /// Tries to write an empty file, which adds no rows.
    pub(super) async fn probe(&self, timeout: Duration) -> Probes {
        let put_test_object = async {
            let bucket = self.bucket_access().await?;
            let result = bucket
                .put("hookgate-check", Vec::new().into(), HeaderMap::new())
                .await;
            result.map_err(|error| Failure::unavailable(error.classify("S3").to_string()))
        };
        let mut probes = Probes::new(self.settings.location.to_string());
        probes.add(
            "s3:PutObject",
            super::with_timeout(timeout, put_test_object).await,
        );
        probes
    }

    /// Uploads a file. Its name contains the time and a hash of the content, so that no other file is overwritten.
    pub(super) async fn write(&self, lines: &[String]) -> Result<(), Failure> {
        let bucket = self.bucket_access().await?;
        let body = lines.concat().into_bytes();
        let hash = HEXLOWER.encode(digest(&SHA256, &body).as_ref());
        let time = humantime::format_rfc3339_seconds(bucket.time)
            .to_string()
            .replace('T', "/")
            .replace([':', 'Z'], "");
        let key = format!("{time}-{}.ndjson", &hash[..32]);
        let ndjson = HeaderValue::from_static("application/x-ndjson");
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, ndjson)]);
        let result = bucket.put(&key, body.into(), headers).await;
        result.map_err(|error| {
            let mut message = format!("cannot write to {}: {error}", self.settings.location);
            if matches!(error, S3Error::Rejected { .. }) {
                message += "\nhint: check the bucket's name, `merge.region` and the credentials, and that the \
                    credentials allow writing objects there";
            }
            Failure::unavailable(message)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use data_encoding::BASE64;
    use hookgate_policy::destination::Deliver as _;
    use hookgate_policy::event::Event;
    use hookgate_policy::testing::sample;
    use http::Request;
    use http_body_util::BodyExt as _;
    use hyper::body::Incoming;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use md5::{Digest as _, Md5};
    use tokio::net::TcpListener;

    use super::super::{Dialect, Merge, MergeSettings, MergeTarget, Statements};
    use super::*;

    fn stage(location: &str, endpoint: Option<&str>) -> Stage {
        Stage::new(StageSettings {
            location: Location::read(location).unwrap(),
            region: None,
            endpoint: endpoint.map(str::to_owned),
            key: None,
            proxy: None,
        })
    }

    /// Returns a destination whose object store requires a signed checksum, as Object Lock does, and the number of
    /// connections to that store.
    async fn destination() -> (Merge, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let connections = Arc::new(AtomicUsize::new(0));
        let connection_count = Arc::clone(&connections);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                connection_count.fetch_add(1, Ordering::SeqCst);
                let service = service_fn(|request: Request<Incoming>| async move {
                    let (head, body) = request.into_parts();
                    let body = body.collect().await.unwrap().to_bytes();
                    assert_eq!(
                        head.headers["content-md5"],
                        BASE64.encode(&Md5::digest(&body))
                    );
                    let authorization = head.headers["authorization"].to_str().unwrap();
                    assert!(authorization.contains(";content-md5;"));
                    Ok::<_, Infallible>(http::Response::new(Full::<Bytes>::default()))
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        let stage = stage("s3://lake", Some(&endpoint));
        let environment = SdkConfig::builder().region(aws_config::Region::new("eu-west-1"));
        stage.environment.set(environment.build()).unwrap();
        *stage.credentials.lock().await =
            Some(Credentials::new("id", "secret", None, None, "test"));
        let statements =
            Statements::new(Dialect::Snowflake(&stage.settings.location), "raw.events");
        let merge = Merge::new(MergeSettings {
            target: MergeTarget::Stage(Box::new(stage)),
            statements,
            max_events: 1,
            linger: Duration::ZERO,
            timeout: Duration::from_mins(1),
            interval: Duration::ZERO,
        });
        (merge, connections)
    }

    #[tokio::test]
    async fn a_busy_connection_is_replaced_at_its_maximum_age_and_for_a_probe() {
        let (merge, connections) = destination().await;
        let message = sample("a", "e1", 1).whole();
        let event = Event::read(&message).unwrap();
        // Each pause is shorter than the idle timeout, so only the connection's age can end it.
        for (seconds, expected) in [(0, 1), (21, 1), (21, 1), (21, 2), (1, 2)] {
            tokio::time::pause();
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            tokio::time::resume();
            merge.deliver(&event).await.unwrap();
            assert_eq!(connections.load(Ordering::SeqCst), expected);
        }
        merge.reconnect();
        merge.deliver(&event).await.unwrap();
        assert_eq!(connections.load(Ordering::SeqCst), 3);
    }

    #[tokio::test]
    async fn the_endpoint_follows_the_partition_and_the_fips_and_dual_stack_settings() {
        let stage = stage("s3://lake/in", None);
        let url = |region: &str, is_fips: bool, is_dual_stack: bool| {
            let environment = SdkConfig::builder()
                .use_fips(is_fips)
                .use_dual_stack(is_dual_stack)
                .build();
            stage.directory_url(&environment, region)
        };
        assert_eq!(
            url("eu-west-1", false, false).unwrap(),
            "https://s3.eu-west-1.amazonaws.com/lake/in/"
        );
        assert_eq!(
            url("cn-north-1", false, true).unwrap(),
            "https://s3.dualstack.cn-north-1.amazonaws.com.cn/lake/in/"
        );
        assert_eq!(
            url("us-gov-west-1", true, false).unwrap(),
            "https://lake.s3-fips.us-gov-west-1.amazonaws.com/in/"
        );
        assert!(url("cn-north-1", true, false).is_err());
    }

    #[tokio::test]
    async fn an_endpoint_for_all_services_does_not_redirect_the_stage() {
        let environment = SdkConfig::builder().endpoint_url("http://a:1/").build();
        for (location, endpoint, expected) in [
            (
                "s3://lake",
                None,
                "https://s3.eu-west-1.amazonaws.com/lake/",
            ),
            ("s3://lake", Some("http://b:1/"), "http://b:1/lake/"),
            ("gs://lake", None, "https://storage.googleapis.com/lake/"),
        ] {
            let url = stage(location, endpoint).directory_url(&environment, "eu-west-1");
            assert_eq!(url.unwrap(), expected);
        }
    }
}
