//! Tests the log lines for rejected deliveries. They must explain the cause, must not flood the log, and must never
//! contain a secret.

use std::fmt::Write as _;
use std::io::{Read as _, Write as _};
use std::time::Duration;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::site::Site;
use hookgate_tests::{raw, sign};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::setup;

/// A secret that is also valid hexadecimal.
const SECRET: &str = "30313233343536373839616263646566";

/// The strings that must never be logged: the secret and its decoded form.
const SECRETS: [&str; 2] = [SECRET, "0123456789abcdef"];

struct Fixture {
    site: Site,
    gateway: Gateway,
}

async fn fixture(level: &str) -> Fixture {
    fixture_with_limits(level, "max_body = \"64KiB\"\nbody_timeout = \"300ms\"\n").await
}

async fn fixture_with_limits(level: &str, limits: &str) -> Fixture {
    let head = setup::base_config().replace("[server]\n", &format!("[server]\n{limits}"));
    let timestamp_options =
        "options.timestamp = \"header:X-Time\"\noptions.signed = \"{timestamp}.{body}\"\n";
    let config = head
        + &setup::orders_source("acme", "orders", "SECRET")
        + &setup::orders_source("acme", "timed", "SECRET")
        + timestamp_options;
    let directory = setup::configured_directory(&config);
    let mut command = gateway::command(directory.path());
    command
        .arg("serve")
        .env("SECRET", SECRET)
        .env("RUST_LOG", level);
    let gateway = Gateway::launch(command, directory.path()).await;
    Fixture {
        site: Site::for_gateway(directory, &[]),
        gateway,
    }
}

impl Fixture {
    async fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> u16 {
        let request = raw::request("POST", path, headers, body);
        let response = raw::exchange(self.gateway.ingress, &request).await;
        response.expect("a response").status
    }

    /// Delivers `body` with a signature that was computed over `signed_body`.
    async fn post_signed(&self, body: &str, signed_body: &str, secret: &str) -> u16 {
        let signature = sign::hmac_sha256_hex(secret, &[signed_body.as_bytes()]);
        let headers = [("X-Orders-Signature", signature.as_str())];
        self.post("/in/acme/orders", &headers, body.as_bytes())
            .await
    }

    /// Stops the gateway and returns its log.
    async fn log(self) -> String {
        self.gateway.terminate().await.expect("it ends");
        let log = self.site.read("log");
        for secret in SECRETS {
            assert!(!log.contains(secret), "a secret is logged:\n{log}");
        }
        log
    }
}

/// Returns the only log line that contains `description`. Panics if there is not exactly one.
fn find_log_line<'a>(log: &'a str, description: &str) -> &'a str {
    let mut matching_lines = log.lines().filter(|line| line.contains(description));
    match (matching_lines.next(), matching_lines.next()) {
        (Some(line), None) => line,
        (first, second) => panic!("not one line of {description:?}: {first:?}, {second:?}\n{log}"),
    }
}

/// Other tests read the log without waiting. This one uses blocking I/O, so that no task of the test can write the file.
#[tokio::test]
async fn a_rejection_is_in_the_log_file_before_its_response_arrives() {
    let fixture = fixture("info").await;
    let mut stream = std::net::TcpStream::connect(fixture.gateway.ingress).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let request = raw::request("POST", "/in/acme/unknown", &[], b"");
    stream.write_all(&request).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 404");
    assert_contains(&fixture.site.log(), "no such source: refused with 404");
}

