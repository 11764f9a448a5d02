//! Tests unusually large bodies and unusual forms of HTTP requests.

use std::net::SocketAddr;

use bytes::Bytes;
use hookgate_tests::poll::until;
use hookgate_tests::raw::{exchange, exchange_with_pause};
use hookgate_tests::sign::hmac_sha256_hex;
use hookgate_tests::site::Site;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use super::{KEY, body, github, messages};
use crate::setup;

/// From microsoft/ghcrawler#148 (GitHub sends up to 25 MB) and backstage/backstage#28910.
#[tokio::test]
async fn a_delivery_that_is_too_large_is_logged() {
    let secret = [("secret", KEY.as_bytes())];
    let without_payloads = setup::base_config() + "\n[queue]\nkind = 'memory'\n";
    let site = Site::new(&without_payloads).source("github", "github", &secret, "");
    let gateway = site.serve().await;
    let body = format!(r#"{{"zen":"{}"}}"#, "x".repeat(1_200_000));
    let response = gateway.send(&github("github", KEY, "d1", &body)).await;
    assert_eq!(response.status, 413, "{response:?}");
    until("a line that names the source and the limits", || async {
        let log = site.log();
        log.lines().any(|line| {
            let expected_words = [
                "too large",
                "server.max_body",
                "queue.max_message",
                "source",
            ];
            expected_words.iter().all(|word| line.contains(word))
        })
    })
    .await;
    gateway.terminate().await.unwrap();
}

/// From caprover/caprover#1393 and probot/smee.io#98: pushes of many commits, 10 MB here.
#[tokio::test]
async fn a_large_delivery_is_accepted_where_the_limits_are_raised() {
    let server = "[server]\nmax_body = \"25MiB\"\n";
    let head = setup::base_config().replace("[server]\n", server);
    let head = head + "\n[queue]\nmax_message = \"25MiB\"\n";
    let secret = [("secret", KEY.as_bytes())];
    let site = Site::new(&head).source("github", "github", &secret, "");

    let (passed, output) = site.check().await;
    assert!(passed, "{output}");
    let gateway = site.serve().await;
    let body = format!(r#"{{"zen":"{}"}}"#, "x".repeat(10_000_000));
    let response = gateway.send(&github("github", KEY, "d1", &body)).await;
    assert_eq!(response.status, 202, "{response:?}");
    gateway.terminate().await.unwrap();
}

/// Returns a body with this id.
fn event(id: &str) -> String {
    format!(r#"{{"id":"{id}"}}"#)
}

/// Returns a request line and headers, including the body's signature and the extra header `lines`.
fn request_head(line: &str, body: &str, lines: &[&str]) -> Vec<u8> {
    let signature = hmac_sha256_hex(KEY, &[body.as_bytes()]);
    let mut head = format!(
        "{line}\r\nConnection: close\r\nContent-Type: application/json\r\nx-SIG: {signature}\r\n"
    );
    for line in lines {
        head.push_str(line);
        head.push_str("\r\n");
    }
    head.push_str("\r\n");
    head.into_bytes()
}

/// Returns a complete request with a `Content-Length` header and a body.
fn complete_request(line: &str, body: &str, lines: &[&str]) -> Vec<u8> {
    let length = format!("Content-Length: {}", body.len());
    let lines = [lines, &[&*length]].concat();
    [request_head(line, body, &lines), body.into()].concat()
}

const POST_LINE: &str = "POST /in/acme/s HTTP/1.1";
const HOST_HEADER: &str = "Host: hooks.example.test";

/// Returns a request with three chunks that have chunk extensions, and with trailers, one of which has the signature
/// header's name.
fn chunked_request() -> Vec<u8> {
    let body = event("chunked");
    let lines = [HOST_HEADER, "Transfer-Encoding: chunked", "Trailer: X-Sig"];
    let mut request = request_head(POST_LINE, &body, &lines);
    for piece in [&body[..3], &body[3..4], &body[4..]] {
        request.extend(format!("{:x};a=b\r\n{piece}\r\n", piece.len()).bytes());
    }
    request.extend(b"0\r\nX-Sig: 00\r\nX-Other: y\r\n\r\n");
    request
}

/// Sends one cleartext HTTP/2 request with two cookies and returns the response status.
async fn http2(to: SocketAddr, body: String) -> u16 {
    let stream = TcpStream::connect(to).await.unwrap();
    let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let request = Request::post(format!("http://{to}/in/acme/s"))
        .header("x-sig", hmac_sha256_hex(KEY, &[body.as_bytes()]))
        .header("content-type", "application/json")
        .header("cookie", "a=1")
        .header("cookie", "b=2")
        .body(Full::new(Bytes::from(body)));
    let response = sender.send_request(request.unwrap()).await.unwrap();
    let status = response.status().as_u16();
    response.into_body().collect().await.unwrap();
    status
}

/// From MicrosoftDocs/azure-docs#51296 (chunked), nginx/nginx#1115 (trailers), http-party/node-http-proxy#373.
#[tokio::test]
async fn unusual_http_requests_keep_their_bodies_unchanged() {
    let (_site, gateway) = super::hmac_gateway("").await;
    let absolute_form_line = "POST http://hooks.example.test/in/acme/s HTTP/1.1";
    let upgrade_headers = [
        HOST_HEADER,
        "Connection: Upgrade, HTTP2-Settings",
        "Upgrade: h2c",
        "HTTP2-Settings: AAMAAABkAAQAAP__",
    ];
    let expect = event("expect");
    let http10_body = event("http10");
    let absolute_form_body = event("absolute");
    let slash = event("slash");
    let h2c = event("h2c");
    let expect_headers = [HOST_HEADER, "Expect: 100-continue"];
    let double_slash_line = "POST /in/acme/s// HTTP/1.1";
    let rows = [
        ("chunked", event("chunked"), chunked_request()),
        (
            "Expect, body at once",
            expect.clone(),
            complete_request(POST_LINE, &expect, &expect_headers),
        ),
        (
            "HTTP/1.0 without Host",
            http10_body.clone(),
            complete_request("POST /in/acme/s HTTP/1.0", &http10_body, &[]),
        ),
        (
            "absolute target",
            absolute_form_body.clone(),
            complete_request(absolute_form_line, &absolute_form_body, &[HOST_HEADER]),
        ),
        (
            "empty body",
            String::new(),
            complete_request(POST_LINE, "", &[HOST_HEADER]),
        ),
        (
            "more slashes",
            slash.clone(),
            complete_request(double_slash_line, &slash, &[HOST_HEADER]),
        ),
        (
            "upgrade to h2c",
            h2c.clone(),
            complete_request(POST_LINE, &h2c, &upgrade_headers),
        ),
    ];
    let mut sent_bodies = Vec::new();
    for (description, body, request) in rows {
        let response = exchange(gateway.ingress, &request).await;
        let response = response.unwrap_or_else(|error| panic!("{description}: {error}"));
        assert_eq!(response.status, 202, "{description}: {response:?}");
        sent_bodies.push(body.into_bytes());
    }
    let body_of_two = event("h2");
    assert_eq!(http2(gateway.ingress, body_of_two.clone()).await, 202);
    sent_bodies.push(body_of_two.into_bytes());
    let queued_bodies: Vec<_> = messages(&gateway, "s").await.iter().map(body).collect();
    assert_eq!(queued_bodies, sent_bodies);
    gateway.terminate().await.unwrap();
}

/// From reports about PHP and .NET senders, whose clients send the body only after receiving `100 Continue`.
#[tokio::test]
async fn a_sender_that_expects_100_continue_receives_it() {
    let (_site, gateway) = super::hmac_gateway("").await;
    let body = event("expect");
    let length = format!("Content-Length: {}", body.len());
    let head = request_head(
        POST_LINE,
        &body,
        &[HOST_HEADER, "Expect: 100-continue", &length],
    );
    let response = exchange_with_pause(gateway.ingress, &head, body.as_bytes()).await;
    assert_eq!(response.unwrap().status, 202);
    assert_eq!(messages(&gateway, "s").await.len(), 1);
    gateway.terminate().await.unwrap();
}
