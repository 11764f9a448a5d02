//! Tests that a request with an unread body gets `Connection: close`, and that a fully read request leaves the
//! connection open.

use super::*;

/// Sends requests on one connection and reads the responses until the gateway closes it.
async fn send_pipelined(server: &TestServer, requests: &[u8]) -> String {
    timeout(Duration::from_secs(20), server.exchange(requests))
        .await
        .expect("the gateway should close idle connections and connections with an unread body")
}

const CLOSE_HEADER: &str = "connection: close\r\n";

#[tokio::test]
async fn an_unread_body_gets_a_response_with_connection_close() {
    let server = test_server(limits());
    let body = "content-length: 5\r\n\r\nhello";
    let oversized_request = "content-length: 4097\r\n\r\nh";
    let slow_request = "content-length: 5\r\n\r\nh";
    for (line, rest, refused) in [
        ("POST /in/t/none", body, "404"),
        ("DELETE /in/t/s", body, "405"),
        ("POST /in/t/s", oversized_request, "413"),
        ("POST /in/t/s", slow_request, "408"),
    ] {
        let request = format!("{line} HTTP/1.1\r\nhost: x\r\n{rest}");
        let response = send_pipelined(&server, request.as_bytes()).await;
        assert_eq!(status(&response), refused, "{response}");
        assert!(response.contains(CLOSE_HEADER), "{response}");
    }
}

#[tokio::test]
async fn a_connection_whose_requests_were_read_stays_open() {
    let server = test_server(limits());
    let unknown_source_request = "GET /in/t/none HTTP/1.1\r\nhost: x\r\n\r\n";
    let valid_request = "POST /in/t/s HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}";
    let responses = send_pipelined(
        &server,
        [
            unknown_source_request,
            valid_request,
            unknown_source_request,
        ]
        .concat()
        .as_bytes(),
    )
    .await;
    assert_eq!(responses.matches("HTTP/1.1 404").count(), 2, "{responses}");
    assert_eq!(responses.matches("HTTP/1.1 202").count(), 1, "{responses}");
    assert!(!responses.contains(CLOSE_HEADER), "{responses}");
}

#[tokio::test]
async fn a_body_at_the_limit_is_accepted_and_one_byte_more_is_rejected() {
    let large_limits = ConnectionLimits {
        memory_budget: 1 << 20,
        ..limits()
    };
    let server = test_server(large_limits);
    let body = vec![b'x'; 4096];
    let response = server.request("POST /in/t/s HTTP/1.1", &body).await;
    assert_eq!(status(&response), "202", "{response}");
    assert_eq!(server.last_delivery().body.len(), 4096);
    let response = server
        .request("POST /in/t/s HTTP/1.1", &[&body[..], b"x"].concat())
        .await;
    assert_eq!(status(&response), "413", "{response}");
    assert_eq!(server.message_count(), 1);
}
