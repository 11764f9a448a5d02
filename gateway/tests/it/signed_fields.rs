//! Checks each manifest's statements about signed and unsigned fields against the plugin's behaviour. Every part of a
//! signed delivery is changed, one at a time. If the delivery is then rejected, that part is signed. If it is accepted,
//! that part is unsigned, and the queue message must declare it as unsigned.
//!
//! The tests do not depend on where a plugin finds an event's labels (id, type and ordering key), only on whether a
//! sender can change them.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_plugin_host::crypto::{Key, KeyForm};
use hookgate_plugin_host::delivery::{Delivery, Event, EventPart, Verdict};
use hookgate_plugin_host::manifest::{SecretKind, SecretSpec};
use hookgate_plugin_host::{Plugin as _, SourceSetup, sample};
use http::HeaderValue;
use serde_json::Value;

use crate::authentic::{Signed, deliveries_from_vectors, jwt_signed_with_test_key};
use crate::presets::{SHIPPED, delivery, sample_values, setup, shipped_plugin};

/// Returns the id, type and ordering key of an event.
fn identifying_parts(event: &Event) -> [(EventPart, Option<&str>); 3] {
    [
        (EventPart::Id, event.id.as_deref()),
        (EventPart::Type, event.event_type.as_deref()),
        (EventPart::Ordering, event.ordering_key.as_deref()),
    ]
}

/// Returns one variant of the delivery for each value in it, with that value changed. The content type is skipped
/// because it determines how the other values are parsed.
fn mutated_deliveries(delivery: &Delivery) -> Vec<Delivery> {
    let mut variants = Vec::new();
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
        variants.push(delivery);
    }
    let with_target = |target: String| Delivery {
        target,
        ..delivery.clone()
    };
    if let Some((path, query)) = delivery.target.split_once('?') {
        let queries = changed_pairs(query).into_iter();
        variants.extend(queries.map(|query| with_target(format!("{path}?{query}"))));
    }
    let with_body = |body: String| Delivery {
        body: body.into(),
        ..delivery.clone()
    };
    let text = std::str::from_utf8(&delivery.body).unwrap();
    match serde_json::from_str::<Value>(text) {
        Ok(json) => variants.extend(
            changed_leaves(&json)
                .iter()
                .map(|v| with_body(v.to_string())),
        ),
        Err(_) => variants.extend(changed_pairs(text).into_iter().map(with_body)),
    }
    // Also add a field, because a new field may be unsigned just like an existing one.
    let extended_body = match text.strip_suffix('}') {
        Some(object) => format!(r#"{object},"more":1}}"#),
        None => format!("{text}&more=1"),
    };
    if !text.is_empty() {
        variants.push(with_body(extended_body));
    }
    variants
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
            let changed_children = items.iter().enumerate().flat_map(|(at, item)| {
                changed_leaves(item).into_iter().map(move |leaf| (at, leaf))
            });
            let change_leaf = |(at, leaf): (usize, Value)| {
                let mut items = items.clone();
                items[at] = leaf;
                Value::Array(items)
            };
            changed_children.map(change_leaf).collect()
        }
        Value::Object(fields) => {
            let changed_children = fields.iter().flat_map(|(name, value)| {
                changed_leaves(value)
                    .into_iter()
                    .map(move |leaf| (name, leaf))
            });
            let change_leaf = |(name, leaf): (&String, Value)| {
                let mut fields = fields.clone();
                fields.insert(name.clone(), leaf);
                Value::Object(fields)
            };
            changed_children.map(change_leaf).collect()
        }
    }
}

