//! Checks each manifest's statements about signed and unsigned fields against the plugin's behaviour. Every part of a
//! signed delivery is changed, one at a time. If the delivery is then rejected, that part is signed. If it is accepted,
//! that part is unsigned, and the queue message must declare it as unsigned.
//!
//! The tests do not depend on where a plugin finds an event's labels (id, type and ordering key), only on whether a
//! sender can change them.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_backend::delivery::{Delivery, Event, EventPart, Verdict};
use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::{Plugin as _, SourceSetup, sample};
use http::HeaderValue;
use serde_json::Value;

use crate::authentic::{Signed, deliveries_from_vectors, under_own_key};
use crate::presets::{SHIPPED, delivery, draft, setup, shipped, verdict};

/// Returns the id, type and ordering key of an event.
fn labels(event: &Event) -> [(EventPart, Option<&str>); 3] {
    [
        (EventPart::Id, event.id.as_deref()),
        (EventPart::Type, event.event_type.as_deref()),
        (EventPart::Ordering, event.ordering_key.as_deref()),
    ]
}

/// Returns one variant of the delivery for each value in it, with that value changed. The content type is skipped
/// because it determines how the other values are parsed.
fn changed(delivery: &Delivery) -> Vec<Delivery> {
    let mut all = Vec::new();
    let names = delivery
        .headers
        .keys()
        .filter(|name| *name != "content-type");
    for name in names {
        let mut delivery = delivery.clone();
        let value = [b"1", delivery.headers[name].as_bytes()].concat();
        delivery
            .headers
            .insert(name, HeaderValue::from_bytes(&value).unwrap());
        all.push(delivery);
    }
    let with_target = |target: String| Delivery {
        target,
        ..delivery.clone()
    };
    if let Some((path, query)) = delivery.target.split_once('?') {
        let queries = changed_pairs(query).into_iter();
        all.extend(queries.map(|query| with_target(format!("{path}?{query}"))));
    }
    let with_body = |body: String| Delivery {
        body: body.into(),
        ..delivery.clone()
    };
    let text = std::str::from_utf8(&delivery.body).unwrap();
    match serde_json::from_str::<Value>(text) {
        Ok(json) => all.extend(
            changed_leaves(&json)
                .iter()
                .map(|v| with_body(v.to_string())),
        ),
        Err(_) => all.extend(changed_pairs(text).into_iter().map(with_body)),
    }
    // Also add a field, because a new field may be unsigned just like an existing one.
    let extended = match text.strip_suffix('}') {
        Some(object) => format!(r#"{object},"more":1}}"#),
        None => format!("{text}&more=1"),
    };
    if !text.is_empty() {
        all.push(with_body(extended));
    }
    all
}

fn changed_pairs(text: &str) -> Vec<String> {
    let pairs: Vec<_> = text.split('&').collect();
    let change_pair = |index: usize| {
        let mut pairs: Vec<_> = pairs.iter().map(ToString::to_string).collect();
        pairs[index].push('1');
        pairs.join("&")
    };
    (0..pairs.len()).map(change_pair).collect()
}

/// Returns one copy of the document for each string, number and boolean in it, with that value changed.
fn changed_leaves(json: &Value) -> Vec<Value> {
    match json {
        Value::String(text) => vec![Value::String(format!("{text}1"))],
        Value::Bool(value) => vec![Value::Bool(!value)],
        Value::Number(number) => vec![serde_json::from_str(&format!("1{number}")).unwrap()],
        Value::Null => Vec::new(),
        Value::Array(items) => {
            let within = items.iter().enumerate().flat_map(|(at, item)| {
                changed_leaves(item).into_iter().map(move |leaf| (at, leaf))
            });
            let change_leaf = |(at, leaf): (usize, Value)| {
                let mut items = items.clone();
                items[at] = leaf;
                Value::Array(items)
            };
            within.map(change_leaf).collect()
        }
        Value::Object(fields) => {
            let within = fields.iter().flat_map(|(name, value)| {
                changed_leaves(value)
                    .into_iter()
                    .map(move |leaf| (name, leaf))
            });
            let change_leaf = |(name, leaf): (&String, Value)| {
                let mut fields = fields.clone();
                fields.insert(name.clone(), leaf);
                Value::Object(fields)
            };
            within.map(change_leaf).collect()
        }
    }
}

/// Returns the labels that the event has, and the labels that a sender can change without the secret. Panics if a
/// changed body is accepted although the message would not declare the body as unsigned.
fn forgeable(signed: &Signed) -> (BTreeSet<EventPart>, BTreeSet<EventPart>) {
    let manifest = signed.plugin.manifest();
    let name = &manifest.name;
    let delivery = &signed.delivery;
    let Verdict::Accept(event) = signed.handle(delivery.clone()).verdict else {
        panic!("{name}: its own delivery is no event")
    };
    let known = labels(&event);
    let has = known.iter().filter(|(_, value)| value.is_some());
    let body = (!delivery.body.is_empty()).then_some(EventPart::Body);
    let has: BTreeSet<_> = has.map(|(label, _)| *label).chain(body).collect();
    let unsigned: Vec<_> = manifest
        .unsigned(&signed.setup.options)
        .into_iter()
        .collect();
    let mut forged = BTreeSet::new();
    for changed in changed(delivery) {
        let body = changed.body.clone();
        let handled = signed.handle(changed);
        let Verdict::Accept(other) = handled.verdict else {
            continue;
        };
        let pairs = known.iter().zip(labels(&other));
        let differing = pairs.filter(|((_, old), (_, new))| old != new);
        forged.extend(differing.map(|((label, _), _)| *label));
        if body != delivery.body {
            let is_named = !handled.verified.covers_body(&unsigned);
            assert!(is_named, "{name} takes {body:?} as signed");
            forged.insert(EventPart::Body);
        }
    }
    forged.retain(|label| has.contains(label));
    (has, forged)
}

#[test]
fn only_parts_that_the_manifest_declares_unsigned_can_be_changed() {
    let mut wrong = Vec::new();
    let mut published = deliveries_from_vectors();
    // GitLab and PayPal have separate tests below.
    for name in SHIPPED
        .names()
        .filter(|name| !["gitlab", "paypal"].contains(name))
    {
        let sample = Signed::sample(shipped(name));
        let signed = sample.or_else(|| published.remove(name));
        let signed = signed.unwrap_or_else(|| under_own_key(name));
        let (has, forged) = forgeable(&signed);
        let mut declared = signed.plugin.manifest().unsigned(&signed.setup.options);
        declared.retain(|label| has.contains(label));
        if declared != forged {
            wrong.push(format!(
                "{name}: says {declared:?}, and {forged:?} can be changed"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// PayPal signs only the body's CRC-32, so another body with the same checksum is easy to construct. This test does so
/// by choosing 64 binary digits in the body.
#[test]
fn messages_report_that_a_checksum_does_not_sign_the_body() {
    let signed = deliveries_from_vectors().remove("paypal").unwrap();
    let body = |digits: u64| {
        format!(r#"{{"id":"forged","event_type":"A","resource":{{"id":"1"}},"x":"{digits:064b}"}}"#)
    };
    let crc = |digits: u64| crc32fast::hash(body(digits).as_bytes());
    // Each digit flips a fixed set of checksum bits regardless of the other digits, so this is a system of linear
    // equations.
    let mut solved = [(0, 0); 32];
    let reduce = |solved: &[(u32, u64); 32], mut sum: u32, mut digits: u64| {
        for (bit, (other, with)) in solved.iter().enumerate().rev() {
            if sum >> bit & 1 == 1 && *other != 0 {
                (sum, digits) = (sum ^ other, digits ^ with);
            }
        }
        (sum, digits)
    };
    for digit in 0..64 {
        let (sum, digits) = reduce(&solved, crc(1 << digit) ^ crc(0), 1 << digit);
        if let Some(highest) = sum.checked_ilog2() {
            solved[highest as usize] = (sum, digits);
        }
    }
    let wanted = crc32fast::hash(&signed.delivery.body) ^ crc(0);
    let (left, digits) = reduce(&solved, wanted, 0);
    assert_eq!(left, 0, "there are more digits than bits");
    let handled = signed.handle(Delivery {
        body: body(digits).into(),
        ..signed.delivery.clone()
    });
    let Verdict::Accept(event) = handled.verdict else {
        panic!("{:?}", handled.verdict)
    };
    assert_eq!(event.id.as_deref(), Some("forged"));
    let unsigned = signed.plugin.manifest().unsigned(&signed.setup.options);
    let all = [
        EventPart::Id,
        EventPart::Type,
        EventPart::Ordering,
        EventPart::Body,
    ];
    assert_eq!(unsigned, all.into());
    assert!(!handled.verified.covers_body(&all));
}

/// Checks that encoding the signed fields differently does not create a new event, for schemes that do not sign the raw
/// body.
#[test]
fn differently_encoded_fields_are_the_same_content() {
    let mut checked = BTreeSet::new();
    let published = deliveries_from_vectors();
    for name in SHIPPED.names() {
        let sample = Signed::sample(shipped(name));
        for signed in sample.iter().chain(published.get(name)) {
            let content = signed.handle(signed.delivery.clone()).verified.content;
            let text = std::str::from_utf8(&signed.delivery.body).unwrap();
            let body = match serde_json::from_str::<Value>(text) {
                _ if content.is_none() => continue,
                Ok(json) => format!(" {json:#}"),
                Err(_) => respelled(text),
            };
            let other = Delivery {
                body: body.into(),
                ..signed.delivery.clone()
            };
            let handled = signed.handle(other);
            let is_same = handled.verified.content == content;
            assert!(is_same, "{name}: {text}: {:?}", handled.verdict);
            checked.insert(name);
        }
    }
    let expected = [
        "adyen",
        "aws-sns",
        "braintree",
        "mandrill",
        "paddle-classic",
        "plivo",
        "twilio",
    ];
    assert_eq!(checked, expected.into());
}

/// Returns an equivalent form with the last field moved to the front and every letter and digit percent-encoded.
fn respelled(form: &str) -> String {
    let escaped = |text: &str| {
        let bytes = text.bytes().map(|byte| match byte {
            byte if byte.is_ascii_alphanumeric() => format!("%{byte:02x}"),
            byte => char::from(byte).to_string(),
        });
        bytes.collect::<String>()
    };
    let plain = |text: &str| {
        if text.contains('%') {
            text.to_owned()
        } else {
            escaped(text)
        }
    };
    let pairs = form
        .split('&')
        .rev()
        .map(|pair| match pair.split_once('=') {
            Some((name, value)) => format!("{}={}", plain(name), plain(value)),
            None => plain(pair),
        });
    pairs.collect::<Vec<_>>().join("&")
}

/// GitLab's signature covers the id, but its plain token covers nothing. The manifest declares only what is true for
/// both methods.
#[test]
fn an_unsigned_header_changes_no_id_of_a_signed_gitlab_delivery() {
    let plugin = shipped("gitlab");
    let (_, forged) = forgeable(&Signed::sample(plugin).unwrap());
    assert_eq!(forged, [EventPart::Type].into());

    let mut by_token = SourceSetup {
        keys: plugin.manifest().keyring(),
        ..SourceSetup::default()
    };
    let secret = Key::decode(
        plugin.manifest().secrets[0].form,
        b"00112233445566778899",
        false,
    );
    by_token.keys.add("secret", secret.unwrap());
    let mut draft = draft();
    draft.headers = vec![("X-Gitlab-Token".into(), "{signature}".into())];
    let setup = Arc::new(by_token);
    let request = sample::sign(plugin, &setup, &draft).unwrap();
    let (has, forged) = forgeable(&Signed {
        plugin,
        setup,
        delivery: delivery(request),
    });
    assert_eq!((&has, &has), (&forged, &plugin.manifest().unsigned));
}

#[test]
fn a_gitlab_source_that_requires_signatures_rejects_a_token() {
    let plugin = shipped("gitlab");
    let mut strict = Arc::into_inner(setup(plugin)).unwrap();
    strict.options.insert("plain_token".into(), "false".into());
    let strict = Arc::new(strict);
    let mut request = sample::sign(plugin, &strict, &draft()).unwrap();
    for name in ["webhook-signature", "webhook-id", "webhook-timestamp"] {
        request.headers.remove(name);
    }
    let token = HeaderValue::from_static("00112233445566778899aabbccddeeff");
    request.headers.insert("x-gitlab-token", token);
    assert!(matches!(
        verdict(plugin, &strict, request.clone()),
        Verdict::Reject(_)
    ));
    // The token is valid, so the rejection above is due only to the option.
    let lax = setup(plugin);
    assert!(matches!(verdict(plugin, &lax, request), Verdict::Accept(_)));
}

/// Checks the providers that sign with the same keys for all customers. Each must have an option that identifies the
/// customer, and that option must either be required or cause a warning when it is missing.
#[test]
fn no_source_with_fetched_keys_silently_accepts_other_customers_deliveries() {
    let named = [
        ("aws-sns", &["topics"][..]),
        ("fireblocks-jws", &["claims"]),
        ("google-pubsub", &["audience", "email"]),
        ("paypal", &["webhook_id"]),
        ("truelayer", &["token_parameter"]),
    ];
    let with_hosts = SHIPPED
        .names()
        .filter(|name| !shipped(name).manifest().key_hosts.is_empty());
    let with_hosts: BTreeSet<_> = with_hosts.collect();
    assert_eq!(with_hosts, named.iter().map(|(name, _)| *name).collect());
    for (name, options) in named {
        for option in options {
            let mut all = shipped(name).manifest().options.iter();
            let spec = all.find(|spec| spec.name == *option).unwrap();
            let is_reported = spec.required || spec.guards.is_some();
            assert!(is_reported && spec.default.is_none(), "{name}: {option}");
        }
    }
}

/// A hash of the secret followed by the message is open to length extension: anyone who has seen one digest can compute
/// the digest of a longer body.
#[test]
fn no_preset_hashes_its_secret_as_a_prefix_of_sender_input() {
    for name in SHIPPED.names() {
        let options = &setup(shipped(name)).options;
        let signed = options.get("signed").map_or("", String::as_str);
        assert!(
            !signed.contains("{secret}") || signed.ends_with("{secret}"),
            "{name}: {signed}"
        );
    }
}
