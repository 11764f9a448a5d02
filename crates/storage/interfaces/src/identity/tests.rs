use std::collections::HashMap;

use hookgate_message::Fingerprint;
use proptest::prelude::*;

use super::*;

fn key(tenant: &str, source: &str, id: &str) -> EventKey {
    let id = event_id(id).unwrap();
    event_key(tenant, source, Identity::Id(id))
}

fn event_key(tenant: &str, source: &str, identity: Identity) -> EventKey {
    EventKey::new(
        Name::new(tenant).unwrap(),
        Name::new(source).unwrap(),
        identity,
    )
}

#[test]
fn plain_ids_stay_readable_and_generations_append_a_tilde() {
    let event = key("acme", "gh", "a.b");
    assert_eq!(event.deduplication_id(0), "acme.gh.a.b");
    assert_eq!(event.deduplication_id(1), "acme.gh.a.b~1");
    assert_eq!(event.claim_key(), "acme.gh.a.b");
}

#[test]
fn an_id_with_a_tilde_is_hashed_over_length_prefixed_parts() {
    let id = key("acme", "gh", "x~1").deduplication_id(0);
    // printf '\0\0\0\4acme\0\0\0\2gh\0\0\0\2id\0\0\0\3x~1\0\0\0\0010' | sha256sum, as base64url
    assert_eq!(id, "~SsXFINSJq2puPNOACuWn0T47GcMxI32stOghzP3N3BA");
    assert_eq!(id.len(), 44);
}

#[test]
fn distinct_ids_are_always_hashed_and_show_their_content() {
    let content = Fingerprint(sha256(b"body"));
    let key = event_key(
        "acme",
        "gh",
        Identity::Distinct(event_id("a.b").unwrap(), content),
    );
    assert_eq!(key.public_id(), format!("a.b~{content}"));
    let parts = ["acme", "gh", "distinct", &format!("a.b~{content}"), "0"];
    let mut digest = Context::new(&SHA256);
    for part in parts {
        hash_length_prefixed(&mut digest, part.as_bytes());
    }
    let hashed_id = format!("~{}", BASE64URL_NOPAD.encode(digest.finish().as_ref()));
    assert_eq!(key.deduplication_id(0), hashed_id);
    assert_eq!(
        Identity::parse(key.public_id()).as_ref(),
        Some(key.identity())
    );
}

#[test]
fn an_idempotency_key_is_unique_to_one_event() {
    let content = |byte: u8| Some(Fingerprint([byte; 32]));
    let idempotency_key = |source: &str, id: &str, content, generation, first_at| {
        key("acme", source, id).idempotency_key(content, generation, first_at)
    };
    let keys = [
        idempotency_key("gh", "a", content(1), 0, None),
        idempotency_key("gh", "a", content(2), 0, None),
        idempotency_key("gh", "a", None, 0, None),
        idempotency_key("gh", "b", content(1), 0, None),
        idempotency_key("gl", "a", content(1), 0, None),
        idempotency_key("gh", "a", content(1), 1, None),
        idempotency_key("gh", "a", content(1), 0, Some(1)),
        idempotency_key("gh", "a", content(1), 0, Some(2)),
    ];
    let distinct_keys: std::collections::HashSet<_> = keys.iter().collect();
    assert_eq!(distinct_keys.len(), keys.len());
    // An event that was sent without a claim uses an id-and-content key, but must have the same `effect` as under its
    // id.
    let id = event_id("a").unwrap();
    let distinct_key = event_key("acme", "gh", Identity::Distinct(id, Fingerprint([1; 32])));
    assert_eq!(distinct_key.idempotency_key(content(1), 0, None), keys[0]);
}

#[test]
fn ids_that_sqs_would_reject_are_replaced_by_their_digest() {
    for invalid in ["tab\there", "nul\0", "\u{85}", "\u{fffe}", &"x".repeat(513)] {
        let id = event_id(invalid).unwrap();
        assert_eq!(id.as_str().len(), "sha256:".len() + 64, "{invalid:?}");
    }
    assert_eq!(event_id(&"x".repeat(512)).unwrap().as_str().len(), 512);
    assert_eq!(event_id("é ü").unwrap().as_str(), "é ü");
    assert_eq!(event_id(""), None);
}

#[test]
fn groups_follow_the_ordering_of_the_source() {
    let event = key("acme", "gh", "e1");
    assert_eq!(
        event.group_id(Ordering::Key, Some("repo-7")),
        "acme.gh.repo-7"
    );
    assert_eq!(event.group_id(Ordering::Key, None), "acme.gh.e1");
    assert_eq!(event.group_id(Ordering::Source, Some("repo-7")), "acme.gh");
    assert_eq!(event.group_id(Ordering::None, Some("repo-7")), "acme.gh.e1");
    assert_eq!(event.group_id(Ordering::Key, Some("a b")).len(), 44);
}

/// Generates inputs from small alphabets of the characters that could confuse the mapping, so that any collision is
/// likely to be found.
fn confusable_identities() -> impl Strategy<Value = (String, String, String, Option<u8>, u32)> {
    // A plain string as a strategy would be parsed again for each value.
    let text = |pattern| prop::string::string_regex(pattern).unwrap();
    (
        text("[ab-]{1,3}"),
        text("[ab-]{1,3}"),
        text("[ab.~1 -]{1,4}"),
        prop::option::of(0..2u8),
        0..3u32,
    )
        .prop_filter("names", |(tenant, source, ..)| {
            Name::new(tenant).is_some() && Name::new(source).is_some()
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn identity_mapping_is_injective(inputs in prop::collection::vec(confusable_identities(), 200)) {
        let mut seen = HashMap::new();
        for input in inputs {
            let (tenant, source, id, distinct, generation) = &input;
            let id = event_id(id).unwrap();
            let identity = match distinct {
                None => Identity::Id(id),
                Some(byte) => Identity::Distinct(id, Fingerprint(sha256(&[*byte]))),
            };
            let event = event_key(tenant, source, identity);
            let broker = event.deduplication_id(*generation);
            prop_assert!(broker.len() <= MAX_BROKER_ID);
            prop_assert!(broker.bytes().all(|b| b.is_ascii_graphic()));
            if let Some(other) = seen.insert(broker, input.clone()) {
                prop_assert_eq!(other, input);
            }
        }
    }

    #[test]
    fn any_id_of_any_length_maps_to_what_sqs_accepts(id in "\\PC{1,600}", generation in 0..u32::MAX) {
        let event = key("acme", "gh", &id);
        for broker in [event.deduplication_id(generation), event.group_id(Ordering::Key, Some(&id))] {
            prop_assert!((1..=MAX_BROKER_ID).contains(&broker.len()));
            prop_assert!(broker.bytes().all(|b| b.is_ascii_graphic()));
        }
    }
}