/// Returns the labels that the event has, and the labels that a sender can change without the secret. Panics if a
/// changed body is accepted although the message would not declare the body as unsigned.
fn present_and_forgeable_parts(signed: &Signed) -> (BTreeSet<EventPart>, BTreeSet<EventPart>) {
    let manifest = signed.plugin.manifest();
    let name = &manifest.name;
    let delivery = &signed.delivery;
    let Verdict::Accept(event) = signed.handle(delivery.clone()).verdict else {
        panic!("{name}: its own delivery is no event")
    };
    let event_labels = identifying_parts(&event);
    let present_labels = event_labels.iter().filter(|(_, value)| value.is_some());
    let body = (!delivery.body.is_empty()).then_some(EventPart::Body);
    let present_parts: BTreeSet<_> = present_labels
        .map(|(label, _)| *label)
        .chain(body)
        .collect();
    let unsigned: Vec<_> = manifest
        .unsigned_parts(&signed.setup.options)
        .into_iter()
        .collect();
    let mut forgeable_parts = BTreeSet::new();
    for changed in mutated_deliveries(delivery) {
        let body = changed.body.clone();
        let call_result = signed.handle(changed);
        let Verdict::Accept(other) = call_result.verdict else {
            continue;
        };
        let pairs = event_labels.iter().zip(identifying_parts(&other));
        let changed_labels = pairs.filter(|((_, old), (_, new))| old != new);
        forgeable_parts.extend(changed_labels.map(|((label, _), _)| *label));
        if body != delivery.body {
            let is_reported_unsigned = !call_result.verified.covers_body(&unsigned);
            assert!(is_reported_unsigned, "{name} takes {body:?} as signed");
            forgeable_parts.insert(EventPart::Body);
        }
    }
    forgeable_parts.retain(|label| present_parts.contains(label));
    (present_parts, forgeable_parts)
}

