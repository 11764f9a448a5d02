//! Compares the requests of two SDK clients, one of which uses the SDK's own signer. Nothing is sent.

use std::collections::BTreeMap;
use std::sync::mpsc;

use aws_sdk_sts::config::retry::RetryConfig;
use aws_sdk_sts::config::{Builder, IdentityCache, Region};
use aws_sdk_sts::{Client, Config};
use aws_smithy_async::time::StaticTimeSource;
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn,
};
use aws_smithy_runtime_api::client::result::ConnectorError;

use super::*;

/// One second before midnight UTC, when the signing key changes.
const START_TIME: Duration = Duration::from_secs(20_000 * 86_400 - 1);

#[derive(Debug)]
struct HeaderRecorder(mpsc::Sender<Headers>);

impl HttpConnector for HeaderRecorder {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        self.0.send(request.headers().clone()).unwrap();
        HttpConnectorFuture::ready(Err(ConnectorError::user("recorded".into())))
    }
}

#[derive(Debug, Clone, Copy)]
struct Call {
    ms: u64,
    url: &'static str,
    secret: &'static str,
    token: Option<&'static str>,
    header: &'static str,
    body: &'static str,
}

const FIRST_CALL: Call = Call {
    ms: 900,
    url: "https://service.test",
    secret: "secret",
    token: Some("token"),
    header: "a",
    body: "first",
};

fn client(config: Builder) -> Client {
    let (sender, _) = mpsc::channel();
    let config = with_header_recorder(config, sender)
        .behavior_version_latest()
        .region(Region::new("eu-central-1"))
        .retry_config(RetryConfig::disabled())
        .identity_cache(IdentityCache::no_cache());
    Client::from_conf(config.build())
}

fn with_header_recorder(config: Builder, sender: mpsc::Sender<Headers>) -> Builder {
    let connector = SharedHttpConnector::new(HeaderRecorder(sender));
    config.http_client(http_client_fn(move |_, _| connector.clone()))
}

async fn signed_headers(client: &Client, call: Call) -> BTreeMap<String, String> {
    let (sender, recorded) = mpsc::channel();
    let time = SystemTime::UNIX_EPOCH + START_TIME + Duration::from_millis(call.ms);
    let credentials = Credentials::new("id", call.secret, call.token.map(Into::into), None, "test");
    let config = with_header_recorder(Config::builder(), sender)
        .time_source(StaticTimeSource::new(time))
        .credentials_provider(credentials)
        .endpoint_url(call.url);
    let request = client
        .get_access_key_info()
        .access_key_id(call.body)
        .customize()
        .config_override(config)
        .mutate_request(move |request| drop(request.headers_mut().insert("x-test", call.header)));
    request.send().await.unwrap_err();
    let mut headers = recorded.try_recv().unwrap();
    headers.remove("amz-sdk-invocation-id");
    headers
        .iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// Asserts that the second call has exactly the headers that the SDK would give it at the time `ms`.
async fn assert_signed_at(ms: u64, first: Call, second: Call) {
    let caching_client = client(Config::builder().push_auth_scheme(CachingSigner::default()));
    signed_headers(&caching_client, first).await;
    let expected = signed_headers(&client(Config::builder()), Call { ms, ..second }).await;
    assert!(expected.contains_key(AUTHORIZATION));
    assert_eq!(
        signed_headers(&caching_client, second).await,
        expected,
        "{second:?}"
    );
}

#[tokio::test]
async fn another_body_within_a_second_is_signed_with_the_first_timestamp() {
    for (token, url) in [
        (FIRST_CALL.token, FIRST_CALL.url),
        (None, "http://service.test:8000/"),
    ] {
        let first_call = Call {
            url,
            token,
            ..FIRST_CALL
        };
        let ms = 1899;
        let body = "a longer body";
        assert_signed_at(
            first_call.ms,
            first_call,
            Call {
                ms,
                body,
                ..first_call
            },
        )
        .await;
    }
}

#[tokio::test]
async fn alternating_operations_each_reuse_their_own_timestamp() {
    let caching_client = client(Config::builder().push_auth_scheme(CachingSigner::default()));
    let plain_client = client(Config::builder());
    let operations = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
    assert_eq!(operations.len(), MAX_TEMPLATES + 1);
    // The second round reuses the templates of the first. They have expired by the third.
    for (ms, template_ms) in [(900, 900), (1500, 900), (2900, 2900), (3500, 2900)] {
        for (index, header) in operations.into_iter().enumerate() {
            let call = |ms| Call {
                ms,
                header,
                ..FIRST_CALL
            };
            let signed_ms = if index < MAX_TEMPLATES {
                template_ms
            } else {
                ms
            };
            assert_eq!(
                signed_headers(&caching_client, call(ms)).await,
                signed_headers(&plain_client, call(signed_ms)).await,
                "{header} at {ms}"
            );
        }
    }
}

#[tokio::test]
async fn a_request_that_differs_in_more_than_its_body_is_signed_by_the_sdk() {
    let changes: [fn(&mut Call); 6] = [
        |call| call.ms = 1900,
        |call| call.url = "https://other.test",
        |call| call.secret = "rotated",
        |call| call.token = Some("renewed"),
        |call| call.token = None,
        |call| call.header = "b",
    ];
    let later_call = Call {
        ms: 1100,
        ..FIRST_CALL
    };
    for change in changes {
        let mut changed_call = later_call;
        change(&mut changed_call);
        assert_signed_at(changed_call.ms, FIRST_CALL, changed_call).await;
    }
    // The clock was set back.
    assert_signed_at(FIRST_CALL.ms, later_call, FIRST_CALL).await;
}

#[tokio::test]
async fn a_request_that_the_template_cannot_reproduce_is_left_to_the_sdk() {
    for (url, header) in [("https://service.test/path", "a"), (FIRST_CALL.url, "a  b")] {
        let first = Call {
            url,
            header,
            ..FIRST_CALL
        };
        assert_signed_at(1100, first, Call { ms: 1100, ..first }).await;
    }
}