#[tokio::test]
async fn every_rejection_is_logged_with_actual_and_allowed_values() {
    let fixture = fixture("info").await;
    let path = format!("/in/acme/{}", "x".repeat(63));
    assert_eq!(fixture.post(&path, &[], b"").await, 404);
    let large = vec![b'x'; (64 << 10) + 1];
    assert_eq!(fixture.post("/in/acme/orders", &[], &large).await, 413);
    let large_header = "x".repeat(200 << 10);
    assert_eq!(
        fixture
            .post("/in/acme/orders", &[("X-Wide", &large_header)], b"")
            .await,
        431
    );
    let truncated_request =
        b"POST /in/acme/orders HTTP/1.1\r\nhost: x\r\ncontent-length: 10\r\n\r\nabc";
    let timeout_response = raw::exchange(fixture.gateway.ingress, truncated_request).await;
    assert_eq!(timeout_response.expect("a response").status, 408);
    let expired_signature = sign::hmac_sha256_hex(SECRET, &[b"1700000000.{\"id\":\"1\"}"]);
    let headers = [
        ("X-Orders-Signature", expired_signature.as_str()),
        ("X-Time", "1700000000"),
    ];
    assert_eq!(
        fixture
            .post("/in/acme/timed", &headers, b"{\"id\":\"1\"}")
            .await,
        401
    );
    let log = fixture.log().await;
    let unknown_source_line = find_log_line(&log, "no such source: refused with 404");
    assert!(
        unknown_source_line.contains(&path[..64]) && !unknown_source_line.contains(&path[..65]),
        "{unknown_source_line}"
    );
    let large = find_log_line(&log, "too large: refused with 413");
    assert_contains(large, "size=65537 max_body=65536");
    let line_431 = find_log_line(&log, "refused with 431");
    assert_contains(line_431, "max_header_bytes=32768 max_headers=100");
    let read_field = line_431
        .split(" read=")
        .nth(1)
        .and_then(|rest| rest.split(' ').next());
    let bytes_read: usize = read_field.unwrap().parse().unwrap();
    assert!((32 << 10..=201 << 10).contains(&bytes_read), "{line_431}");
    let line_408 = find_log_line(&log, "refused with 408");
    assert_contains(line_408, "read=3 announced=10 body_timeout=300ms");
    let stale = find_log_line(&log, "kind=\"stale\"");
    assert_contains(stale, " s more than `max_age` of 300 s allows");
}

#[tokio::test]
async fn too_many_requests_at_once_are_reported_with_their_limit() {
    let fixture = fixture_with_limits("info", "max_requests = 1\n").await;
    let mut slow_stream = TcpStream::connect(fixture.gateway.ingress).await.unwrap();
    let head = b"POST /in/acme/orders HTTP/1.1\r\nhost: x\r\ncontent-length: 10\r\nexpect: 100-continue\r\n\r\n";
    slow_stream.write_all(head).await.unwrap();
    // The interim response shows that the gateway is waiting for the body.
    let mut interim_response = [0; 12];
    let read_future = slow_stream.read_exact(&mut interim_response);
    timeout(Duration::from_secs(5), read_future)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&interim_response, b"HTTP/1.1 100");
    assert_eq!(fixture.post("/in/acme/orders", &[], b"").await, 503);
    drop(slow_stream);
    let log = fixture.log().await;
    let line = find_log_line(&log, "too many requests at once: refused with 503");
    assert_contains(line, "max_requests=1");
}

#[tokio::test]
async fn a_bad_signature_is_explained_where_that_is_cheap() {
    let fixture = fixture("info").await;
    let body = "{\"id\": \"1\"}";
    assert_eq!(
        fixture.post_signed(body, "{\"id\": \"1\"}\n", SECRET).await,
        401
    );
    assert_eq!(
        fixture.post_signed(body, "{\"id\":\"1\"}", SECRET).await,
        401
    );
    assert_eq!(
        fixture.post_signed(body, body, "0123456789abcdef").await,
        401
    );
    assert_eq!(
        fixture.post_signed(body, body, "nobody's secret").await,
        401
    );
    let log = fixture.log().await;
    for is_expected in [
        "with a line break after the body",
        "with the body's JSON without spaces",
        "with the key's form \\\"hex\\\"",
    ] {
        let rejection_line = find_log_line(&log, is_expected);
        assert_contains(rejection_line, "kind=\"bad-signature\"");
        assert_contains(rejection_line, "would_fit=");
    }
    assert_eq!(log.matches("kind=\"bad-signature\"").count(), 4, "{log}");
    assert_eq!(log.matches("would_fit=").count(), 3, "{log}");
}

#[tokio::test]
async fn accepted_deliveries_are_logged_only_at_debug_level() {
    for (level, lines) in [("info", 0), ("info,hookgate=debug", 1)] {
        let fixture = fixture(level).await;
        assert_eq!(
            fixture
                .post_signed("{\"id\":\"1\"}", "{\"id\":\"1\"}", SECRET)
                .await,
            202
        );
        let log = fixture.log().await;
        assert_eq!(log.matches("status=202").count(), lines, "{level}: {log}");
    }
}

