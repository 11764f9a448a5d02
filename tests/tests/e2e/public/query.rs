//! Tests deliveries that carry information in their method, path and query.

use hookgate_tests::provider::Signed;
use hookgate_tests::raw;
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha1_base64, hmac_sha256_hex};
use serde_json::Value;

use super::{KEY, context, github, messages, post, site};

const TWILIO_SECRET: &str = "12345678901234567890123456789012";

fn message_mentions(message: &Value, description: &str) -> bool {
    context(message).to_string().contains(description)
}

/// From Vonage's documentation of inbound SMS, and twilio/twilio-node#1068: a GET webhook carries all its data in the
/// query.
#[tokio::test]
async fn get_deliveries_are_identified_by_their_query_and_queued_with_it() {
    let token = "repeat = 'duplicate'\noptions.token = \"query:secret\"";
    let url = "https://hooks.example.test/in/acme/twilio";
    let site = site().source("token", "token", &[("secret", KEY.as_bytes())], token);
    let twilio = [("secret", TWILIO_SECRET.as_bytes())];
    let lines = format!("public_url = \"{url}\"");
    let site = site.source("twilio", "twilio", &twilio, &lines);
    let gateway = site.serve().await;
    let texts = ["first", "second"];
    for text in texts {
        let target =
            format!("acme/token?secret={KEY}&msisdn=447700900001&text={text}&messageId={text}-1");
        gateway.assert_status(&Signed::get(&target, &[]), 202).await;
    }
    let calls = ["CA1", "CA2"];
    for call in calls {
        let query = format!("?CallSid={call}&CallStatus=completed");
        let signature = hmac_sha1_base64(
            TWILIO_SECRET.as_bytes(),
            &[url.as_bytes(), query.as_bytes()],
        );
        let headers = [("X-Twilio-Signature", &*signature)];
        let delivery = Signed::get(&format!("acme/twilio{query}"), &headers);
        // Twilio gets a 200 response with instructions even for a new event.
        let response = gateway.send(&delivery).await;
        assert!(
            response.is_success() && !response.duplicate,
            "{call}: {response:?}"
        );
    }
    for (source, kinds) in [("token", texts), ("twilio", calls)] {
        let queued = messages(&gateway, source).await;
        assert_eq!(queued.len(), 2, "{source}");
        for (message, description) in queued.iter().zip(kinds) {
            assert!(
                message_mentions(message, description),
                "{description}: {message}"
            );
        }
    }
    gateway.terminate().await.unwrap();
}

