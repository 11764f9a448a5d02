//! Tests that a temporary failure gets a status that the provider retries.

use hookgate_plugin_host::Manifest;

use super::*;
use crate::outcome::OverloadLimit;

#[tokio::test]
async fn a_provider_that_does_not_retry_429_gets_503() {
    let manifest = r#"{"v":1,"name":"okta","version":"1","retries_on":["5xx"]}"#;
    let manifest = Manifest::parse(manifest).unwrap();
    let response = Outcome::Overloaded {
        retry_after: 7,
        limit: OverloadLimit::Pressure,
    }
    .into_response(Some(&manifest));
    assert_eq!(response.status, 503);
    let response = Outcome::Overloaded {
        retry_after: 7,
        limit: OverloadLimit::Pressure,
    }
    .into_response(None);
    assert_eq!(response.status, 429);
    assert!(
        response
            .headers
            .contains(&("retry-after".into(), "7".into()))
    );
}

#[tokio::test]
async fn a_stale_signature_is_not_rejected_permanently_while_this_clock_is_known_to_be_wrong() {
    let rig = unreliable_gateway();
    let stale_event = Event {
        signed_at: Some(NOON - 400_000),
        ..event("e1")
    };
    rig.set_result(Ok(Verdict::Accept(stale_event)));
    assert_eq!(
        rig.deliver("{}").await,
        Outcome::Rejected(RejectKind::Stale)
    );
    rig.gateway
        .authenticator
        .clock_is_wrong
        .store(true, Ordering::SeqCst);
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
}

#[test]
fn a_body_read_timeout_gets_503_if_the_provider_does_not_retry_408() {
    let manifest = r#"{"v":1,"name":"okta","version":"1","retries_on":["5xx"]}"#;
    let manifest = Manifest::parse(manifest).unwrap();
    assert_eq!(Outcome::TooSlow.into_response(Some(&manifest)).status, 503);
    assert_eq!(Outcome::TooSlow.into_response(None).status, 408);
}
