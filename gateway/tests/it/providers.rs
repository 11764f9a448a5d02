//! Tests the ids, types, ordering keys and responses that individual provider plugins derive from deliveries.
//!
//! Signature verification is covered by the test vectors. Here every delivery is authentic and is signed like the
//! plugin's sample, and the tests inspect the resulting event.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::delivery::{Delivery, Event};
use hookgate_plugin_host::sample::{self, SampleError, SampleValues};
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, SourceSetup, WasmPlugin};
use proptest::prelude::*;
use rustix::time::{ClockId, clock_gettime};

use crate::plugins::{expect_accepted, load, plugin, verdict};

const NOW_MS: u64 = 1_760_000_000_000;
const URL: &str = "https://hooks.example/x";

static STANDARD: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("standard-webhooks"));

fn setup(plugin: &WasmPlugin) -> Arc<SourceSetup> {
    let spec = &plugin.manifest().secrets[0];
    let mut keys = plugin.manifest().keyring();
    let key = Key::decode(spec.form, b"00112233445566778899aabbccddeeff", false);
    keys.add(&spec.name, key.unwrap());
    Arc::new(SourceSetup {
        keys,
        public_url: Some(URL.into()),
        ..SourceSetup::default()
    })
}

/// Returns the plugin's sample delivery with this body and these headers, correctly signed.
fn delivery(plugin: &WasmPlugin, headers: &[(&str, &str)], body: &str) -> Delivery {
    let to_owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let sample_values = SampleValues {
        path: "/in/acme/x".into(),
        id: "the-id".into(),
        now_ms: NOW_MS,
        headers: headers.iter().map(to_owned).collect(),
        body: Some(body.to_owned().into()),
    };
    let request = sample::sign(plugin, &setup(plugin), &sample_values).unwrap();
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: NOW_MS,
        method: request.method,
        target: request.target,
        rest: String::new(),
        headers: request.headers,
        body: request.body,
    }
}

fn event(name: &str, headers: &[(&str, &str)], body: &str) -> Event {
    let plugin = plugin(name);
    let delivery = delivery(&plugin, headers, body);
    expect_accepted(verdict(&plugin, delivery, &setup(&plugin)))
}

/// Returns the event's type and ordering key.
fn type_and_key(event: &Event) -> (Option<&str>, Option<&str>) {
    (event.event_type.as_deref(), event.ordering_key.as_deref())
}

const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");

