//! Applies the changes that can happen to a delivery in transit to the sample delivery of every provider.

use std::sync::Arc;

use hookgate_backend::delivery::{Delivery, Event, Verdict};
use hookgate_plugin_host::{SignedBody, sample};

use super::gzip;
use crate::authentic::Signed;
use crate::presets::{SHIPPED, delivery, draft, shipped};

/// Returns the sample delivery of every provider that can be signed here, together with its event.
fn samples() -> Vec<(&'static str, Signed, Event)> {
    let all = SHIPPED.names().filter_map(|name| {
        let signed = Signed::sample(shipped(name))?;
        let event = event_of(name, &signed, signed.delivery.clone());
        Some((name, signed, event))
    });
    let all: Vec<_> = all.collect();
    assert!(all.len() > 200, "{}", all.len());
    all
}

fn event_of(name: &str, signed: &Signed, delivery: Delivery) -> Event {
    match signed.handle(delivery).verdict {
        Verdict::Accept(event) => event,
        other => panic!("{name}: {other:?}"),
    }
}

#[test]
fn no_provider_has_less_tolerance_than_its_source() {
    for (name, signed, event) in samples() {
        let at = signed.delivery.received_at;
        // A timestamp parsed in the wrong unit would be far from the sample's signing time.
        assert!(event.signed_at.is_none_or(|signed| signed == at), "{name}");
        for received_at in [at - 300_000, at + 300_000] {
            let moved = Delivery {
                received_at,
                ..signed.delivery.clone()
            };
            assert_eq!(event_of(name, &signed, moved).id, event.id, "{name}");
        }
    }
}

#[test]
fn a_byte_order_mark_changes_no_providers_event() {
    for (name, signed, event) in samples() {
        if let body @ [b'{' | b'[', ..] = &*signed.delivery.body {
            let mut draft = draft();
            draft.body = Some(["\u{feff}".as_bytes(), body].concat().into());
            let marked = sample::sign(signed.plugin, &signed.setup, &draft);
            let marked = marked.unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(event_of(name, &signed, delivery(marked)), event, "{name}");
        }
    }
}

#[test]
fn compression_before_or_after_signing_changes_no_providers_event() {
    for (name, mut signed, event) in samples() {
        let mut draft = draft();
        draft.body = Some(gzip(&signed.delivery.body).into());
        draft.headers = vec![("Content-Encoding".into(), "gzip".into())];
        let before = sample::sign(signed.plugin, &signed.setup, &draft);
        let before = delivery(before.unwrap_or_else(|error| panic!("{name}: {error}")));
        let mut after = Delivery {
            body: before.body.clone(),
            ..signed.delivery.clone()
        };
        after
            .headers
            .insert("content-encoding", "gzip".parse().unwrap());
        assert_eq!(event_of(name, &signed, before), event, "{name}");
        Arc::get_mut(&mut signed.setup).unwrap().signed_body = SignedBody::Decoded;
        assert_eq!(event_of(name, &signed, after), event, "{name}");
    }
}