#[test]
fn only_parts_that_the_manifest_declares_unsigned_can_be_changed() {
    let mut failures = Vec::new();
    let mut vector_deliveries = deliveries_from_vectors();
    // GitLab and PayPal have separate tests below.
    for name in SHIPPED
        .names()
        .filter(|name| !["gitlab", "paypal"].contains(name))
    {
        let sample = Signed::sample(shipped_plugin(name));
        let signed = sample.or_else(|| vector_deliveries.remove(name));
        let signed = signed.unwrap_or_else(|| jwt_signed_with_test_key(name));
        let (has, forged) = present_and_forgeable_parts(&signed);
        let mut declared_unsigned = signed
            .plugin
            .manifest()
            .unsigned_parts(&signed.setup.options);
        declared_unsigned.retain(|label| has.contains(label));
        if declared_unsigned != forged {
            failures.push(format!(
                "{name}: says {declared_unsigned:?}, and {forged:?} can be changed"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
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
    let mut crc_basis = [(0, 0); 32];
    let reduce_by_basis = |solved: &[(u32, u64); 32], mut sum: u32, mut digits: u64| {
        for (bit, (other, with)) in solved.iter().enumerate().rev() {
            if sum >> bit & 1 == 1 && *other != 0 {
                (sum, digits) = (sum ^ other, digits ^ with);
            }
        }
        (sum, digits)
    };
    for digit in 0..64 {
        let (sum, digits) = reduce_by_basis(&crc_basis, crc(1 << digit) ^ crc(0), 1 << digit);
        if let Some(highest) = sum.checked_ilog2() {
            crc_basis[highest as usize] = (sum, digits);
        }
    }
    let target_crc = crc32fast::hash(&signed.delivery.body) ^ crc(0);
    let (left, digits) = reduce_by_basis(&crc_basis, target_crc, 0);
    assert_eq!(left, 0, "there are more digits than bits");
    let call_result = signed.handle(Delivery {
        body: body(digits).into(),
        ..signed.delivery.clone()
    });
    let Verdict::Accept(event) = call_result.verdict else {
        panic!("{:?}", call_result.verdict)
    };
    assert_eq!(event.id.as_deref(), Some("forged"));
    let unsigned_parts = signed
        .plugin
        .manifest()
        .unsigned_parts(&signed.setup.options);
    let all_parts = [
        EventPart::Id,
        EventPart::Type,
        EventPart::Ordering,
        EventPart::Body,
    ];
    assert_eq!(unsigned_parts, all_parts.into());
    assert!(!call_result.verified.covers_body(&all_parts));
}

/// Checks that encoding the signed fields differently does not create a new event, for schemes that do not sign the raw
/// body.
#[test]
fn differently_encoded_fields_are_the_same_content() {
    let mut checked_plugins = BTreeSet::new();
    let published = deliveries_from_vectors();
    for name in SHIPPED.names() {
        let sample = Signed::sample(shipped_plugin(name));
        for signed in sample.iter().chain(published.get(name)) {
            let content = signed.handle(signed.delivery.clone()).verified.content;
            let text = std::str::from_utf8(&signed.delivery.body).unwrap();
            let body = match serde_json::from_str::<Value>(text) {
                _ if content.is_none() => continue,
                Ok(json) => format!(" {json:#}"),
                Err(_) => reencode_form(text),
            };
            let reencoded_delivery = Delivery {
                body: body.into(),
                ..signed.delivery.clone()
            };
            let call_result = signed.handle(reencoded_delivery);
            let is_same = call_result.verified.content == content;
            assert!(is_same, "{name}: {text}: {:?}", call_result.verdict);
            checked_plugins.insert(name);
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
    assert_eq!(checked_plugins, expected.into());
}

/// Returns an equivalent form with the last field moved to the front and every letter and digit percent-encoded.
fn reencode_form(form: &str) -> String {
    let percent_encode = |text: &str| {
        let bytes = text.bytes().map(|byte| match byte {
            byte if byte.is_ascii_alphanumeric() => format!("%{byte:02x}"),
            byte => char::from(byte).to_string(),
        });
        bytes.collect::<String>()
    };
    let escape_if_plain = |text: &str| {
        if text.contains('%') {
            text.to_owned()
        } else {
            percent_encode(text)
        }
    };
    let pairs = form
        .split('&')
        .rev()
        .map(|pair| match pair.split_once('=') {
            Some((name, value)) => format!("{}={}", escape_if_plain(name), escape_if_plain(value)),
            None => escape_if_plain(pair),
        });
    pairs.collect::<Vec<_>>().join("&")
}

/// GitLab's signature covers the id, but its plain token covers nothing. The manifest declares only what is true for
/// both methods.
#[test]
fn an_unsigned_header_changes_no_id_of_a_signed_gitlab_delivery() {
    let plugin = shipped_plugin("gitlab");
    let (_, forged) = present_and_forgeable_parts(&Signed::sample(plugin).unwrap());
    assert_eq!(forged, [EventPart::Type].into());

    let mut token_setup = SourceSetup {
        keys: plugin.manifest().keyring(),
        ..SourceSetup::default()
    };
    let secret = Key::decode(
        plugin.manifest().secrets[0].form,
        b"00112233445566778899",
        false,
    );
    token_setup.keys.add("secret", secret.unwrap());
    let mut values = sample_values();
    values.headers = vec![("X-Gitlab-Token".into(), "{signature}".into())];
    let setup = Arc::new(token_setup);
    let request = sample::sign(plugin, &setup, &values).unwrap();
    let (has, forged) = present_and_forgeable_parts(&Signed {
        plugin,
        setup,
        delivery: delivery(request),
    });
    assert_eq!((&has, &has), (&forged, &plugin.manifest().unsigned));
}

/// A token signs nothing, so a sender must never be able to choose it instead of a signature.
#[test]
fn no_provider_accepts_a_token_instead_of_a_configured_signature() {
    for name in SHIPPED.names() {
        let secrets = &shipped_plugin(name).manifest().secrets;
        let mut optional_tokens = secrets
            .iter()
            .filter(|spec| spec.kind == SecretKind::Token && !spec.required);
        let has_optional_key = secrets
            .iter()
            .any(|spec| spec.kind == SecretKind::Mac && !spec.required);
        assert!(
            !has_optional_key || optional_tokens.all(|spec| spec.superseded_by.is_some()),
            "{name}"
        );
    }
}

/// The providers that sign for all customers with the same keys, each with the options that name the customer.
const SHARED_KEYS: [(&str, &[&str]); 13] = [
    ("apple-app-store", &["audience"]),
    ("aws-sns", &["topics"]),
    ("circle", &["token_parameter"]),
    ("dyte", &["token_parameter"]),
    ("fireblocks", &["customer"]),
    ("fireblocks-jws", &["claims"]),
    ("google-pubsub", &["audience", "email"]),
    ("manus", &["token_parameter"]),
    ("paypal", &["webhook_id"]),
    ("plaid", &["token_parameter"]),
    ("travis", &["token_parameter"]),
    ("truelayer", &["token_parameter"]),
    ("wise", &["customer"]),
];

/// The providers that have a key pair for each customer, and eBay, which registers only a URL that answers its challenge.
const OWN_KEYS: [&str; 10] = [
    "discord",
    "ebay",
    "freshchat",
    "fusionauth",
    "paddle-classic",
    "sendgrid",
    "telnyx",
    "token-io",
    "wechat-pay",
    "wix",
];

/// A new provider that needs no shared secret fails this test until it is added to one of the lists above.
#[test]
fn every_provider_with_shared_keys_needs_the_option_that_names_the_customer() {
    let without_secret = SHIPPED.names().filter(|name| {
        let manifest = shipped_plugin(name).manifest();
        let is_public = |spec: &SecretSpec| spec.kind == SecretKind::PublicKey;
        let has_public_keys = manifest.secrets.is_empty() || manifest.secrets.iter().any(is_public);
        // Standard Webhooks have a secret or a key pair for each endpoint.
        has_public_keys
            && !manifest.is_generic()
            && !manifest
                .schemes
                .iter()
                .any(|scheme| scheme == "standard-webhooks-v1a")
    });
    let listed = SHARED_KEYS.iter().map(|(name, _)| *name).chain(OWN_KEYS);
    assert_eq!(without_secret.collect::<BTreeSet<_>>(), listed.collect());
    for (name, options) in SHARED_KEYS {
        for option in options {
            let mut option_specs = shipped_plugin(name).manifest().options.iter();
            let spec = option_specs.find(|spec| spec.name == *option).unwrap();
            let is_needed = spec.required || spec.guards.is_some();
            assert!(is_needed && spec.default.is_none(), "{name}: {option}");
        }
    }
}

#[test]
fn a_valid_signature_is_rejected_without_the_token_in_the_url() {
    let mut deliveries = deliveries_from_vectors();
    let providers = SHARED_KEYS
        .iter()
        .filter(|(_, options)| *options == ["token_parameter"]);
    for (name, _) in providers {
        let mut signed = deliveries.remove(*name).unwrap();
        let mut setup = Arc::into_inner(signed.setup).unwrap();
        let token = Key::decode(KeyForm::Raw, b"the-token-of-this-source", false);
        setup.keys.add("token", token.unwrap());
        setup.options.insert("token_parameter".into(), "t".into());
        signed.setup = Arc::new(setup);
        let is_accepted = |query: &str| {
            let mut delivery = signed.delivery.clone();
            delivery.target = format!("{}{query}", delivery.target.split('?').next().unwrap());
            matches!(signed.handle(delivery).verdict, Verdict::Accept(_))
        };
        assert!(
            !is_accepted("") && !is_accepted("?t=another-token"),
            "{name}"
        );
        // Manus signs the URL, so its vector is not valid with a query.
        assert_eq!(
            is_accepted("?t=the-token-of-this-source"),
            *name != "manus",
            "{name}"
        );
    }
}

/// A hash of the secret followed/// A hash of the secret followed by the message is open to length extension: anyone who has seen one digest can compute
/// the digest of a longer body.
#[test]
fn no_preset_hashes_its_secret_as_a_prefix_of_sender_input() {
    for name in SHIPPED.names() {
        let options = &setup(shipped_plugin(name)).options;
        let signed = options.get("signed").map_or("", String::as_str);
        assert!(
            !signed.contains("{secret}") || signed.ends_with("{secret}"),
            "{name}: {signed}"
        );
    }
}
