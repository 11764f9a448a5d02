//! Tests that moving the boundary between signed values cannot forge an event. An attacker who captured a delivery can
//! move bytes from the end of one value to the start of the next, which leaves the concatenation and its signature
//! unchanged. Such a delivery must never be accepted as a different event.
//!
//! The tests do not depend on any signature scheme. They move bytes between the body, the query and each header, across
//! every separator that providers use. The body contains all of those separators, as well as timestamps.

use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{WasmPlugin, sample};
use http::{HeaderName, HeaderValue};

use crate::authentic::{Signed, deliveries_from_vectors, jwt_signed_with_test_key};
use crate::presets::{SHIPPED, delivery, sample_values, setup, shipped_plugin};

/// The separators that providers put between signed values, including none.
const SEPARATORS: [&str; 7] = ["", ".", ":", ";", "|", ",", ";ts:"];

/// The default maximum difference between a signed timestamp and the gateway's clock.
const MAX_AGE_MS: u64 = 300_000;

/// The signing time of all deliveries, in each format that providers use.
const TIMESTAMP_FORMS: [&str; 3] = ["1760000000", "1760000000000", "2025-10-09T08:53:20Z"];

/// A body that contains every separator, with timestamps in every format before and after separators.
const BODY: &str = r#"{"id":"evt_of_the_tests","a":"x.1760000000.y:1760000000:z|1760000000|0","b":"1760000000000","c":".2025-10-09T08:53:20Z.","d":"e;ts:1760000000;f, g"}"#;

/// Returns other ways to split two adjacent values, such that `LEFT SEPARATOR RIGHT` remains the same text.
fn alternative_splits(left: &str, right: &str) -> Vec<(String, String)> {
    let mut splits = Vec::new();
    for separator in SEPARATORS {
        let joined = [left, separator, right].concat();
        let positions = joined.match_indices(separator).map(|(at, _)| at);
        // Without a separator, every position is a candidate. Try those near the original boundary and every 32nd one.
        let should_try = |at: &usize| {
            let distance = at.abs_diff(left.len());
            distance > 0 && (!separator.is_empty() || distance < 4 || at.is_multiple_of(32))
        };
        splits.extend(positions.filter(should_try).map(|at| {
            let right_start = at + separator.len();
            (joined[..at].to_owned(), joined[right_start..].to_owned())
        }));
    }
    splits
}

fn with_header(delivery: &Delivery, name: &HeaderName, value: &str) -> Option<Delivery> {
    let mut delivery = delivery.clone();
    let value = HeaderValue::from_str(value).ok()?;
    delivery.headers.insert(name, value);
    Some(delivery)
}

fn with_body(mut delivery: Delivery, body: &str) -> Delivery {
    delivery.body = body.to_owned().into();
    delivery
}

/// Returns variants of the delivery with bytes moved between the body and a header, for both orders in which the two
/// might be signed.
fn shift_body_and_header(delivery: &Delivery, name: &HeaderName) -> Vec<Delivery> {
    let value = delivery.headers[name].to_str().unwrap();
    let body = std::str::from_utf8(&delivery.body).unwrap();
    let value_first_splits = alternative_splits(value, body).into_iter();
    let body_first_splits = alternative_splits(body, value).into_iter();
    let splits = value_first_splits.chain(body_first_splits.map(|(body, value)| (value, body)));
    splits
        .filter_map(|(value, body)| Some(with_body(with_header(delivery, name, &value)?, &body)))
        .collect()
}

/// Returns variants of the delivery with bytes moved between two headers. In some variants, a timestamp from the body
/// becomes the second header, and everything before that timestamp moves into the first header.
fn shift_between_headers(
    delivery: &Delivery,
    first: &HeaderName,
    second: &HeaderName,
) -> Vec<Delivery> {
    let value = |name: &HeaderName| delivery.headers[name].to_str().unwrap();
    let body = std::str::from_utf8(&delivery.body).unwrap();
    let mut splits: Vec<_> = alternative_splits(value(first), value(second))
        .into_iter()
        .map(|(one, two)| (one, two, body.to_owned()))
        .collect();
    for separator in SEPARATORS {
        let joined = [value(first), separator, value(second), separator, body].concat();
        for time in TIMESTAMP_FORMS {
            let delimited_time = [separator, time, separator].concat();
            splits.extend(
                joined
                    .match_indices(&delimited_time)
                    .map(|(at, delimited_time)| {
                        let remainder = joined[at + delimited_time.len()..].to_owned();
                        (joined[..at].to_owned(), time.to_owned(), remainder)
                    }),
            );
        }
    }
    splits
        .into_iter()
        .filter(|(one, ..)| one != value(first))
        .filter_map(|(one, two, body)| {
            let delivery = with_header(&with_header(delivery, first, &one)?, second, &two)?;
            Some(with_body(delivery, &body))
        })
        .collect()
}

