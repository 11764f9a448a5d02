//! Tests that the admin listener rejects requests from web pages, including by DNS rebinding, and requests without the
//! token.

use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore as _, ClaimToken, ContentDigests,
};
use hookgate_process::admin::{AdminAccess, AdminToken};

use super::*;
use crate::admin::{AdminHandler, FORGET_HEADER};

const TOKEN: &str = "0123456789abcdef-of-the-tests";

/// The admin listener of a new gateway whose claim store contains one claim.
struct Operators {
    address: SocketAddr,
    rig: TestServer,
    _stop: oneshot::Sender<()>,
}

fn generated_token_access() -> AdminAccess {
    AdminAccess {
        generated_tokens: vec![AdminToken::new(TOKEN.as_bytes()).unwrap()],
        ..AdminAccess::default()
    }
}

async fn admin_server(access: AdminAccess) -> Operators {
    let server = test_server(limits());
    let request = ClaimRequest {
        key: "claimed".into(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(4),
        group: String::new(),
        queue: String::new(),
        content: ContentDigests::default(),
        any_content: false,
        ttl: Duration::from_secs(60),
        take_over: None,
    };
    let claim_result = server.gateway.backend.store.claim(&request).await.unwrap();
    assert!(matches!(claim_result, ClaimResult::Owner(_)));
    let admin = AdminHandler::new(Arc::clone(&server.gateway), Arc::default(), access);
    let telemetry = Arc::clone(&server.gateway.telemetry);
    let (address, stop) = start(admin, None, limits(), telemetry);
    Operators {
        address,
        rig: server,
        _stop: stop,
    }
}

impl Operators {
    async fn send_request(&self, head: &str) -> String {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let request = format!("{head}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        read_all(&mut stream).await
    }

    async fn claim(&self) -> Option<Claim> {
        self.rig
            .gateway
            .backend
            .store
            .get_claim("claimed")
            .await
            .unwrap()
    }
}

#[tokio::test]
async fn a_dns_rebinding_request_cannot_read_events_or_delete_claims() {
    let server = admin_server(generated_token_access()).await;
    let address = server.address;
    let claim_before = format!("{:?}", server.claim().await.unwrap());
    let forget = format!(
        "POST /claims/claimed HTTP/1.1\r\ncontent-length: 0\r\n{FORGET_HEADER}: yes\r\nauthorization: Bearer {TOKEN}"
    );
    let get = format!("GET /events HTTP/1.1\r\nauthorization: Bearer {TOKEN}");
    let rejects = ["GET /rejects HTTP/1.1", "GET /rejects/an-id HTTP/1.1"].map(str::to_owned);
    for request in [&get, &forget].into_iter().chain(&rejects) {
        for from in [
            "host: evil.example".to_owned(),
            format!("host: evil.example:{}", address.port()),
            format!("host: {address}\r\nhost: evil.example"),
            format!("host: {address}\r\norigin: http://evil.example"),
            format!("host: {address}\r\norigin: http://{address}"),
            format!("host: {address}\r\norigin: null"),
            "host: 127.0.0.1.evil.example".to_owned(),
            "host: localhost.evil.example".to_owned(),
            "host: evil@127.0.0.1.example".to_owned(),
            "host: ".to_owned(),
        ] {
            let response = server.send_request(&format!("{request}\r\n{from}")).await;
            // hyper rejects invalid HTTP with 400 before the handler sees the request.
            assert!(
                ["403", "400"].contains(&status(&response)),
                "{from}: {response}"
            );
        }
    }
    let response = server
        .send_request(&format!("{get}\r\nhost: evil.example"))
        .await;
    assert!(
        response_body(&response).contains("`admin.hosts`"),
        "{response}"
    );
    let response = server
        .send_request("GET http://evil.example/events HTTP/1.1\r\nhost: 127.0.0.1")
        .await;
    assert_eq!(status(&response), "403", "{response}");
    assert_eq!(format!("{:?}", server.claim().await.unwrap()), claim_before);
    // The same request succeeds with an allowed host.
    let response = server
        .send_request(&format!("{get}\r\nhost: {address}"))
        .await;
    assert_eq!(status(&response), "200", "{response}");
}

#[tokio::test]
async fn ip_addresses_localhost_and_configured_names_are_accepted_as_the_host() {
    let operators = admin_server(AdminAccess {
        hosts: vec!["Admin.internal".into()],
        ..generated_token_access()
    })
    .await;
    for host in [
        "127.0.0.1",
        "10.1.2.3:8081",
        "[::1]:8081",
        "localhost:8081",
        "LOCALHOST",
        "admin.internal:8081",
    ] {
        let response = operators
            .send_request(&format!(
                "GET /events HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {TOKEN}"
            ))
            .await;
        assert_eq!(status(&response), "200", "{host}: {response}");
    }
    // A health check may omit the `Host` header.
    let response = operators.send_request("GET /readyz HTTP/1.0").await;
    assert_eq!(status(&response), "503", "{response}");
}

#[tokio::test]
async fn without_the_token_only_liveness_and_readiness_are_exposed() {
    let key = AdminToken::new(TOKEN.as_bytes()).unwrap();
    let operators = admin_server(AdminAccess {
        token: Some(key),
        ..AdminAccess::default()
    })
    .await;
    let send = async |target: &str, with: &str| {
        let head = format!("{target} HTTP/1.1\r\nhost: localhost{with}");
        operators.send_request(&head).await
    };
    let valid_header = format!("\r\nauthorization: Bearer {TOKEN}");
    let invalid_headers = ["", "\r\nauthorization: Bearer ", "\r\nauthorization: é"];
    let wrong_token_headers = [
        format!("\r\nauthorization: {TOKEN}"),
        format!("\r\nauthorization: Basic {TOKEN}"),
        format!("\r\nauthorization: Bearer {TOKEN}x"),
        format!("\r\nauthorization: Bearer {}", &TOKEN[1..]),
    ];
    let forget = format!(
        "POST /claims/claimed HTTP/1.1\r\ncontent-length: 0\r\n{FORGET_HEADER}: yes\r\nhost: localhost"
    );
    for wrong in invalid_headers
        .into_iter()
        .chain(wrong_token_headers.iter().map(String::as_str))
    {
        for target in [
            "GET /events",
            "GET /rejects",
            "GET /metrics",
            "GET /claims/claimed",
            "GET /x",
        ] {
            let response = send(target, wrong).await;
            assert_eq!(status(&response), "401", "{target} {wrong}: {response}");
            assert!(response.contains("www-authenticate: Bearer"), "{response}");
        }
        let response = operators.send_request(&format!("{forget}{wrong}")).await;
        assert_eq!(status(&response), "401", "{response}");
        assert_eq!(
            response_body(&send("GET /readyz", wrong).await),
            r#"{"ready":false}"#
        );
        assert_eq!(response_body(&send("GET /healthz", wrong).await), "ok\n");
    }
    assert!(operators.claim().await.is_some());
    assert_eq!(status(&send("GET /events", &valid_header).await), "200");
    assert!(
        send("GET /readyz", &valid_header)
            .await
            .contains("troubles")
    );
    let (status_code, _) = client::get_as(
        Some(&AdminToken::new(TOKEN.as_bytes()).unwrap()),
        operators.address,
        "/metrics",
    )
    .await
    .unwrap();
    assert_eq!(status_code, http::StatusCode::OK);
}

#[tokio::test]
async fn without_any_token_only_health_and_metrics_are_served() {
    let operators = admin_server(AdminAccess::default()).await;
    for (path, expected) in [
        ("/healthz", 200),
        ("/metrics", 200),
        ("/events", 401),
        ("/backup", 401),
        ("/destinations", 401),
    ] {
        let (status, _) = client::get(operators.address, path).await.unwrap();
        assert_eq!(status, expected, "{path}");
    }
}