/// From probot/smee-client#98 and matrix-org/matrix-hookshot#208: receivers lose the query or the rest of the path.
#[tokio::test]
async fn the_rest_of_the_path_and_the_query_are_in_the_message() {
    let secret = [("secret", KEY.as_bytes())];
    let gateway = site().source("github", "github", &secret, "").serve().await;
    let delivery = github("github/customer-7?team=3", KEY, "d1", r#"{"zen":"x"}"#);
    gateway.assert_status(&delivery, 202).await;
    let queued = messages(&gateway, "github").await;
    assert!(message_mentions(&queued[0], "customer-7"), "{queued:?}");
    assert!(message_mentions(&queued[0], "team=3"), "{queued:?}");
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn a_query_of_thirty_kib_is_in_the_message_intact() {
    let secret = [("secret", KEY.as_bytes())];
    let gateway = site().source("github", "github", &secret, "").serve().await;
    let long_value = "q".repeat(30 << 10);
    for last in ["1", "2"] {
        let target = format!("github?note={long_value}{last}");
        let delivery = github(&target, KEY, "d1", r#"{"zen":"x"}"#);
        assert_eq!(gateway.status_of(&delivery).await, 202, "{last}");
    }
    let queued = messages(&gateway, "github").await;
    assert_eq!(queued.len(), 2);
    for (message, last) in queued.iter().zip(["1", "2"]) {
        assert!(
            message_mentions(message, &format!("note={long_value}{last}\"")),
            "{last}"
        );
    }
    gateway.terminate().await.unwrap();
}

/// From mercadopago/devsite-docs#674: the body is empty, and the query contains the notification.
#[tokio::test]
async fn notifications_whose_content_is_their_signed_query_are_all_queued() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("mercado-pago", "mercado-pago", &secret, "");
    let gateway = site.serve().await;
    let payments = ["111", "222"];
    for payment in payments {
        let timestamp = sign::timestamp();
        let signed_text = format!("id:{payment};request-id:r{payment};ts:{timestamp};");
        let signature = format!(
            "ts={timestamp},v1={}",
            hmac_sha256_hex(KEY, &[signed_text.as_bytes()])
        );
        let request = format!("r{payment}");
        let headers = [("x-signature", &*signature), ("x-request-id", &request)];
        let target = format!("acme/mercado-pago?data.id={payment}&type=payment");
        let response = gateway.send(&Signed::post(&target, &headers, "")).await;
        assert_eq!(
            (response.status, response.duplicate),
            (200, false),
            "{payment}"
        );
    }
    let queued = messages(&gateway, "mercado-pago").await;
    assert_eq!(queued.len(), 2);
    for (message, payment) in queued.iter().zip(payments) {
        assert!(message_mentions(message, payment), "{payment}: {message}");
    }
    gateway.terminate().await.unwrap();
}

/// From microsoftgraph/microsoft-graph-docs#21160 and #9660: the token arrives URL-encoded and must be returned
/// decoded, as plain text.
#[tokio::test]
async fn a_microsoft_graph_validation_token_is_echoed_url_decoded() {
    const TOKEN: &str =
        "Validation: Testing client application reachability for subscription Request-Id: 877cb92e";
    let encoded = TOKEN.replace(':', "%3A").replace(' ', "+");
    let secret = [("secret", KEY.as_bytes())];
    let gateway = site()
        .source("graph", "microsoft-graph", &secret, "")
        .serve()
        .await;
    let target = format!("/in/acme/graph?validationToken={encoded}");
    let headers = [("Content-Type", "text/plain; charset=utf-8")];
    let request = raw::request("POST", &target, &headers, b"");
    let response = raw::exchange(gateway.ingress, &request).await.unwrap();
    assert_eq!(response.status, 200);
    assert_eq!(String::from_utf8_lossy(&response.body), TOKEN);
    let kind = response.header("content-type").unwrap_or_default();
    assert!(kind.starts_with("text/plain"), "{kind}");
    assert!(gateway.queued_events().await.is_empty());
    gateway.terminate().await.unwrap();
}

/// From microsoftgraph/microsoft-graph-docs-contrib#1485: lifecycle notifications have no resourceData.
#[tokio::test]
async fn a_lifecycle_notification_of_graph_is_accepted_and_a_batch_with_a_foreign_item_is_not() {
    let secret = [("secret", KEY.as_bytes())];
    let gateway = site()
        .source("graph", "microsoft-graph", &secret, "")
        .serve()
        .await;
    let lifecycle = format!(
        r#"{{"value":[{{"subscriptionId":"s","lifecycleEvent":"reauthorizationRequired","clientState":"{KEY}","tenantId":"t","resource":"x"}}]}}"#
    );
    let response = gateway.send(&post("graph", &[], &lifecycle)).await;
    assert_eq!(response.status, 202, "{response:?}");
    let mixed_batch = format!(
        r#"{{"value":[{{"subscriptionId":"s","clientState":"{KEY}"}},{{"subscriptionId":"s2","clientState":null}}]}}"#
    );
    let response = gateway.send(&post("graph", &[], &mixed_batch)).await;
    assert_eq!(response.status, 401, "{response:?}");
    assert_eq!(gateway.queued_events().await.len(), 1);
    gateway.terminate().await.unwrap();
}
