//! Applies the changes that can happen to a delivery in transit to the sample delivery of every provider.

use std::sync::Arc;

use hookgate_plugin_host::delivery::{Delivery, Event, Verdict};
use hookgate_plugin_host::{SignedBody, sample};

use super::gzip;
use crate::authentic::Signed;
use crate::presets::{SHIPPED, delivery, sample_values, shipped_plugin};

/// Returns the sample delivery of every provider that can be signed here, together with its event.
fn samples() -> Vec<(&'static str, Signed, Event)> {
    let all_samples = SHIPPED.names().filter_map(|name| {
        let signed = Signed::sample(shipped_plugin(name))?;
        let event = event_of(name, &signed, signed.delivery.clone());
        Some((name, signed, event))
    });
    let all_samples: Vec<_> = all_samples.collect();
    assert!(all_samples.len() > 200, "{}", all_samples.len());
    all_samples
}

fn event_of(name: &str, signed: &Signed, delivery: Delivery) -> Event {
    match signed.handle(delivery).verdict {
        Verdict::Accept(event) => event,
        other => panic!("{name}: {other:?}"),
    }
}

#[test]
fn no_plugin_applies_a_stricter_timestamp_tolerance_than_its_source() {
    for (name, signed, event) in samples() {
        let at = signed.delivery.received_at;
        // A timestamp parsed in the wrong unit would be far from the sample's signing time.
        assert!(event.signed_at.is_none_or(|signed| signed == at), "{name}");
        for received_at in [at - 300_000, at + 300_000] {
            let shifted_delivery = Delivery {
                received_at,
                ..signed.delivery.clone()
            };
            assert_eq!(
                event_of(name, &signed, shifted_delivery).id,
                event.id,
                "{name}"
            );
        }
    }
}

#[test]
fn a_byte_order_mark_changes_no_providers_event() {
    for (name, signed, event) in samples() {
        if let body @ [b'{' | b'[', ..] = &*signed.delivery.body {
            let mut values = sample_values();
            values.body = Some(["\u{feff}".as_bytes(), body].concat().into());
            let request_with_bom = sample::sign(signed.plugin, &signed.setup, &values);
            let request_with_bom =
                request_with_bom.unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(
                event_of(name, &signed, delivery(request_with_bom)),
                event,
                "{name}"
            );
        }
    }
}

#[test]
fn compression_before_or_after_signing_changes_no_providers_event() {
    for (name, mut signed, event) in samples() {
        let mut draft = sample_values();
        draft.body = Some(gzip(&signed.delivery.body).into());
        draft.headers = vec![("Content-Encoding".into(), "gzip".into())];
        let compressed_first = sample::sign(signed.plugin, &signed.setup, &draft);
        let compressed_first =
            delivery(compressed_first.unwrap_or_else(|error| panic!("{name}: {error}")));
        let mut signed_first = Delivery {
            body: compressed_first.body.clone(),
            ..signed.delivery.clone()
        };
        signed_first
            .headers
            .insert("content-encoding", "gzip".parse().unwrap());
        assert_eq!(event_of(name, &signed, compressed_first), event, "{name}");
        Arc::get_mut(&mut signed.setup).unwrap().signed_body = SignedBody::Decoded;
        assert_eq!(event_of(name, &signed, signed_first), event, "{name}");
    }
}
