//! Tests how the worker authenticates to applications, and that it never reveals a credential.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;

const PASSWORD: &str = "pass/word+0123456789";

/// Starts a token endpoint that issues `token-1`, `token-2` and so on.
async fn token_endpoint(expires_in: &'static str) -> MockServer {
    let next_token_number = AtomicUsize::new(1);
    let respond = move |_: &RecordedRequest| {
        let n = next_token_number.fetch_add(1, Relaxed);
        Some((
            200,
            format!(
                r#"{{"access_token":"token-{n}","token_type":"bearer","expires_in":{expires_in}}}"#
            ),
        ))
    };
    MockServer::start(respond).await.expect("a port")
}

fn oauth2(endpoint: &MockServer) -> String {
    format!(
        "oauth2.token_url = 'http://{}/token'\noauth2.client_id = 'worker'\noauth2.client_secret = 'file:password'\n",
        endpoint.address
    )
}

async fn site_with_password() -> WorkerSite {
    let site = WorkerSite::new("").await;
    site.write("password", format!("{PASSWORD}\r\n"));
    site
}

#[tokio::test]
async fn credentials_that_an_application_repeats_reach_neither_log_nor_parking() {
    let tokens = token_endpoint("3600").await;
    for (settings, authorization) in [
        (
            "basic_auth = { user = 'u', password = 'file:password' }".into(),
            "Basic dTpwYXNzL3dvcmQrMDEyMzQ1Njc4OQ==",
        ),
        (oauth2(&tokens), "Bearer token-1"),
    ] {
        let echo_headers =
            |request: &RecordedRequest| Some((400, format!("rejected {:?}", request.head.headers)));
        let site = site_with_password().await;
        let application = MockServer::start(echo_headers).await.unwrap();
        site.deliver_to(
            &application,
            &format!("secret_headers.X-Key = 'file:password'\n{settings}"),
        );
        site.consumed.accept(&["a0"]).await;
        let _worker = Worker::start(site.path(), &[("HOOKGATE_LOG", "trace")])
            .await
            .unwrap();
        site.until_drained().await;
        let request = &application.requests()[0];
        assert_eq!(
            (&*request.header("authorization"), &*request.header("x-key")),
            (authorization, PASSWORD)
        );
        for text in [site.log(), site.json("parked list").await.to_string()] {
            assert_contains(&text, "rejected");
            assert_contains(&text, "***");
            let credential = authorization.split(' ').nth(1).unwrap();
            assert!(
                !text.contains(PASSWORD) && !text.contains(credential),
                "{text}"
            );
        }
    }
}

#[tokio::test]
async fn concurrent_attempts_share_one_token_and_one_renewal_after_a_401() {
    let site = site_with_password().await;
    let tokens = token_endpoint("\"3600\"").await;
    let valid_token_number = Arc::new(AtomicUsize::new(1));
    let shared_token_number = Arc::clone(&valid_token_number);
    let application = MockServer::start(move |request| {
        let is_valid = request.header("authorization")
            == format!("Bearer token-{}", shared_token_number.load(Relaxed));
        Some((if is_valid { 200 } else { 401 }, String::new()))
    });
    let application = application.await.unwrap();
    site.deliver_to(
        &application,
        &format!("{}oauth2.scopes = ['a', 'b:c']", oauth2(&tokens)),
    );
    site.consumed
        .accept(&["a0", "b0", "c0", "d0", "e0", "f0"])
        .await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    let [request] = tokens.requests().try_into().unwrap();
    assert_eq!(
        request.body,
        "grant_type=client_credentials&scope=a%20b%3Ac"
    );
    // `worker:pass%2Fword%2B0123456789`, because RFC 6749 encodes the secret first.
    assert_eq!(
        request.header("authorization"),
        "Basic d29ya2VyOnBhc3MlMkZ3b3JkJTJCMDEyMzQ1Njc4OQ=="
    );

    valid_token_number.store(2, Relaxed);
    site.consumed.accept(&["a1", "b1", "c1", "d1"]).await;
    site.until_drained().await;
    assert_eq!(tokens.requests().len(), 2);
    assert!(!site.log().contains("an attempt failed"), "{}", site.log());
}

#[tokio::test]
async fn a_faulty_token_endpoint_is_named_without_quoting_it() {
    let destination_test = DestinationTest::new();
    let application = MockServer::with_status(401).await.unwrap();
    destination_test.site.write("password", PASSWORD);
    let url = format!("http://{}/", application.address);
    for (response, expected) in [
        (
            Some((
                401,
                format!(r#"{{"error":"invalid_client","error_description":"{PASSWORD}"}}"#),
            )),
            "401 Unauthorized (invalid_client)",
        ),
        (
            Some((400, format!(r#"{{"error":"{PASSWORD}"}}"#))),
            "400 Bad Request",
        ),
        (Some((302, String::new())), "302 Found"),
        (
            Some((200, format!("<html>{PASSWORD}"))),
            "not JSON with an `access_token`",
        ),
        (
            Some((200, r#"{"access_token":"a\r\nX-B: c"}"#.into())),
            "not valid in a header",
        ),
        (
            Some((200, r#"{"access_token":"a","token_type":"mac"}"#.into())),
            "not a bearer token",
        ),
        (Some((200, " ".repeat(70_000))), "larger than 64 KiB"),
        (None, "no response within 1s"),
    ] {
        let timeout = if response.is_none() {
            "timeout = '2s'"
        } else {
            ""
        };
        let endpoint = MockServer::start(move |_| response.clone()).await.unwrap();
        let printed = destination_test
            .expect(
                &url,
                &format!("{}{timeout}", oauth2(&endpoint)),
                1,
                expected,
            )
            .await;
        assert!(
            printed.contains("would retry") && !printed.contains(PASSWORD),
            "{printed}"
        );
    }
    assert!(application.requests().is_empty());

    let tokens = token_endpoint("1e300").await;
    let settings = format!(
        "{}oauth2.credentials = 'body'\noauth2.parameters.audience = 'a&b'",
        oauth2(&tokens)
    );
    destination_test
        .expect(&url, &settings, 1, "authentication failed: 401")
        .await;
    assert_eq!(
        (tokens.requests().len(), application.requests().len()),
        (2, 2),
        "one renewal"
    );
    let form = "grant_type=client_credentials&audience=a%26b&client_id=worker&client_secret=pass%2Fword%2B0123456789";
    assert_eq!(tokens.requests()[0].body, form);
}
