//! What manifests say of identity, held against what their plugins do: every part of a signed delivery is changed, one at
//! a time. What is refused is signed; what is accepted is what the signature does not cover, and a message has to say so.
//!
//! Knows no locators: how a plugin finds its labels does not matter, only what a sender can make of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate::delivery::{Delivery, Event, EventPart, Verdict};
use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::sample;
use hookgate_plugin_host::{Plugin as _, SourceSetup};
use http::HeaderValue;
use serde_json::Value;

use crate::authentic::{Signed, of_vectors, under_own_key};
use crate::presets::{SHIPPED, delivery, draft, setup, shipped, verdict};

/// Returns the labels of an event, as it has them.
fn labels(event: &Event) -> [(EventPart, Option<&str>); 3] {
    [
        (EventPart::Id, event.id.as_deref()),
        (EventPart::Type, event.event_type.as_deref()),
        (EventPart::Ordering, event.ordering_key.as_deref()),
    ]
}

/// Returns the delivery with one value changed, for every value in it but the content type, which says how others are read.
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
    // What was not there before may be as unsigned as what was.
    let more = match text.strip_suffix('}') {
        Some(object) => format!(r#"{object},"more":1}}"#),
        None => format!("{text}&more=1"),
    };
    if !text.is_empty() {
        all.push(with_body(more));
    }
    all
}

fn changed_pairs(text: &str) -> Vec<String> {
    let pairs: Vec<_> = text.split('&').collect();
    let with = |place: usize| {
        let mut pairs: Vec<_> = pairs.iter().map(ToString::to_string).collect();
        pairs[place].push('1');
        pairs.join("&")
    };
    (0..pairs.len()).map(with).collect()
}

/// Returns the document once for every string, number and boolean in it, with that one changed.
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
            let with = |(at, leaf): (usize, Value)| {
                let mut items = items.clone();
                items[at] = leaf;
                Value::Array(items)
            };
            within.map(with).collect()
        }
        Value::Object(fields) => {
            let within = fields.iter().flat_map(|(name, value)| {
                changed_leaves(value)
                    .into_iter()
                    .map(move |leaf| (name, leaf))
            });
            let with = |(name, leaf): (&String, Value)| {
                let mut fields = fields.clone();
                fields.insert(name.clone(), leaf);
                Value::Object(fields)
            };
            within.map(with).collect()
        }
    }
}

/// Returns what the event has, and what of it a sender can change. Panics where a message would not say of a changed body
/// that it is not signed.
fn forgeable(signed: &Signed) -> (BTreeSet<EventPart>, BTreeSet<EventPart>) {
    let manifest = signed.plugin.manifest();
    let (name, delivery) = (&manifest.name, &signed.delivery);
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
fn what_a_manifest_calls_signed_cannot_be_changed_and_what_it_calls_unsigned_can() {
    let mut wrong = Vec::new();
    let mut published = of_vectors();
    // Two have tests of their own, below.
    for name in SHIPPED
        .names()
        .filter(|name| !["gitlab", "paypal"].contains(name))
    {
        let sample = Signed::sample(shipped(name));
        let signed = sample.or_else(|| published.remove(name));
        let signed = signed.unwrap_or_else(|| under_own_key(name));
        let (has, forged) = forgeable(&signed);
        let mut said = signed.plugin.manifest().unsigned(&signed.setup.options);
        said.retain(|label| has.contains(label));
        if said != forged {
            wrong.push(format!(
                "{name}: says {said:?}, and {forged:?} can be changed"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// PayPal signs the body's CRC-32, and another body with the same one is soon found: 64 digits of it are chosen so.
#[test]
fn a_checksum_signs_no_body_and_messages_say_so() {
    let signed = of_vectors().remove("paypal").unwrap();
    let body = |digits: u64| {
        format!(r#"{{"id":"forged","event_type":"A","resource":{{"id":"1"}},"x":"{digits:064b}"}}"#)
    };
    let crc = |digits: u64| crc32fast::hash(body(digits).as_bytes());
    // Each digit changes the same bits of the sum, whatever the others are: a system of equations.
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

/// Checks that nobody makes a new event by writing signed fields otherwise, where the body as a whole is not signed.
#[test]
fn fields_that_are_written_otherwise_are_the_same_content() {
    let mut tried = BTreeSet::new();
    let published = of_vectors();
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
            tried.insert(name);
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
    assert_eq!(tried, expected.into());
}

/// Returns the form with its last field first, and each letter and digit as an escape.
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

/// GitLab's signature covers the id, its plain token nothing: the manifest says what holds of both.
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
fn a_gitlab_source_that_wants_signatures_takes_no_token_in_their_place() {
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
    // The token is good: only the option is against it.
    let lax = setup(plugin);
    assert!(matches!(verdict(plugin, &lax, request), Verdict::Accept(_)));
}

/// Checks that where all of a provider's customers share its keys, an option names the customer: one that has to be there,
/// or one whose absence is told wherever the source is.
#[test]
fn no_source_with_fetched_keys_takes_other_customers_deliveries_in_silence() {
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
            let is_told = spec.required || spec.guards.is_some();
            assert!(is_told && spec.default.is_none(), "{name}: {option}");
        }
    }
}

/// Such a digest can be made for a longer body by whoever saw one.
#[test]
fn no_preset_hashes_its_secret_before_what_a_sender_writes() {
    for name in SHIPPED.names() {
        let options = &setup(shipped(name)).options;
        let signed = options.get("signed").map_or("", String::as_str);
        assert!(
            !signed.contains("{secret}") || signed.ends_with("{secret}"),
            "{name}: {signed}"
        );
    }
}
