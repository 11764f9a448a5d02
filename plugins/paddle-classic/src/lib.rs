//! Verifies Paddle Classic alerts. The form field `p_signature` is the base64 RSA signature (PKCS#1, SHA-1) of all
//! other fields, sorted by name and encoded like PHP's `serialize`.
//!
//! The event id is `alert_id`, which stays the same across retries. The ordering key is the subscription or order.

use hookgate_sdk::{
    Event, Key, Message, Pair, Provider, Rejection, Signature, SignatureScheme, Verdict, delivery,
    time,
};

struct PaddleClassic;

hookgate_sdk::provider!(PaddleClassic);

impl Provider for PaddleClassic {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let mut fields = delivery::sorted_form();
        let signature = delivery::parameter(&fields, "p_signature")?
            .ok_or_else(|| Rejection::missing_signature("p_signature: absent"))?;
        fields.retain(|field| field.name != b"p_signature");
        let message = Message::new().literal(serialized(&fields)?);
        message.verify_signature(
            SignatureScheme::RsaPkcs1Sha1,
            &Key::Named("public_key".into()),
            [Signature::base64(&signature)],
        )?;
        message.content();
        let label = |name| delivery::label(delivery::parameter(&fields, name));
        let occurred_at = label("event_time");
        Event {
            id: delivery::id(delivery::parameter(&fields, "alert_id")),
            event_type: label("alert_name"),
            ordering_key: label("subscription_id").or(label("order_id")),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

/// Encodes sorted fields like PHP's `serialize` of a string map. A repeated name is rejected because it is ambiguous.
fn serialized(fields: &[Pair]) -> Result<Vec<u8>, Rejection> {
    let mut text = ["a:", &fields.len().to_string(), ":{"]
        .concat()
        .into_bytes();
    let mut before: Option<&[u8]> = None;
    for Pair { name, value } in fields {
        if before == Some(name) {
            return Err(Rejection::malformed("the form has a duplicate field"));
        }
        before = Some(name);
        for part in [name, value] {
            text.extend(["s:", &part.len().to_string(), ":\""].concat().bytes());
            text.extend_from_slice(part);
            text.extend_from_slice(b"\";");
        }
    }
    text.push(b'}');
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::{Pair, serialized};

    #[test]
    fn lengths_are_bytes_and_names_unique() {
        let pair = |name: &str, value: &str| Pair {
            name: name.into(),
            value: value.into(),
        };
        let fields = [pair("a", "\u{e9}"), pair("b", "")];
        let text = serialized(&fields).unwrap();
        assert_eq!(
            text,
            "a:2:{s:1:\"a\";s:2:\"\u{e9}\";s:1:\"b\";s:0:\"\";}".as_bytes()
        );
        assert!(serialized(&[pair("a", ""), pair("a", "")]).is_err());
    }
}