#[tokio::test]
async fn a_flood_of_unauthenticated_requests_neither_fills_the_log_nor_hides_other_rejections() {
    let fixture = fixture("info").await;
    let mut flood = String::new();
    for n in 0..2000 {
        let _ = write!(flood, "GET /in/no/{n} HTTP/1.1\r\nhost: x\r\n\r\n");
    }
    flood.push_str("GET /in/no/last HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    for round in 0..5 {
        let flood = flood.replace("/no/", &format!("/no-{round}/"));
        let response = raw::exchange(fixture.gateway.ingress, flood.as_bytes()).await;
        let response = response.expect("answers");
        let remaining_responses = String::from_utf8_lossy(&response.body);
        assert_eq!(remaining_responses.matches("HTTP/1.1 404").count(), 2000);
    }
    for _ in 0..100 {
        assert_eq!(
            fixture.post_signed("{}", "[]", "nobody's secret").await,
            401
        );
    }
    let large = vec![b'x'; (64 << 10) + 1];
    for _ in 0..100 {
        let request = raw::request("DELETE", "/in/acme/orders", &[], b"");
        raw::exchange(fixture.gateway.ingress, &request)
            .await
            .unwrap();
    }
    assert_eq!(fixture.post("/in/acme/orders", &[], &large).await, 413);
    assert_eq!(fixture.post("/in/acme/orders", &[], b"{}").await, 401);
    let log = fixture.log().await;
    let lines = |description: &str| {
        log.lines()
            .filter(|line| line.contains(description))
            .count()
    };
    assert!((10..100).contains(&lines("refused with 404")), "{log}");
    assert!((10..90).contains(&lines("kind=\"bad-signature\"")), "{log}");
    assert!((10..90).contains(&lines("refused with 405")), "{log}");
    assert_eq!(lines("refused with 413"), 1, "{log}");
    assert_eq!(lines("kind=\"missing-signature\""), 1, "{log}");
}

/// Sends bytes, and waits until the gateway has closed the connection.
async fn send_until_closed(fixture: &Fixture, bytes: &[u8]) {
    let stream = TcpStream::connect(fixture.gateway.ingress).await;
    let mut stream = stream.expect("a connection");
    // The gateway may reset a rejected connection at any time.
    let _ = stream.write_all(bytes).await;
    let is_closed = timeout(DEADLINE, stream.read_to_end(&mut Vec::new()))
        .await
        .is_ok();
    assert!(is_closed, "the connection stays open");
}

impl Fixture {
    /// Waits until a log line contains `description`, and returns that line, which must be the only one.
    async fn wait_for_line(&self, description: &str) -> String {
        let log = || self.site.read("log");
        until(description, async || log().contains(description)).await;
        find_log_line(&log(), description).to_owned()
    }
}

#[tokio::test]
async fn a_connection_closed_before_its_request_is_logged_but_a_probe_is_not() {
    let fixture = fixture_with_limits("info", "header_timeout = \"300ms\"\n").await;
    drop(TcpStream::connect(fixture.gateway.ingress).await.unwrap());
    send_until_closed(&fixture, b"POST /in/acme/orders HTTP/1.1\r\n").await;
    let timeout_line = fixture.wait_for_line("request headers timed out").await;
    assert_contains(&timeout_line, "read=31 header_timeout=300ms");
    assert_eq!(
        fixture
            .post("/in/acme/orders", &[("X-Note", "\u{1b}[2J")], b"")
            .await,
        400
    );
    let malformed = fixture.wait_for_line("malformed HTTP").await;
    assert_contains(&malformed, "invalid HTTP header");
    let log = fixture.log().await;
    assert_eq!(log.matches(" hookgate::http: ").count(), 2, "{log}");
    assert!(!log.contains('\u{1b}'), "{log}");
}

#[tokio::test]
async fn plain_http_to_a_listener_with_tls_is_logged() {
    let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = setup::directory();
    let [certificate, key] = ["certificate", "key"].map(|name| files.path().join(name));
    std::fs::write(&certificate, certified_key.cert.pem()).unwrap();
    std::fs::write(&key, certified_key.signing_key.serialize_pem()).unwrap();
    let tls = format!(
        "tls_certificate = '{}'\ntls_key = '{}'\n",
        certificate.display(),
        key.display()
    );
    let fixture = fixture_with_limits("info", &tls).await;
    drop(TcpStream::connect(fixture.gateway.ingress).await.unwrap());
    send_until_closed(&fixture, &raw::request("POST", "/in/acme/orders", &[], b"")).await;
    fixture.wait_for_line("no TLS handshake").await;
    let log = fixture.log().await;
    assert_eq!(log.matches(" hookgate::http: ").count(), 1, "{log}");
}

