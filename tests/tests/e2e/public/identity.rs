//! Tests ids that do not identify the event itself, but an object, a subscription or the trigger of the event.

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha256, hmac_sha256_base64, hmac_sha256_hex};
use ring::digest::{SHA256, digest};

use super::{Row, assert_all_queued, post, post_hex};

fn adyen_platform() -> Row {
    const KEY: &str = "D7DD5BA6146493707BF0BE7496F6404EC7A63616B7158EC927B9F54BB436765F";
    let key = data_encoding::HEXUPPER.decode(KEY.as_bytes()).unwrap();
    let states = [
        ("created", 1, "received"),
        ("updated", 2, "authorised"),
        ("updated", 3, "booked"),
    ];
    let transfer = |(kind, n, status)| {
        let body = format!(
            r#"{{"data":{{"balancePlatform":"Demo","creationDate":"2026-01-01T10:00:00+01:00","id":"2QP32A5U7IWC5WKG","sequenceNumber":{n},"status":"{status}"}},"environment":"test","type":"balancePlatform.transfer.{kind}"}}"#
        );
        let signature = hmac_sha256_base64(&key, &[body.as_bytes()]);
        post("adyen-platform", &[("HmacSignature", &signature)], &body)
    };
    let citation = "docs.adyen.com, transfer webhooks: data.id is the resource's, sequenceNumber counts its webhooks";
    Row::new(citation, "adyen-platform", KEY, states.map(transfer).into())
}

