//! Tests that a request with an unread body gets `Connection: close`, and that a fully read request leaves the
//! connection open.

use super::*;

/// Sends requests on one connection and reads the responses until the gateway closes it.
async fn all(rig: &TestServer, requests: &[u8]) -> String {
    timeout(Duration::from_secs(20), rig.exchange(requests))
        .await
        .expect("the gateway should close idle connections and connections with an unread body")
}

const CLOSE: &str = "connection: close\r\n";

#[tokio::test]
async fn a_body_that_is_not_read_closes_the_connection_and_says_so() {
    let rig = rig(limits());
    let body = "content-length: 5\r\n\r\nhello";
    let large = "content-length: 4097\r\n\r\nh";
    let slow = "content-length: 5\r\n\r\nh";
    for (line, rest, refused) in [
        ("POST /in/t/none", body, "404"),
        ("DELETE /in/t/s", body, "405"),
        ("POST /in/t/s", large, "413"),
        ("POST /in/t/s", slow, "408"),
    ] {
        let request = format!("{line} HTTP/1.1\r\nhost: x\r\n{rest}");
        let response = all(&rig, request.as_bytes()).await;
        assert_eq!(status(&response), refused, "{response}");
        assert!(response.contains(CLOSE), "{response}");
    }
}

#[tokio::test]
async fn a_connection_whose_requests_were_read_stays_open() {
    let rig = rig(limits());
    let nobody = "GET /in/t/none HTTP/1.1\r\nhost: x\r\n\r\n";
    let taken = "POST /in/t/s HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}";
    let answers = all(&rig, [nobody, taken, nobody].concat().as_bytes()).await;
    assert_eq!(answers.matches("HTTP/1.1 404").count(), 2, "{answers}");
    assert_eq!(answers.matches("HTTP/1.1 202").count(), 1, "{answers}");
    assert!(!answers.contains(CLOSE), "{answers}");
}

#[tokio::test]
async fn a_body_of_exactly_the_limit_is_taken_and_one_byte_more_is_not() {
    let roomy = ConnectionLimits {
        memory_budget: 1 << 20,
        ..limits()
    };
    let rig = rig(roomy);
    let body = vec![b'x'; 4096];
    let response = rig.request("POST /in/t/s HTTP/1.1", &body).await;
    assert_eq!(status(&response), "202", "{response}");
    assert_eq!(rig.last().body.len(), 4096);
    let response = rig
        .request("POST /in/t/s HTTP/1.1", &[&body[..], b"x"].concat())
        .await;
    assert_eq!(status(&response), "413", "{response}");
    assert_eq!(rig.messages(), 1);
}