#[tokio::test]
async fn exceeding_the_connection_limit_of_an_address_is_logged() {
    let fixture = fixture_with_limits("info", "max_connections_per_address = 1\n").await;
    let _first = TcpStream::connect(fixture.gateway.ingress).await.unwrap();
    send_until_closed(&fixture, b"").await;
    let line = fixture
        .wait_for_line("too many connections from one address")
        .await;
    assert_contains(&line, "max_connections_per_address=1");
}

#[tokio::test]
async fn untrusted_input_is_logged_escaped_redacted_and_bounded() {
    // A terminal treats U+009B as the start of a control sequence, and U+202E reverses the text direction.
    const TERMINAL_ESCAPES: &str = "\u{9b}2J\u{202e}";
    for format in ["text", "json"] {
        let source = setup::orders_source("acme", "orders", "SECRET")
            + "public_url = \"https://h.test/a\"\n";
        let directory = setup::configured_directory(&(setup::base_config() + &source));
        let mut command = gateway::command(directory.path());
        command
            .args(["serve", "--log-format", format])
            .env("SECRET", SECRET);
        let gateway = Gateway::launch(command, directory.path()).await;
        let fixture = Fixture {
            site: Site::for_gateway(directory, &[]),
            gateway,
        };
        let end = format!("{TERMINAL_ESCAPES}{}?key={SECRET}", "x".repeat(5000));
        assert_eq!(fixture.post(&format!("/{end}"), &[], b"").await, 404);
        assert_eq!(
            fixture.post(&format!("/?key={SECRET}"), &[], b"").await,
            404
        );
        let headers = [
            ("X-Orders-Signature", TERMINAL_ESCAPES),
            ("Content-Encoding", TERMINAL_ESCAPES),
        ];
        for target in [
            format!("/in/acme/orders/{end}"),
            format!("/in/acme/orders?{SECRET}"),
        ] {
            assert_eq!(
                fixture
                    .post(&target, &[("X-Orders-Signature", "00"), headers[1]], b"{}")
                    .await,
                401
            );
            assert_eq!(fixture.post(&target, &headers, b"{}").await, 401);
        }
        let names: Vec<_> = (0..90)
            .map(|n| format!("X-Key-{n}-{}", "x".repeat(n)))
            .collect();
        let many_headers: Vec<_> = names.iter().map(|name| (&**name, SECRET)).collect();
        assert_eq!(
            fixture.post("/in/acme/orders", &many_headers, b"{}").await,
            401
        );
        let log = fixture.log().await;
        assert_eq!(log.matches("rejected").count(), 5, "{log}");
        assert_eq!(log.matches("2J").count(), 3, "{log}");
        assert!(!log.contains(['\u{9b}', '\u{202e}']), "{log}");
        for line in log.lines() {
            assert!(line.len() < 1000, "{line}");
            let is_json = serde_json::from_str::<serde_json::Value>(line).is_ok();
            assert_eq!(is_json, format == "json", "{line}");
        }
    }
}

#[tokio::test]
async fn log_lines_can_be_filtered_by_their_documented_targets() {
    let lines = [
        " hookgate::pipeline: rejected",
        " hookgate::cli::serve: stopped",
    ];
    for (filter, logged) in [
        ("info", [true, true]),
        ("hookgate::pipeline=info", [true, false]),
        ("hookgate::cli::serve=info", [false, true]),
        ("info,hookgate::cli=off", [true, false]),
    ] {
        let fixture = fixture(filter).await;
        assert_eq!(fixture.post_signed("{}", "[]", SECRET).await, 401);
        let log = fixture.log().await;
        assert_eq!(
            lines.map(|line| log.contains(line)),
            logged,
            "{filter}:\n{log}"
        );
        assert_eq!(log.contains(": rejected"), logged[0], "{filter}:\n{log}");
    }
}
