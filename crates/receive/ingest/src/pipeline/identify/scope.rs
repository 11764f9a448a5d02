//! Decides which parts of a request, besides its body, tell its event from other events.
//!
//! A unique id that is signed together with the body settles which event a request carries, so whatever anyone could
//! change in a copy does not count. Without a unique id, everything counts that may be the only difference between two
//! events.

use hookgate_plugin_host::delivery::{Delivery, Event, EventPart, Verification};
use hookgate_plugin_host::manifest::{SignedBody, TypeLocation};
use http::HeaderValue;

use crate::tenants::IdentityRules;

/// The parts of one request that count as content.
pub(super) struct ContentScope<'a> {
    pub(super) has_method: bool,
    /// Whether the path and the query count.
    pub(super) has_url: bool,
    /// Whether a compressed body differs from the same body without compression.
    pub(super) has_encoding: bool,
    /// The values that name the event type, unless they count already or a unique id makes them unnecessary.
    pub(super) types: Vec<&'a [u8]>,
}

impl<'a> ContentScope<'a> {
    pub(super) fn of(
        delivery: &'a Delivery,
        event: &'a Event,
        verified: &Verification,
        rules: &IdentityRules,
    ) -> Self {
        let has_unique_id = rules.has_unique_ids && event.id.is_some();
        // If the signature covers only selected fields, those fields are the content.
        let signs_fields = verified.content.is_some();
        let is_signed = has_unique_id
            && (verified.holds_body || signs_fields)
            && (verified.holds_id || !rules.unsigned.contains(&EventPart::Id));
        Self {
            has_method: !is_signed,
            has_url: !signs_fields && (!is_signed || verified.holds_url),
            has_encoding: !is_signed || rules.signed_body == SignedBody::Wire,
            types: if has_unique_id {
                Vec::new()
            } else {
                types(delivery, event, &rules.type_location, signs_fields)
            },
        }
    }
}

fn types<'a>(
    delivery: &'a Delivery,
    event: &'a Event,
    location: &TypeLocation,
    signs_fields: bool,
) -> Vec<&'a [u8]> {
    let event_type = event.event_type.as_deref().map(str::as_bytes);
    let is_header = |text: &&[u8]| delivery.headers.values().any(|it| it.as_bytes() == *text);
    match location {
        TypeLocation::Content => Vec::new(),
        TypeLocation::Headers(names) => {
            let values = names.iter().flat_map(|name| delivery.headers.get_all(name));
            values.map(HeaderValue::as_bytes).collect()
        }
        TypeLocation::Elsewhere => event_type.into_iter().collect(),
        TypeLocation::Unknown => event_type
            .filter(|text| !signs_fields && is_header(text))
            .into_iter()
            .collect(),
    }
}