#[test]
fn a_shopify_resource_keeps_its_order_from_creation_to_deletion() {
    let event_for = |topic: &str, body: &str| {
        let event = event("shopify", &[("x-shopify-topic", topic)], body);
        assert_eq!(event.id.as_deref(), Some("the-id"));
        assert_eq!(event.event_type.as_deref(), Some(topic));
        event.ordering_key
    };
    let full_body = r#"{"id":788032119674292922,"admin_graphql_api_id":"gid://shopify/Product/7"}"#;
    let key = Some("products/788032119674292922".to_owned());
    assert_eq!(event_for("products/create", full_body), key);
    assert_eq!(
        event_for("products/delete", r#"{"id":788032119674292922}"#),
        key
    );
    let inventory_level = r#"{"inventory_item_id":271878346596884015,"location_id":24826418}"#;
    let key = Some("inventory_levels/271878346596884015".to_owned());
    assert_eq!(event_for("inventory_levels/update", inventory_level), key);
    assert_eq!(event_for("shop/redact", r#"{"shop_id":1}"#), None);
}

#[test]
fn a_shopify_event_has_the_ordering_key_of_its_resources_webhooks() {
    let key = |topic: &str, body: &str| {
        event("shopify", &[("x-shopify-topic", topic)], body).ordering_key
    };
    for (topic, variable, webhook_topic) in [
        ("Product", "productId", "products/update"),
        ("DraftOrder", "draftOrderId", "draft_orders/update"),
        ("Company", "companyId", "companies/update"),
        ("Shop", "shopId", "shop/update"),
    ] {
        let body = format!(
            r#"{{"query_variables":{{"mediaId":"gid://shopify/Video/9","{variable}":"gid://shopify/{topic}/7"}}}}"#
        );
        let expected = key(webhook_topic, r#"{"id":7}"#).unwrap();
        assert_eq!(key(topic, &body), Some(expected));
    }
    assert_eq!(key("Product", r#"{"query_variables":{}}"#), None);
    let headers = [
        ("x-shopify-topic", "Product"),
        ("shopify-resource-id", "gid://shopify/Product/7"),
    ];
    let without_variables = event("shopify", &headers, "{}");
    assert_eq!(without_variables.ordering_key.unwrap(), "products/7");
}

#[test]
fn a_slack_event_is_ordered_by_its_channel_in_any_location() {
    let event_for = |event_json: &str| {
        let body = format!(
            r#"{{"type":"event_callback","event_id":"Ev1","event_time":1760000000,"event":{event_json}}}"#
        );
        let event = event("slack", &[], &body);
        assert_eq!(event.id.as_deref(), Some("Ev1"));
        assert_eq!(event.occurred_at, Some(NOW_MS));
        assert!(event.response.is_none());
        let (kind, key) = type_and_key(&event);
        format!("{} {}", kind.unwrap(), key.unwrap_or("-"))
    };
    assert_eq!(
        event_for(r#"{"type":"message","channel":"C1"}"#),
        "message C1"
    );
    assert_eq!(
        event_for(r#"{"type":"channel_rename","channel":{"id":"C2","name":"n"}}"#),
        "channel_rename C2"
    );
    assert_eq!(
        event_for(r#"{"type":"reaction_added","user":"U1","item":{"channel":"C3"}}"#),
        "reaction_added C3"
    );
    assert_eq!(
        event_for(r#"{"type":"team_join","user":{"id":"U1"}}"#),
        "team_join U1"
    );
    assert_eq!(event_for(r#"{"type":"emoji_changed"}"#), "emoji_changed -");
}

#[test]
fn slack_forms_have_no_id_and_get_an_empty_response() {
    let payload = "payload=%7B%22type%22%3A%22block_actions%22%2C%22channel%22%3A%7B%22id%22%3A%22C1%22%7D%7D";
    let command = "command=%2Fdeploy&channel_id=C2&text=now&trigger_id=1.2.3";
    for (body, kind, channel) in [
        (payload, "block_actions", "C1"),
        (command, "slash_command", "C2"),
    ] {
        let event = event("slack", &[FORM], body);
        assert_eq!(type_and_key(&event), (Some(kind), Some(channel)));
        assert_eq!((event.id.as_deref(), event.signed_at), (None, Some(NOW_MS)));
        let response = event.response.unwrap();
        assert_eq!((response.status, response.body.len()), (Some(200), 0));
    }
}

#[test]
fn a_twilio_event_is_identified_and_ordered_by_its_resource() {
    let event_for = |body: &str| {
        let event = event("twilio", &[FORM], body);
        assert_eq!(event.id.as_deref(), Some("the-id"));
        assert_eq!(&*event.response.as_ref().unwrap().body, b"<Response/>");
        let (kind, key) = type_and_key(&event);
        format!("{} {}", kind.unwrap_or("-"), key.unwrap_or("-"))
    };
    assert_eq!(
        event_for("SmsSid=SM1&SmsStatus=sent&MessageStatus=sent&MessageSid=SM1"),
        "message.sent SM1"
    );
    assert_eq!(
        event_for("CallSid=CA1&CallStatus=completed"),
        "call.completed CA1"
    );
    assert_eq!(
        event_for("CallSid=CA1&ConferenceSid=CF1&StatusCallbackEvent=participant-join"),
        "conference.participant-join CF1"
    );
    assert_eq!(event_for("Other=1"), "- -");
}

#[test]
fn twilios_url_may_be_signed_with_or_without_its_port() {
    let plugin = plugin("twilio");
    let signed_for = |url: &str| {
        let mut setup = Arc::into_inner(setup(&plugin)).unwrap();
        setup.public_url = Some(url.into());
        Arc::new(setup)
    };
    let delivery = |url: &str| {
        let draft = SampleValues {
            path: "/in/acme/x".into(),
            id: "the-id".into(),
            now_ms: NOW_MS,
            headers: Vec::new(),
            body: None,
        };
        let request = sample::sign(&plugin, &signed_for(url), &draft).unwrap();
        Delivery {
            id: uuid::Uuid::nil(),
            received_at: NOW_MS,
            method: request.method,
            target: request.target,
            rest: String::new(),
            headers: request.headers,
            body: request.body,
        }
    };
    let with_port = "https://h.example:443/a";
    let without_port = "https://h.example/a";
    for (signed, configured) in [(with_port, without_port), (without_port, with_port)] {
        expect_accepted(verdict(&plugin, delivery(signed), &signed_for(configured)));
    }
    let other_url_verdict = verdict(
        &plugin,
        delivery("https://h.example/b"),
        &signed_for(with_port),
    );
    assert!(matches!(
        other_url_verdict,
        hookgate_plugin_host::delivery::Verdict::Reject(_)
    ));
}

/// Generates an element that may accompany a valid signature in a header: a wrong signature, another scheme version, or
/// junk.
fn decoy_element() -> impl Strategy<Value = String> {
    prop_oneof![
        "v1,[0-9A-Za-z+/]{43}=",
        "v1a,[0-9A-Za-z+/]{86}==",
        "v[02-9]{1,2},[0-9A-Za-z+/]{0,20}",
        "v1,[0-9a-z]{0,10}",
        "[!-~]{0,12}",
        Just("v1".to_owned()),
        Just("v1,".to_owned()),
    ]
}

proptest! {
    #[test]
    fn standard_webhooks_finds_the_valid_signature_at_any_position_in_the_header(
        others in prop::collection::vec(decoy_element(), 0..6),
        place in any::<prop::sample::Index>(),
        gap in " {1,3}",
    ) {
        let mut delivery = delivery(&STANDARD, &[], r#"{"type":"a.b","data":{"id":"7"}}"#);
        let valid_signature = delivery.headers["webhook-signature"].to_str().unwrap().to_owned();
        let mut elements = others;
        elements.insert(place.index(elements.len() + 1), valid_signature);
        delivery.headers.insert("webhook-signature", elements.join(&gap).parse().unwrap());
        let event = expect_accepted(verdict(&*STANDARD, delivery, &setup(&STANDARD)));
        prop_assert_eq!(event.id.as_deref(), Some("the-id"));
        prop_assert_eq!(type_and_key(&event), (Some("a.b"), Some("7")));
        prop_assert_eq!(event.signed_at, Some(NOW_MS));
    }
}

/// Checks that an authentic event is never rejected because its id, type or ordering key cannot be extracted. The cases
/// are a list, a duplicate key, an incomplete character, and a body in a format that the provider does not use.
#[test]
fn an_authentic_event_is_not_rejected_because_of_its_labels() {
    let bodies = [
        r#"{"id":["a"],"type":{},"event":[],"created":[],"repository":{"id":[]},"trigger":{},"event_id":[]}"#,
        r#"{"id":"a","id":"b","type":"a","type":"b","event":"a","event":"b","event_id":"a","event_id":"b"}"#,
        r#"{"id":"\ud800","type":"\udc00","event":"\ud800","event_id":"\ud800","trigger":"\ud800"}"#,
        "not JSON",
    ];
    let names = [
        "stripe",
        "github",
        "slack",
        "shopify",
        "notion",
        "box",
        "zoom",
        "standard-webhooks",
        "discord",
        "cloudinary",
        "docusign",
        "contentful",
        "pusher",
        "meta",
        "asana",
        "gitlab",
    ];
    for name in names {
        let plugin = plugin(name);
        let setup = setup(&plugin);
        for body in bodies {
            // Some samples can be signed only by their provider. Their labels are extracted by the same code as the
            // others.
            let draft = SampleValues {
                path: "/in/acme/x".into(),
                id: "the-id".into(),
                now_ms: NOW_MS,
                headers: Vec::new(),
                body: Some(body.to_owned().into()),
            };
            match sample::sign(&plugin, &setup, &draft) {
                Ok(_) | Err(SampleError::PublicKey(..) | SampleError::NoSecret(_)) => {}
                Err(error) => panic!("{name}, {body}: {error}"),
            }
        }
    }
}

#[test]
fn a_batch_is_identified_by_the_ids_of_all_its_items() {
    let batch_body = r#"[{"eventId":1,"subscriptionId":2,"occurredAt":3},{"eventId":4,"subscriptionId":5,"occurredAt":6}]"#;
    let id = |body: &str| event("hubspot", &[], body).id;
    assert_eq!(id(batch_body).as_deref(), Some("1/2/3,4/5/6"));
    assert_eq!(id(r#"[{"eventId":1,"subscriptionId":2}]"#), None);
    assert_eq!(id("[]"), None);
}

#[test]
fn unsending_a_message_is_a_separate_event() {
    let id = |extra_fields: &str| {
        let body = format!(
            r#"{{"entry":[{{"messaging":[{{"sender":{{"id":"u"}},"message":{{"mid":"m_1"{extra_fields}}}}}]}}]}}"#
        );
        event("meta", &[], &body).id
    };
    assert_eq!(id(r#","text":"hello""#).as_deref(), Some("m_1/sent"));
    assert_eq!(id(r#","is_deleted":true"#).as_deref(), Some("m_1/deleted"));
}

/// Computing a batch's id requires reading every item. That cost must not cause even the largest batch to be rejected.
#[test]
fn a_batch_of_the_maximum_body_size_is_accepted() {
    // The test limits this thread's CPU time below, to the time that a gateway allows for a 6 MiB delivery. The
    // wall-clock limit is raised because it would also count other work on a busy machine.
    let limits = SandboxLimits {
        wall_clock: Duration::from_mins(10),
        ..SandboxLimits::default()
    };
    let sandbox = Sandbox::new(limits).unwrap();
    let plugin = load(&sandbox, "hubspot");
    let setup = setup(&plugin);
    let thread_cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let id = |items: usize, padding: usize| {
        let item = format!(
            r#"{{"eventId":1,"subscriptionId":2,"occurredAt":3,"x":"{}"}}"#,
            "x".repeat(padding)
        );
        let body = format!("[{}]", vec![item; items].join(","));
        let delivery = delivery(&plugin, &[], &body);
        let cpu_before = thread_cpu_time();
        let event = expect_accepted(verdict(&plugin, delivery, &setup));
        let cpu_used = thread_cpu_time().saturating_sub(cpu_before);
        assert!(
            cpu_used < Duration::from_secs(4),
            "{items} items: {cpu_used:?}"
        );
        event.id
    };
    assert!(id(100, 90_000).is_some());
    assert!(id(1000, 9_000).is_some());
    assert_eq!(id(1001, 10), None);
    assert_eq!(id(100_000, 10), None);
}
