//! Tests deliveries that contain several events, and ids that are not unique.

use std::fmt::Write as _;

use data_encoding::BASE64;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha256_base64, hmac_sha256_hex};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};

use super::{JSON, KEY, body, messages, post, post_hex, site};

/// The DER prefix that precedes the point in a P-256 public key (RFC 5480).
const P256_KEY_PREFIX: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a,
    0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];

fn line_batch(ids: &[&str]) -> Signed {
    let event = |id: &&str| {
        format!(
            r#"{{"type":"message","webhookEventId":"{id}","deliveryContext":{{"isRedelivery":false}},"timestamp":1,"source":{{"userId":"u"}}}}"#
        )
    };
    let events: Vec<_> = ids.iter().map(event).collect();
    let body = format!(r#"{{"destination":"U1","events":[{}]}}"#, events.join(","));
    let signature = hmac_sha256_base64(KEY.as_bytes(), &[body.as_bytes()]);
    post("line", &[("X-Line-Signature", &signature)], &body)
}

fn gocardless_batch(ids: &[&str]) -> Signed {
    let event =
        |id: &&str| format!(r#"{{"id":"{id}","action":"paid_out","resource_type":"payments"}}"#);
    let events: Vec<_> = ids.iter().map(event).collect();
    let body = format!(r#"{{"events":[{}]}}"#, events.join(","));
    post_hex("gocardless", "Webhook-Signature", KEY, body.as_bytes())
}

/// From line/line-openapi webhook.yml (an id identifies one event in a batch) and GoCardless' page on retrying
/// webhooks.
#[tokio::test]
async fn a_new_event_in_a_batch_after_a_known_one_is_in_the_queue() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("line", "line", &secret, "");
    let site = site.source("gocardless", "gocardless", &secret, "");
    let gateway = site.serve().await;
    let batches: [&[&str]; 4] = [&["A"], &["A", "B"], &["C", "D"], &["C"]];
    for ids in batches {
        assert!(gateway.send(&line_batch(ids)).await.is_success(), "{ids:?}");
    }
    for ids in [&["EV1"][..], &["EV1", "EV2"]] {
        let response = gateway.send(&gocardless_batch(ids)).await;
        assert!(response.is_success(), "{ids:?}");
    }
    for (source, event) in [
        ("line", r#""webhookEventId":"B""#),
        ("gocardless", r#""id":"EV2""#),
    ] {
        let bodies: Vec<_> = messages(&gateway, source).await.iter().map(body).collect();
        let contains_event = |body: &Vec<u8>| String::from_utf8_lossy(body).contains(event);
        assert!(
            bodies.iter().any(contains_event),
            "{source}: {event} in {bodies:?}"
        );
    }
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn batches_of_ten_thousand_that_differ_in_the_last_item_are_both_in_the_queue() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("gocardless", "gocardless", &secret, "");
    let gateway = site.serve().await;
    let batch = |last: &str| {
        let mut events = String::from(r#"{"events":["#);
        for n in 1..10_000 {
            let _ = write!(events, r#"{{"id":"EV{n}"}},"#);
        }
        let body = format!(r#"{events}{{"id":"{last}"}}]}}"#);
        post_hex("gocardless", "Webhook-Signature", KEY, body.as_bytes())
    };
    let mut statuses = Vec::new();
    for last in ["A", "B", "A"] {
        let response = gateway.send(&batch(last)).await;
        assert!(response.is_success(), "{response:?}");
        statuses.push(response.duplicate);
    }
    assert_eq!(statuses, [false, false, true]);
    assert_eq!(messages(&gateway, "gocardless").await.len(), 2);
    gateway.terminate().await.unwrap();
}

/// Returns a HubSpot event. `attempt` is its retry counter.
fn hubspot_contact_event(id: usize, attempt: u8, property: &str) -> String {
    format!(
        r#"{{"eventId":{id},"subscriptionId":1,"portalId":2,"occurredAt":1700000000000,"subscriptionType":"contact.propertyChange","attemptNumber":{attempt},"objectId":3,"propertyName":"{property}"}}"#
    )
}

fn hubspot_batch(public_url: &str, events: &[String]) -> Signed {
    let body = format!("[{}]", events.join(","));
    let timestamp = sign::timestamp() + "000";
    let pieces = [
        b"POST",
        public_url.as_bytes(),
        body.as_bytes(),
        timestamp.as_bytes(),
    ];
    let signature = hmac_sha256_base64(KEY.as_bytes(), &pieces);
    let headers = [
        ("X-HubSpot-Request-Timestamp", &*timestamp),
        ("X-HubSpot-Signature-v3", &signature),
    ];
    post("hubspot", &headers, &body)
}

/// From dubinc/dub#3799: HubSpot's documentation says that its eventId is not guaranteed to be unique.
#[tokio::test]
async fn events_of_hubspot_with_one_event_id_are_both_in_the_queue() {
    const URL: &str = "https://hooks.example.test/in/acme/hubspot";
    let lines = format!("public_url = \"{URL}\"");
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("hubspot", "hubspot", &secret, &lines);
    let gateway = site.serve().await;
    let large_batch: Vec<_> = (0..100)
        .map(|id| hubspot_contact_event(id, 0, "c"))
        .collect();
    for events in [
        &[hubspot_contact_event(100, 0, "a")][..],
        &[hubspot_contact_event(100, 0, "b")],
        &[hubspot_contact_event(100, 1, "a")],
        &large_batch,
    ] {
        let response = gateway.send(&hubspot_batch(URL, events)).await;
        assert!(response.is_success(), "{response:?}");
    }
    let queued_bodies: Vec<_> = messages(&gateway, "hubspot")
        .await
        .iter()
        .map(body)
        .collect();
    let count_containing = |event: &str| {
        let condition = |body: &&Vec<u8>| String::from_utf8_lossy(body).contains(event);
        queued_bodies.iter().filter(condition).count()
    };
    // A retry's different `attemptNumber` may produce an extra message, but must never cause one to be lost.
    assert!(
        (1..=2).contains(&count_containing(r#""propertyName":"a""#)),
        "{queued_bodies:?}"
    );
    assert_eq!(
        count_containing(r#""propertyName":"b""#),
        1,
        "{queued_bodies:?}"
    );
    assert_eq!(count_containing(r#""eventId":99,"#), 1, "{queued_bodies:?}");
    gateway.terminate().await.unwrap();
}

/// From komoju/komoju-woocommerce#107: one endpoint receives events from both test mode and live mode.
#[tokio::test]
async fn a_live_event_is_not_a_duplicate_of_a_test_mode_event_with_the_same_id() {
    const URL: &str = "https://hooks.example.test/in/acme/square";
    let test = "whsec_test_0123456789abcdef";
    let live = "whsec_live_0123456789abcdef";
    let secrets = [("secret", live.as_bytes()), ("secret", test.as_bytes())];
    let lines = format!("public_url = \"{URL}\"");
    let site = site().source("square", "square", &secrets, &lines);
    let gateway = site.source("mollie", "mollie", &secrets, "").serve().await;
    for (key, mode) in [(test, "sandbox"), (live, "live")] {
        let body = format!(r#"{{"event_id":"e1","type":"payment.updated","mode":"{mode}"}}"#);
        let signature = hmac_sha256_base64(key.as_bytes(), &[URL.as_bytes(), body.as_bytes()]);
        let header = ("x-square-hmacsha256-signature", &*signature);
        let square = gateway.send(&post("square", &[header], &body)).await;
        let body = format!(r#"{{"id":"event_1","type":"payment-link.paid","mode":"{mode}"}}"#);
        let signature = format!("sha256={}", hmac_sha256_hex(key, &[body.as_bytes()]));
        let header = ("X-Mollie-Signature", &*signature);
        let mollie = gateway.send(&post("mollie", &[header], &body)).await;
        assert_eq!((square.status, mollie.status), (202, 202), "{mode}");
    }
    for source in ["square", "mollie"] {
        assert_eq!(messages(&gateway, source).await.len(), 2, "{source}");
    }
    gateway.terminate().await.unwrap();
}

/// From PipedreamHQ/pipedream#1184: two invitees of the same Calendly event.
#[tokio::test]
async fn events_that_share_an_object_are_all_queued() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("calendly", "calendly", &secret, "");
    let gateway = site.serve().await;
    for invitee in ["inv1", "inv2"] {
        let timestamp = sign::timestamp();
        let body = format!(
            r#"{{"event":"invitee.created","payload":{{"uri":"https://api.example.test/scheduled_events/E1/invitees/{invitee}","event":"E1"}}}}"#
        );
        let pieces = [timestamp.as_bytes(), b".", body.as_bytes()];
        let header = format!("t={timestamp},v1={}", hmac_sha256_hex(KEY, &pieces));
        let headers = [("Calendly-Webhook-Signature", &*header)];
        let response = gateway.send(&post("calendly", &headers, &body)).await;
        assert_eq!(response.status, 202, "{invitee}");
    }
    assert_eq!(messages(&gateway, "calendly").await.len(), 2);
    gateway.terminate().await.unwrap();
}

/// From sendgrid/docs#2862 (unsubscribes have no sg_event_id) and sendgrid-nodejs#1278 (CR LF between events).
#[tokio::test]
async fn events_of_sendgrid_without_an_id_and_a_batch_of_a_hundred_are_all_queued_once() {
    let random = SystemRandom::new();
    let algorithm = &ECDSA_P256_SHA256_ASN1_SIGNING;
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap();
    let public = BASE64.encode(&[&P256_KEY_PREFIX, key.public_key().as_ref()].concat());
    let secrets = [("public_key", public.as_bytes())];
    let gateway = site()
        .source("sendgrid", "sendgrid", &secrets, "")
        .serve()
        .await;
    let sendgrid_request = |body: &str| {
        let timestamp = sign::timestamp();
        let signature = key.sign(&random, &[timestamp.as_bytes(), body.as_bytes()].concat());
        let signature = BASE64.encode(signature.unwrap().as_ref());
        let headers = [
            JSON,
            ("X-Twilio-Email-Event-Webhook-Signature", &*signature),
            ("X-Twilio-Email-Event-Webhook-Timestamp", &*timestamp),
        ];
        Signed::post("acme/sendgrid", &headers, body.to_owned())
    };
    for person in ["a", "b"] {
        let body = format!(
            "[{{\"email\":\"{person}@example.test\",\"event\":\"group_unsubscribe\",\"asm_group_id\":1,\"timestamp\":1700000000}}]\r\n"
        );
        gateway.assert_status(&sendgrid_request(&body), 202).await;
    }
    let mut batch = String::from("[");
    for n in 0..100 {
        let separator = if n == 0 { "" } else { ",\r\n" };
        let _ = write!(
            batch,
            r#"{separator}{{"sg_event_id":"e{n}","event":"delivered","timestamp":1700000000}}"#
        );
    }
    batch += "]\r\n";
    let first_response = gateway.send(&sendgrid_request(&batch)).await;
    let retry_response = gateway.send(&sendgrid_request(&batch)).await;
    assert!(
        !first_response.duplicate && retry_response.duplicate,
        "{first_response:?} {retry_response:?}"
    );
    assert_eq!(messages(&gateway, "sendgrid").await.len(), 3);
    gateway.terminate().await.unwrap();
}
