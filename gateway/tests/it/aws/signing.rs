//! Tests that the DynamoDB and SQS clients use the caching signer. It shows in the timestamp, which the signer reuses
//! for one second.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_config::SdkConfig;
use aws_smithy_async::time::TimeSource;
use hookgate_aws::dynamodb::{DynamoSettings, DynamoStore};
use hookgate_aws::sqs::SqsQueue;
use hookgate_interfaces::store::ClaimStore as _;
use hookgate_process::clock::{Clock as _, ManualClock};
use http::{HeaderValue, Response};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::bench::{CALL_TIMEOUT, aws_settings, sdk_config, settings, skew_monitor};

#[derive(Debug)]
struct SdkClock(Arc<ManualClock>);

impl TimeSource for SdkClock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.0.wall_ms())
    }
}

/// A server, and the configuration and clock of its clients.
struct Endpoint {
    listener: TcpListener,
    url: String,
    config: SdkConfig,
    clock: Arc<ManualClock>,
}

impl Endpoint {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let clock = ManualClock::at(900);
        let config = sdk_config(&url, "test").await.into_builder();
        Self {
            config: config.time_source(SdkClock(Arc::clone(&clock))).build(),
            listener,
            url,
            clock,
        }
    }

    /// Answers one request, and returns its timestamp.
    async fn next_timestamp(&self) -> HeaderValue {
        let connection = tokio::time::timeout(CALL_TIMEOUT, self.listener.accept()).await;
        let stream = TokioIo::new(connection.unwrap().unwrap().0);
        let timestamp = std::sync::OnceLock::new();
        let service = service_fn(|request| {
            let request_date = request.headers()["x-amz-date"].clone();
            timestamp.set(request_date).unwrap();
            async { Ok::<_, Infallible>(Response::new("{}".to_owned())) }
        });
        let mut server = http1::Builder::new();
        server.keep_alive(false).auto_date_header(false);
        server.serve_connection(stream, service).await.unwrap();
        timestamp.into_inner().unwrap()
    }

    /// Calls at 0.9, 1.5 and 2.1 seconds. The SDK's own signer would use three different timestamps.
    async fn assert_timestamp_is_reused<T>(&self, call: impl AsyncFn() -> T) {
        for second in [0, 0, 2] {
            let (_, timestamp) = tokio::join!(Box::pin(call()), self.next_timestamp());
            assert_eq!(timestamp, format!("19700101T00000{second}Z"));
            self.clock.advance(Duration::from_millis(600));
        }
    }
}

#[tokio::test]
async fn dynamodb_requests_within_a_second_share_a_timestamp() {
    let endpoint = Endpoint::new().await;
    let settings = DynamoSettings {
        aws: aws_settings(&endpoint.url),
        table: "claims".into(),
        timeout: CALL_TIMEOUT,
    };
    let store = DynamoStore::new(&endpoint.config, &settings, skew_monitor());
    endpoint
        .assert_timestamp_is_reused(|| store.get_claim("key"))
        .await;
}

#[tokio::test]
async fn sqs_requests_within_a_second_share_a_timestamp() {
    let endpoint = Endpoint::new().await;
    let settings = settings(&endpoint.url, &format!("{}/1/events.fifo", endpoint.url));
    let queue = SqsQueue::new(&endpoint.config, &settings, skew_monitor());
    endpoint.assert_timestamp_is_reused(|| queue.depth()).await;
}
