//! Tests the HTTP server over real sockets, including with malformed input. A fake plugin records the deliveries.

mod admin;
mod disconnects;
mod rejected;
mod starvation;

use hookgate_config::schema::Ordering as Order;
use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_ingest::pipeline::{Gateway, Timing};
use hookgate_ingest::tenants::{IdentityRules, SourcePolicy, Tenants};
use hookgate_ingest::testing::{FakePlugin, policy, source};
use hookgate_interfaces::{Backend, MemoryPair};
use hookgate_plugin_host::delivery::{Delivery, Event, Verdict};
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_telemetry::Telemetry;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;

use super::*;

struct TestServer<B = MemoryPair> {
    address: SocketAddr,
    gateway: Arc<Gateway<B>>,
    plugin: Arc<FakePlugin>,
    _stop: oneshot::Sender<()>,
}

fn limits() -> ConnectionLimits {
    ConnectionLimits {
        max_body: 4096,
        max_header_bytes: 8192,
        max_headers: 20,
        header_timeout: Duration::from_millis(300),
        idle_timeout: Duration::from_millis(300),
        body_timeout: Duration::from_millis(300),
        max_connections: 100,
        max_connections_per_address: 0,
        memory_budget: 8192,
        ..ConnectionLimits::default()
    }
}

fn test_server(limits: ConnectionLimits) -> TestServer {
    test_server_with_tls(limits, None)
}

fn test_server_with_tls(limits: ConnectionLimits, tls: Option<ListenerTls>) -> TestServer {
    test_server_with_backend(limits, tls, |clock| {
        MemoryPair::new(clock, Duration::from_secs(300))
    })
}

fn test_server_with_backend<B: Backend>(
    limits: ConnectionLimits,
    tls: Option<ListenerTls>,
    backend: impl FnOnce(&SharedClock) -> B,
) -> TestServer<B> {
    let clock: SharedClock = Arc::new(SystemClock);
    let telemetry = Arc::new(Telemetry::default());
    let backend = backend(&clock);
    let gateway = Gateway::new(backend, clock, Arc::clone(&telemetry), Timing::default());
    // The plugin accepts every delivery. It returns no event id, so events are identified by their content.
    let plugin = Arc::new(FakePlugin::with_manifest(
        r#"{"v":1,"name":"noting","version":"1"}"#,
        Ok(Verdict::Accept(Event::default())),
    ));
    gateway.tenants.store(Arc::new(
        ["t", "u"]
            .map(|tenant| source(tenant, &plugin, &telemetry, unordered_policy()))
            .into_iter()
            .collect::<Tenants>(),
    ));
    let gateway = Arc::new(gateway);
    let ingress = Ingress::new(Arc::clone(&gateway), limits.clone());
    let (address, stop) = start(ingress, tls, limits, telemetry);
    TestServer {
        address,
        gateway,
        plugin,
        _stop: stop,
    }
}

/// Serves on a free port until the returned sender is dropped.
fn start(
    handler: impl RequestHandler,
    tls: Option<ListenerTls>,
    limits: ConnectionLimits,
    telemetry: Arc<Telemetry>,
) -> (SocketAddr, oneshot::Sender<()>) {
    let any_port = "127.0.0.1:0".parse().unwrap();
    let listener = listen(any_port, "server.listen").unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopped) = oneshot::channel::<()>();
    let shutdown = async { stopped.await.unwrap_or_default() };
    let handler = Arc::new(handler);
    tokio::spawn(serve(listener, tls, handler, limits, telemetry, shutdown));
    (address, stop)
}

fn unordered_policy() -> (SourcePolicy, IdentityRules) {
    let policy = SourcePolicy {
        ordering: Order::None,
        ..policy()
    };
    (policy, IdentityRules::default())
}

impl<B: Backend> TestServer<B> {
    /// Sends bytes and reads until the gateway closes the connection.
    async fn exchange(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        read_all(&mut stream).await
    }

    async fn request(&self, head: &str, body: &[u8]) -> String {
        let mut bytes = format!("{head}\r\nhost: x\r\nconnection: close\r\n").into_bytes();
        if !head.to_ascii_lowercase().contains("transfer-encoding") {
            bytes.extend(format!("content-length: {}\r\n", body.len()).bytes());
        }
        bytes.extend(b"\r\n");
        bytes.extend(body);
        self.exchange(&bytes).await
    }

    fn message_count(&self) -> usize {
        self.gateway
            .backend
            .browse()
            .unwrap()
            .list(0, usize::MAX)
            .unwrap()
            .len()
    }

    fn last_delivery(&self) -> Arc<Delivery> {
        self.plugin.calls().pop().unwrap().0
    }
}