fn gitlab() -> Row {
    const KEY: &str = "gitlab-token-0123456789";
    let hook_request = |(kind, object)| {
        let headers = [
            ("X-Gitlab-Token", KEY),
            ("X-Gitlab-Event", kind),
            (
                "X-Gitlab-Event-UUID",
                "13792a34-cac6-4fda-95a8-c58e00a3954e",
            ),
        ];
        let body = format!(r#"{{"object_kind":"{object}","project":{{"id":1}}}}"#);
        post("gitlab", &headers, &body)
    };
    let hooks = [("Push Hook", "push"), ("Pipeline Hook", "pipeline")];
    let citation = "gitlab-org/gitlab!75821 and #388692: a hook that a hook's own call sets off has the first one's UUID";
    Row::new(citation, "gitlab", KEY, hooks.map(hook_request).into())
}

fn instagram() -> Row {
    const KEY: &str = "meta-app-secret-0123456789";
    let message = |message: &str| {
        let body = format!(
            r#"{{"object":"instagram","entry":[{{"id":"17841","time":1700000000,"messaging":[{{"sender":{{"id":"u1"}},"recipient":{{"id":"17841"}},"timestamp":1700000000000,"message":{message}}}]}}]}}"#
        );
        let signature = format!("sha256={}", hmac_sha256_hex(KEY, &[body.as_bytes()]));
        post("instagram", &[("X-Hub-Signature-256", &signature)], &body)
    };
    let message_bodies = [
        r#"{"mid":"m_1","text":"hello"}"#,
        r#"{"mid":"m_1","is_deleted":true}"#,
    ];
    let citation =
        "airyhq/airy#2139 and chatwoot/chatwoot#4119: an unsend has the id of the unsent message";
    let mut row = Row::new(
        citation,
        "instagram",
        KEY,
        message_bodies.map(message).into(),
    );
    row.secrets
        .push(("verify_token", b"verify-token-0123456789".into()));
    row
}

fn jira() -> Row {
    const KEY: &str = "jira-webhook-secret-0123";
    let update = |site: &str| {
        let body = format!(
            r#"{{"timestamp":1760000000000,"webhookEvent":"jira:issue_updated","issue":{{"id":"10001","self":"https://{site}.example.test/rest/api/2/10001","key":"AB-1"}}}}"#
        );
        let signature = format!("sha256={}", hmac_sha256_hex(KEY, &[body.as_bytes()]));
        let headers = [
            ("X-Atlassian-Webhook-Identifier", "7a5b1c9e"),
            ("X-Hub-Signature", &*signature),
        ];
        post("jira", &headers, &body)
    };
    let citation =
        "MrRefactoring/jira.js#294: the identifier is unique within one site of Jira's only";
    Row::new(citation, "jira", KEY, ["one", "other"].map(update).into())
}

fn katana() -> Row {
    const KEY: &str = "katana-token-0123456789";
    let order = |id: u16| {
        let body = format!(
            r#"{{"resource_type":"sales_order","action":"sales_order.updated","webhook_id":417,"object":{{"id":{id},"status":"OPEN","href":"https://api.example.test/v1/sales_orders/{id}"}}}}"#
        );
        post_hex("katana", "x-sha2-signature", KEY, body.as_bytes())
    };
    let citation =
        "developer.katanamrp.com/docs/webhook-payload: webhook_id is the registered webhook's";
    Row::new(
        citation,
        "katana",
        KEY,
        [9000, 9001, 9002].map(order).into(),
    )
}

fn knock() -> Row {
    const KEY: &str = "knock-signing-key-0123456789";
    let state = |state: &str| {
        let timestamp = sign::timestamp() + "000";
        let body = format!(
            r#"{{"type":"message.{state}","created_at":"2026-01-01T00:00:00Z","data":{{"__typename":"Message","id":"2FVHPWxRqNuXQ9krvNP5A6Z4qXe","recipient":"user_1","status":"{state}"}}}}"#
        );
        let pieces = [timestamp.as_bytes(), b".", body.as_bytes()];
        let signature = hmac_sha256_base64(KEY.as_bytes(), &pieces);
        let header = format!("t={timestamp},s={signature}");
        post("knock", &[("x-knock-signature", &header)], &body)
    };
    let states = ["sent", "delivered", "bounced"];
    let citation =
        "docs.knock.app/developer-tools/outbound-webhooks: data is the entity that the event is of";
    Row::new(citation, "knock", KEY, states.map(state).into())
}

fn netlify() -> Row {
    const KEY: &str = "netlify-jws-secret-0123456789";
    let deploy_event = |state| {
        let body = format!(
            r#"{{"id":"5b78192ac9659217dbf7c9aa","site_id":"s1","state":"{state}","name":"site"}}"#
        );
        let digest = HEXLOWER.encode(digest(&SHA256, body.as_bytes()).as_ref());
        let claims = format!(r#"{{"iss":"netlify","sha256":"{digest}"}}"#);
        let parts = [r#"{"alg":"HS256"}"#, &claims].map(|p| BASE64URL_NOPAD.encode(p.as_bytes()));
        let signing_input = parts.join(".");
        let signature = hmac_sha256(KEY.as_bytes(), &[signing_input.as_bytes()]);
        let token = format!("{signing_input}.{}", BASE64URL_NOPAD.encode(&signature));
        post("netlify", &[("X-Webhook-Signature", &token)], &body)
    };
    let citation = "zulip/zulip#10364: the body is the deploy, whose id stays from state to state";
    Row::new(
        citation,
        "netlify",
        KEY,
        ["building", "ready"].map(deploy_event).into(),
    )
}

fn pipedrive() -> Row {
    const KEY: &str = "user:pass-0123456789abc";
    let authorization = format!("Basic {}", BASE64.encode(KEY.as_bytes()));
    let update = |value: u16| {
        let body = format!(
            r#"{{"v":1,"matches_filters":{{"current":[]}},"meta":{{"v":1,"action":"updated","object":"deal","id":42,"company_id":1,"timestamp":{value}}},"retry":0,"current":{{"value":{value}}},"previous":{{}},"event":"updated.deal"}}"#
        );
        post("pipedrive", &[("Authorization", &authorization)], &body)
    };
    let citation =
        "pipedrive.readme.io, webhooks v2 migration guide: in v1 meta.id is the object's id";
    Row::new(citation, "pipedrive", KEY, [100, 200].map(update).into())
}

fn stripe() -> Row {
    const KEY: &str = "whsec_test_0123456789abcdef";
    let test_event = |kind: &str| {
        let timestamp = sign::timestamp();
        let body = format!(
            r#"{{"id":"evt_00000000000000","object":"event","type":"{kind}","livemode":false,"data":{{"object":{{"id":"x_00000000000000"}}}}}}"#
        );
        let pieces = [timestamp.as_bytes(), b".", body.as_bytes()];
        let header = format!("t={timestamp},v1={}", hmac_sha256_hex(KEY, &pieces));
        post("stripe", &[("Stripe-Signature", &header)], &body)
    };
    let kinds = ["invoice.paid", "customer.created"];
    let citation =
        "cloudcreativity/laravel-stripe#2: every test webhook has the id evt_00000000000000";
    Row::new(citation, "stripe", KEY, kinds.map(test_event).into())
}

/// Stripe's upgrade guide uses two endpoints with the same URL, so each event arrives once per API version.
fn stripe_upgrade() -> Row {
    const KEYS: [&str; 2] = [
        "whsec_of_the_old_endpoint_0123",
        "whsec_of_the_new_endpoint_0123",
    ];
    let versions = [
        (
            KEYS[1],
            "?version=2025-03-31",
            r#""api_version":"2025-03-31.basil","data":{"object":{"status":"paid"}}"#,
        ),
        (
            KEYS[0],
            "",
            r#""api_version":"2024-04-10","data":{"object":{"paid":true}}"#,
        ),
    ];
    let invoice = |(key, query, fields): (&str, &str, &str)| {
        let timestamp = sign::timestamp();
        let body = format!(r#"{{"id":"evt_1","object":"event","type":"invoice.paid",{fields}}}"#);
        let signature = hmac_sha256_hex(key, &[timestamp.as_bytes(), b".", body.as_bytes()]);
        let header = format!("t={timestamp},v1={signature}");
        let source = format!("stripe-upgrade{query}");
        post(&source, &[("Stripe-Signature", &header)], &body)
    };
    Row {
        from: "docs.stripe.com/webhooks/versioning: code heeds the event in the version that it knows",
        source: "stripe-upgrade",
        plugin: "stripe",
        secrets: KEYS.map(|key| ("secret", key.into())).into(),
        lines: "",
        deliveries: versions.map(invoice).into(),
    }
}

/// Each row cites the public report that it is based on.
#[tokio::test]
async fn different_events_that_share_an_id_are_all_in_the_queue() {
    let rows = [
        adyen_platform(),
        gitlab(),
        instagram(),
        jira(),
        katana(),
        knock(),
        netlify(),
        pipedrive(),
        stripe(),
        stripe_upgrade(),
    ];
    assert_all_queued(&rows).await;
}
