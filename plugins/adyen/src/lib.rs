//! Verifies Adyen's standard notifications. Each item's `additionalData.hmacSignature` is the base64 HMAC-SHA256 of
//! eight of its fields, joined with colons.
//!
//! A delivery contains a list of items, and every item must have a valid signature. A single item outside a list is
//! accepted too. Other fields are not signed, so consumers should fetch important data from Adyen. Adyen does not
//! escape the signed fields. To keep the signed content unambiguous, a colon is only allowed in the field that the
//! merchant fills in. The ordering key is the payment. Notifications from Adyen's platforms are signed in a header
//! instead, and use the preset `adyen-platform`.

use hookgate_sdk::{
    Event, Json, JsonValue, MacAlgorithm, Message, Provider, Rejection, Response, Signature,
    Verdict, id, time,
};

struct Adyen;

hookgate_sdk::provider!(Adyen);

/// The only signed field that may contain a colon, because it is free text from the merchant.
const MERCHANTS_OWN: &str = "/merchantReference";

/// The signed fields, in signing order.
const SIGNED: [&str; 8] = [
    "/pspReference",
    "/originalReference",
    "/merchantAccountCode",
    "/merchantReference",
    "/amount/value",
    "/amount/currency",
    "/eventCode",
    "/success",
];

impl Provider for Adyen {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let items = items()?;
        items.iter().try_for_each(verify)?;
        let event = match items.as_slice() {
            [item] => event(item),
            _ => Event {
                id: id_of_each(&items),
                ..Event::default()
            },
        };
        Event {
            // Adyen's older servers require this body. A 2xx status is not enough for them.
            response: Some(Response::text("[accepted]")),
            ..event
        }
        .accept()
    }
}

fn items() -> Result<Vec<Json>, Rejection> {
    let mut items = Vec::new();
    for element in Json::Body.objects("/notificationItems")? {
        match element.value("/NotificationRequestItem") {
            Ok(Some(JsonValue::Raw(item))) => items.push(Json::Text(item)),
            _ => {
                return Err(Rejection::malformed(
                    "notificationItems: an element has no NotificationRequestItem object",
                ));
            }
        }
    }
    if items.is_empty() && Json::Body.text("/pspReference")?.is_some() {
        items.push(Json::Body);
    }
    if items.is_empty() {
        return Err(Rejection::malformed("notificationItems: the list is empty"));
    }
    Ok(items)
}

fn verify(item: &Json) -> Result<(), Rejection> {
    let signature = item
        .text("/additionalData/hmacSignature")?
        .ok_or_else(|| Rejection::missing_signature("a notification item has no hmacSignature"))?;
    let mut signed = Vec::new();
    for (name, field) in SIGNED.into_iter().zip(item.texts(SIGNED)) {
        let field = field?.unwrap_or_default();
        let colon = name != MERCHANTS_OWN && field.contains(':');
        if colon || field.bytes().any(|byte| byte.is_ascii_control()) {
            return Err(Rejection::malformed(
                [name, ": contains a colon or a control character"].concat(),
            ));
        }
        signed.push(field);
    }
    let message = Message::new().literal(signed.join(":"));
    message.verify_mac(
        MacAlgorithm::HmacSha256,
        "secret",
        [Signature::base64(&signature)],
    )?;
    message.content();
    Ok(())
}

fn event(item: &Json) -> Event {
    let occurred_at = item.label("/eventDate");
    Event {
        id: event_id(item),
        event_type: item.label("/eventCode"),
        ordering_key: item
            .label("/originalReference")
            .filter(|text| !text.is_empty())
            .or(item.label("/pspReference")),
        occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
        ..Event::default()
    }
}

/// Combines the fields by which Adyen identifies duplicates with the outcome. The reference is not sufficient, because
/// several events of one payment share it.
fn event_id(item: &Json) -> Option<String> {
    let parts: Option<Vec<_>> = item
        .labels(["/pspReference", "/eventCode", "/success"])
        .into_iter()
        .collect();
    parts.map(|parts| id::joined(&parts))
}

fn id_of_each(items: &[Json]) -> Option<String> {
    let ids: Option<Vec<_>> = items.iter().map(event_id).collect();
    ids.map(|ids| id::listed(&ids))
}