/// Reads until the connection closes. A reset also counts, which happens if the gateway leaves request data unread.
async fn read_all(stream: &mut TcpStream) -> String {
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    String::from_utf8_lossy(&response).into_owned()
}

fn status(response: &str) -> &str {
    response.split(' ').nth(1).unwrap_or("none")
}

fn response_body(response: &str) -> &str {
    response.split_once("\r\n\r\n").map_or("", |(_, body)| body)
}

#[tokio::test]
async fn a_body_reaches_the_plugin_and_the_queue_as_it_was_sent() {
    let server = test_server(limits());
    let body = b"{\"a\": 100.50, \"b\":\"\xff\xfe \\u00e9\"}\r\n";
    let response = server
        .request("POST /in/t/s/x%2Fy/?q=%41+b HTTP/1.1", body)
        .await;
    assert_eq!(status(&response), "202", "{response}");
    let delivery = server.last_delivery();
    assert_eq!(&delivery.body[..], body);
    assert_eq!(
        (&*delivery.target, &*delivery.rest),
        ("/in/t/s/x%2Fy/?q=%41+b", "/x%2Fy/")
    );
    assert_eq!(
        delivery.external_url("https://h/p"),
        "https://h/p/x%2Fy/?q=%41+b"
    );
    let stored_messages = server.gateway.backend.browse().unwrap().list(0, 1).unwrap();
    assert_eq!(
        data_encoding::BASE64
            .decode(&stored_messages[0].message.body)
            .unwrap(),
        body
    );
}