/// Returns variants of the delivery with the start of the body moved to the end of the query, or the reverse.
fn shift_query_and_body(delivery: &Delivery) -> Vec<Delivery> {
    let body = std::str::from_utf8(&delivery.body).unwrap();
    let body_splits = (1..body.len().min(20)).map(|at| body.split_at(at));
    let longer_targets = body_splits.map(|(beginning, rest)| {
        let target = [delivery.target.as_str(), beginning].concat();
        with_body(
            Delivery {
                target,
                ..delivery.clone()
            },
            rest,
        )
    });
    let query = delivery
        .target
        .split_once('?')
        .map_or("", |(_, query)| query);
    let shorter_targets = (1..=query.len()).map(|length| {
        let (target, end) = delivery.target.split_at(delivery.target.len() - length);
        let target = target.to_owned();
        with_body(
            Delivery {
                target,
                ..delivery.clone()
            },
            &[end, body].concat(),
        )
    });
    longer_targets.chain(shorter_targets).collect()
}

/// Returns every variant of a delivery that splits its signed bytes differently.
fn boundary_shifted_variants(signed: &Signed) -> Vec<Delivery> {
    let delivery = &signed.delivery;
    // A header that can be changed without causing a rejection is not covered by the signature.
    let is_signed = |name: &&HeaderName| {
        let verdict = |changed| signed.handle(changed).verdict;
        let changed = with_header(delivery, name, "1").map(verdict);
        changed.is_some_and(|verdict| !matches!(verdict, Verdict::Accept(_)))
    };
    let names: Vec<_> = delivery.headers.keys().filter(is_signed).collect();
    let mut variants = shift_query_and_body(delivery);
    for (index, first) in names.iter().enumerate() {
        variants.extend(shift_body_and_header(delivery, first));
        let other_headers = names.iter().enumerate();
        let other_headers = other_headers.filter(|(other, _)| *other != index);
        variants.extend(
            other_headers.flat_map(|(_, second)| shift_between_headers(delivery, first, second)),
        );
    }
    variants
}

/// Signs a delivery whose body can be split in many ways. Falls back to the provider's sample if that body cannot be
/// signed.
fn sample_with_separators(plugin: &'static WasmPlugin) -> Option<Signed> {
    let setup = setup(plugin);
    let separator_sample = sample::SampleValues {
        path: format!("{}?q=1", sample_values().path),
        body: Some(BODY.into()),
        ..sample_values()
    };
    let request = sample::sign(plugin, &setup, &separator_sample).ok();
    let signed = request.map(|request| Signed {
        plugin,
        setup,
        delivery: delivery(request),
    });
    signed.or_else(|| Signed::sample(plugin))
}

#[test]
fn shifting_the_boundaries_of_signed_fields_creates_no_new_event() {
    let mut checked_count = 0;
    let mut failures = Vec::new();
    let mut vector_deliveries = deliveries_from_vectors();
    for name in SHIPPED.names() {
        let signed =
            sample_with_separators(shipped_plugin(name)).or_else(|| vector_deliveries.remove(name));
        let signed = signed.unwrap_or_else(|| jwt_signed_with_test_key(name));
        let verified_parts = signed.handle(signed.delivery.clone()).verified;
        if !verified_parts.holds_body && verified_parts.content.is_none() {
            continue;
        }
        for other in boundary_shifted_variants(&signed) {
            checked_count += 1;
            let call_result = signed.handle(other.clone());
            let Verdict::Accept(event) = call_result.verdict else {
                continue;
            };
            let is_same = match verified_parts.content {
                Some(_) => call_result.verified.content == verified_parts.content,
                None => other.body == signed.delivery.body,
            };
            let age = event.signed_at.map(|at| at.abs_diff(other.received_at));
            if !is_same && age.is_none_or(|age| age <= MAX_AGE_MS) {
                failures.push(format!("{name}: {other:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(checked_count >= 10_000, "{checked_count}");
}
