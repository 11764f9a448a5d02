//! Builds and sends signed events.

use std::os::unix::process::ExitStatusExt as _;

use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign;
use hookgate_tests::wait::STEP_TIMEOUT;
use tokio::time::timeout;

use super::site::SECRET;

/// Returns an event of the source `events`. Its ordering key is the first letter of its id.
pub fn event(id: &str, body: &[u8]) -> Signed {
    let signature = sign::hmac_sha256_hex(SECRET, &[body]);
    let headers = [
        ("X-Proof", signature.as_str()),
        ("X-Id", id),
        ("X-Key", &id[..1]),
    ];
    Signed::post("acme/events", &headers, body.to_vec())
}

pub fn small_event(id: &str) -> Signed {
    event(id, id.as_bytes())
}

/// Returns an event that is too large for [`super::SMALL_QUEUE_CONFIG`].
pub fn large_event(id: &str) -> Signed {
    event(id, format!("{id}{}", "x".repeat(50_000)).as_bytes())
}

/// Returns a GitHub delivery whose body has exactly `length` bytes.
pub fn github(id: &str, length: usize) -> Signed {
    // The pattern's length is prime, so that swapped chunks change the body.
    const PATTERN: &str = "abcdefghijklmnopqrstuvwxyz0123456789-";
    const END: &str = r#"","repository":{"id":7}}"#;
    let text = PATTERN.repeat(length / PATTERN.len());
    let mut body = format!(r#"{{"action":"opened","title":"é {id}","text":"{text}"#);
    body.truncate(length - END.len());
    body.push_str(END);
    sign::github("acme/github", SECRET, id, &body)
}

/// Sends an event once. Returns the status, or `None` if the connection broke.
pub async fn status(gateway: &Gateway, request: &Signed) -> Option<u16> {
    let mut connection = Connection::to(gateway.ingress);
    // The gateway verifies a large body at a low priority, so the other tests can delay it for minutes.
    let response = timeout(3 * STEP_TIMEOUT, connection.deliver(request))
        .await
        .unwrap();
    Some(response.ok()?.status)
}

/// Sends an event once, and expects 202.
pub async fn accept(gateway: &Gateway, request: &Signed) {
    assert_eq!(
        status(gateway, request).await,
        Some(202),
        "{:?}",
        request.headers
    );
}

/// Sends events of one key until a fail point kills the gateway. Returns the ids of the accepted events, and the id of
/// the event that got no response.
pub async fn send_until_killed(
    mut gateway: Gateway,
    key: char,
    build: fn(&str) -> Signed,
) -> (Vec<String>, String) {
    let mut accepted_ids = Vec::new();
    for n in 0..20 {
        let id = format!("{key}{n}");
        let Some(code) = status(&gateway, &build(&id)).await else {
            let exit_status = timeout(STEP_TIMEOUT, gateway.wait()).await.unwrap();
            assert_eq!(exit_status.unwrap().signal(), Some(9));
            return (accepted_ids, id);
        };
        assert_eq!(code, 202, "{id}");
        accepted_ids.push(id);
    }
    panic!("the fail point was not reached");
}