#[tokio::test]
async fn a_chunked_body_is_reassembled_and_its_size_is_limited() {
    let server = test_server(limits());
    let head = "POST /in/t/s HTTP/1.1\r\ntransfer-encoding: chunked";
    let response = server
        .request(head, b"3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
        .await;
    assert_eq!(
        (status(&response), &server.last_delivery().body[..]),
        ("202", b"abcde".as_slice())
    );
    let chunk = [b"800\r\n".as_slice(), &[b'x'; 0x800], b"\r\n"].concat();
    let at_limit = [chunk.repeat(2), b"0\r\n\r\n".to_vec()].concat();
    assert_eq!(status(&server.request(head, &at_limit).await), "202");
    let over_limit = [chunk.repeat(2), b"1\r\nx\r\n0\r\n\r\n".to_vec()].concat();
    let response = server.request(head, &over_limit).await;
    assert_eq!(
        (status(&response), response_body(&response)),
        ("413", r#"{"error":"too large"}"#)
    );
    assert_eq!(server.message_count(), 2);
}

#[tokio::test]
async fn an_announced_body_above_the_limit_is_rejected_before_it_is_read() {
    let server = test_server(limits());
    let head =
        b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 4097\r\n\r\n";
    assert_eq!(status(&server.exchange(head).await), "413");
}

#[tokio::test]
async fn a_body_that_ends_early_or_never_comes_is_never_accepted() {
    let server = test_server(limits());
    let head =
        b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 10\r\n\r\nabc";
    assert_eq!(
        status(&server.exchange(head).await),
        "408",
        "it never comes"
    );
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(head).await.unwrap();
    stream.shutdown().await.unwrap();
    read_all(&mut stream).await;
    assert!(server.plugin.calls().is_empty());
    assert_eq!(server.message_count(), 0);
}

#[tokio::test]
async fn an_arbitrarily_high_connection_limit_works() {
    let huge_limits = ConnectionLimits {
        max_connections: usize::MAX,
        ..limits()
    };
    let server = test_server(huge_limits);
    let response = server.request("POST /in/t/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "202", "{response}");
}

#[tokio::test]
async fn a_head_that_never_ends_closes_the_connection() {
    let server = test_server(limits());
    let response = server
        .exchange(b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nx-slow: ")
        .await;
    assert!(!response.contains("202"), "{response}");
}

#[tokio::test]
async fn oversized_request_heads_get_an_error_response() {
    let server = test_server(limits());
    let large = format!("POST /in/t/s HTTP/1.1\r\nx-large: {}", "x".repeat(9000));
    assert_eq!(status(&server.request(&large, b"{}").await), "431");
    let extra_headers: String = (0..21).map(|n| format!("\r\nx-{n}: 1")).collect();
    let oversized_head = format!("POST /in/t/s HTTP/1.1{extra_headers}");
    assert_eq!(status(&server.request(&oversized_head, b"{}").await), "431");
    assert!(server.plugin.calls().is_empty());
}

#[tokio::test]
async fn a_head_may_have_exactly_the_maximum_size() {
    for max_header_bytes in [500, 20_000] {
        let server = test_server(ConnectionLimits {
            max_header_bytes,
            ..limits()
        });
        let start = "POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 2\r\nx-filler: ";
        for (excess, expected) in [(0, "202"), (1, "431")] {
            let filler = "x".repeat(max_header_bytes + excess - start.len() - 4);
            let request = format!("{start}{filler}\r\n\r\n{{}}");
            assert_eq!(status(&server.exchange(request.as_bytes()).await), expected);
        }
    }
}

#[tokio::test]
async fn unknown_tenants_and_sources_cannot_be_distinguished() {
    let server = test_server(limits());
    let mut responses = Vec::new();
    for path in ["/in/t/other", "/in/other/s", "/in/t", "/", "/in/T/s"] {
        let response = server
            .request(&format!("POST {path} HTTP/1.1"), b"{}")
            .await;
        assert_eq!(status(&response), "404", "{path}");
        responses.push(response_body(&response).to_owned());
    }
    responses.dedup();
    assert_eq!(responses, [r#"{"error":"no such source"}"#]);
}

#[tokio::test]
async fn methods_that_providers_use_reach_the_plugin_and_others_are_rejected() {
    let server = test_server(limits());
    for method in ["GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH"] {
        let response = server
            .request(&format!("{method} /in/t/s?m={method} HTTP/1.1"), b"")
            .await;
        assert!(
            ["202", "200"].contains(&status(&response)),
            "{method}: {response}"
        );
        assert_eq!(server.last_delivery().method.as_str(), method);
    }
    let response = server.request("DELETE /in/t/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "405");
    assert!(
        response.contains("allow: POST, PUT, PATCH, GET, HEAD, OPTIONS"),
        "{response}"
    );
}

#[tokio::test]
async fn the_plugin_gets_all_header_values_regardless_of_case() {
    let server = test_server(limits());
    let head = "POST /in/t/s HTTP/1.1\r\nX-SIG: a\r\nx-sig: b\r\nX-Sig: caf\u{e9}";
    assert_eq!(status(&server.request(head, b"{}").await), "202");
    let values: Vec<_> = server
        .last_delivery()
        .headers
        .get_all("x-sig")
        .iter()
        .map(|v| v.as_bytes().to_vec())
        .collect();
    assert_eq!(
        values,
        [
            b"a".to_vec(),
            b"b".to_vec(),
            "caf\u{e9}".as_bytes().to_vec()
        ]
    );
}

#[tokio::test]
async fn a_port_that_is_taken_is_reported_with_a_hint() {
    let server = test_server(limits());
    let listen_error = listen(server.address, "server.listen")
        .unwrap_err()
        .to_string();
    let port = server.address.port();
    assert!(
        listen_error.contains(&format!("another process is using port {port}")),
        "{listen_error}"
    );
}

/// Sends `count` concurrent deliveries over HTTP/2 on a connected stream, and returns their response statuses.
async fn deliver_http2<S>(stream: S, count: usize) -> Vec<u16>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let handshake =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let streams: Vec<_> = (0..count)
        .map(|n| {
            let mut sender = sender.clone();
            tokio::spawn(async move {
                let body = http_body_util::Full::new(bytes::Bytes::from(format!("body {n}")));
                let request = Request::post("https://localhost/in/t/s")
                    .body(body)
                    .unwrap();
                sender
                    .send_request(request)
                    .await
                    .unwrap()
                    .status()
                    .as_u16()
            })
        })
        .collect();
    let mut statuses = Vec::new();
    for stream in streams {
        statuses.push(stream.await.unwrap());
    }
    statuses
}

#[tokio::test]
async fn cleartext_http2_carries_many_deliveries_on_one_connection() {
    let large_limits = ConnectionLimits {
        memory_budget: 1 << 20,
        ..limits()
    };
    let server = test_server(large_limits);
    let stream = TcpStream::connect(server.address).await.unwrap();
    assert_eq!(deliver_http2(stream, 50).await, [202; 50]);
    assert_eq!(server.message_count(), 50);
}

#[tokio::test]
async fn an_http2_preface_that_comes_in_pieces_is_recognized_and_one_that_stalls_is_closed() {
    let server = test_server(limits());
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    for piece in [
        b"PRI * HT".as_slice(),
        b"TP/2.0\r\n\r\nSM\r\n\r\n",
        b"\0\0\0\x04\0\0\0\0\0",
    ] {
        stream.write_all(piece).await.unwrap();
        stream.flush().await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut frame = [0; 9];
    stream.read_exact(&mut frame).await.unwrap();
    assert_eq!(frame[3], 4, "a SETTINGS frame");
    let mut stalled_stream = TcpStream::connect(server.address).await.unwrap();
    stalled_stream.write_all(b"PRI * HT").await.unwrap();
    assert_eq!(read_all(&mut stalled_stream).await, "");
    assert_eq!(
        read_all(&mut TcpStream::connect(server.address).await.unwrap()).await,
        "",
        "silent"
    );
}

struct PemFiles {
    certificate: std::path::PathBuf,
    key: std::path::PathBuf,
}

impl PemFiles {
    fn load(self) -> Result<ListenerTls, hookgate_tls::CertificateError> {
        let files = hookgate_tls::CertificateFiles {
            certificate: secret_ref(self.certificate),
            key: secret_ref(self.key),
        };
        let tls = ListenerTls::default();
        tls.set_certificates(vec![files.load(&ProcessEnvironment)?]);
        Ok(tls)
    }
}

fn secret_ref(path: std::path::PathBuf) -> SecretRef {
    path.to_str()
        .and_then(SecretRef::parse)
        .unwrap_or(SecretRef::File(path))
}

/// Writes a certificate and key for `localhost`. Returns their paths and a client configuration that trusts the
/// certificate.
fn certificate(directory: &std::path::Path) -> (PemFiles, rustls::ClientConfig) {
    let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = PemFiles {
        certificate: directory.join("certificate.pem"),
        key: directory.join("key.pem"),
    };
    std::fs::write(&files.certificate, certified_key.cert.pem()).unwrap();
    std::fs::write(&files.key, certified_key.signing_key.serialize_pem()).unwrap();
    let roots = hookgate_net::tls::roots([certified_key.cert.der().clone()]);
    (files, hookgate_net::tls::client_config(roots))
}

#[tokio::test]
async fn tls_negotiates_http2_or_http1_with_the_client() {
    let directory = tempfile::tempdir().unwrap();
    let (files, mut client) = certificate(directory.path());
    let server = test_server_with_tls(limits(), Some(files.load().unwrap()));
    for (asks, gets) in [
        (vec!["h2", "http/1.1"], "h2"),
        (vec!["http/1.1"], "http/1.1"),
    ] {
        client.alpn_protocols = asks
            .into_iter()
            .map(|name| name.as_bytes().to_vec())
            .collect();
        let connector = tokio_rustls::TlsConnector::from(Arc::new(client.clone()));
        let stream = TcpStream::connect(server.address).await.unwrap();
        let name = "localhost".try_into().unwrap();
        let mut stream = connector.connect(name, stream).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(gets.as_bytes()));
        if gets == "h2" {
            assert_eq!(deliver_http2(stream, 3).await, [202; 3]);
            continue;
        }
        let request = b"POST /in/t/s HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}";
        stream.write_all(request).await.unwrap();
        let mut response = [0; 12];
        stream.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"HTTP/1.1 202");
    }
}

#[tokio::test]
async fn a_client_that_never_finishes_its_handshake_is_closed() {
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = certificate(directory.path());
    let server = test_server_with_tls(limits(), Some(files.load().unwrap()));
    assert_eq!(
        read_all(&mut TcpStream::connect(server.address).await.unwrap()).await,
        ""
    );
    let response = server
        .exchange(b"POST /in/t/s HTTP/1.1\r\nhost: x\r\n\r\n")
        .await;
    assert!(
        !response.contains("HTTP/1.1"),
        "in clear on a TLS port: {response}"
    );
}

#[test]
fn certificates_and_keys_that_are_unusable_are_distinguished() {
    let directory = tempfile::tempdir().unwrap();
    let (files, _) = certificate(directory.path());
    let (other, _) = {
        let other_directory = directory.path().join("other");
        std::fs::create_dir(&other_directory).unwrap();
        certificate(&other_directory)
    };
    let load_error = |certificate: &std::path::Path, key: &std::path::Path| {
        let files = PemFiles {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
        };
        let error = files.load().err().unwrap().to_string();
        error.replace(&*directory.path().to_string_lossy(), "DIR")
    };
    let missing = directory.path().join("missing.pem");
    let error_messages = [
        load_error(&missing, &files.key),
        load_error(&files.key, &files.key),
        load_error(&files.certificate, &missing),
        load_error(&files.certificate, &files.certificate),
        load_error(&files.certificate, &other.key),
        load_error(std::path::Path::new("env:HOOKGATE_TEST_ABSENT"), &files.key),
        load_error(std::path::Path::new("env:PATH"), &files.key),
    ];
    insta::assert_snapshot!(error_messages.join("\n"));
}

#[test]
fn a_path_is_split_after_the_source_name() {
    for (target, parts) in [
        ("/in/acme/shop", Some(("acme/shop", ""))),
        ("/in/acme/shop?next=/a/b", Some(("acme/shop", ""))),
        ("/in/acme/shop/a/b?c", Some(("acme/shop", "/a/b"))),
        ("/in/acme?shop=/", None),
        ("/acme/shop", None),
    ] {
        assert_eq!(route(target), parts, "{target}");
    }
}
