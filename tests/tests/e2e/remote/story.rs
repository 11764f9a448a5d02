//! Tests the full lifecycle of one event on remote backends: it is delivered, delivered again, inspected, forgotten by
//! an operator, and sent once more.

use hookgate_tests::poll::until;

use super::site::{RemoteSite, StoreKind};

async fn check_event_lifecycle(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let node = site.node(&site.direct_endpoints(), "").await;
    let directory = node.directory.path();
    let check = site.run(directory, &["check"]).await;
    assert!(
        check.starts_with("Some(0)") && !check.contains("error"),
        "{kind:?}: {check}"
    );

    let first_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (first_response.status, first_response.duplicate),
        (202, false),
        "{kind:?}"
    );
    let retry_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (retry_response.status, retry_response.duplicate),
        (200, true),
        "{kind:?}"
    );
    assert_eq!(first_response.body, retry_response.body, "{kind:?}");
    assert_eq!(
        node.deliver(&site.order("o-1", "c-1")).await.status,
        202,
        "{kind:?}"
    );

    until("the claim is settled", async || {
        site.claim_state(directory, "letters/l-1").await.as_deref() == Some("accepted")
    })
    .await;
    let event = format!("{}/letters/l-1", site.tenant());
    let forget_output = site.run(directory, &["claims", "forget", &event]).await;
    assert!(
        forget_output.starts_with("Some(0)"),
        "{kind:?}: {forget_output}"
    );
    assert_eq!(
        site.claim_state(directory, "letters/l-1").await.as_deref(),
        Some("processing")
    );
    let second_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (second_response.status, second_response.duplicate),
        (202, false),
        "{kind:?}"
    );
    let retry_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (retry_response.status, &retry_response.body),
        (200, &second_response.body),
        "{kind:?}"
    );
    node.gateway.stop().await;

    let messages = site.drain_messages().await;
    let message_summaries: Vec<_> = messages
        .iter()
        .map(|message| {
            (
                message.id.as_str(),
                message.head["generation"].as_u64().unwrap_or(0),
                message.is_flagged(),
            )
        })
        .collect();
    assert_eq!(
        message_summaries,
        [("l-1", 0, false), ("o-1", 0, false), ("l-1", 1, false)],
        "{kind:?}"
    );
    assert_eq!(messages[0].group, messages[2].group, "{kind:?}");
    assert_eq!(
        messages[0].body.as_bytes(),
        &site.letter("l-1", "c-1").body[..],
        "{kind:?}"
    );
}

#[tokio::test]
async fn an_event_is_delivered_deduplicated_forgotten_and_sent_again() {
    for kind in StoreKind::ALL {
        check_event_lifecycle(kind).await;
    }
}
