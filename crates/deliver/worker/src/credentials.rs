//! Masks the tokens and signatures in parked events that are about to be printed, by the same rule as the history.

use hookgate_mask::{MASK, is_credential_name};
use hookgate_message::{KeptNames, Message, attribute};
use percent_encoding::percent_decode_str;
use serde_json::Value;

/// Masks the query and the headers of a message's request. A message without credentials stays exactly as it is.
pub fn mask_credentials(message: &mut Message) {
    let kept_names = KeptNames::of(message);
    let is_hidden = |name: &str| is_credential_name(name) || kept_names.is_signature(name);
    let mut attributes = message.attributes.iter_mut();
    let Some((_, text)) = attributes.find(|(name, _)| *name == attribute::HOOKGATE) else {
        return;
    };
    let Ok(original) = serde_json::from_str::<Value>(text) else {
        return;
    };
    let mut context = original.clone();
    if let Some(Value::String(query)) = context.get_mut("query") {
        let pairs = query.split('&').map(|pair| match pair.split_once('=') {
            Some((name, _)) if is_hidden(&percent_decode_str(name).decode_utf8_lossy()) => {
                format!("{name}={MASK}")
            }
            _ => pair.to_owned(),
        });
        *query = pairs.collect::<Vec<_>>().join("&");
    }
    if let Some(Value::Array(headers)) = context.get_mut("headers") {
        for header in headers {
            if let Some([Value::String(name), value]) = header.as_array_mut().map(Vec::as_mut_slice)
                && is_hidden(name.as_str())
            {
                *value = MASK.into();
            }
        }
    }
    if context != original {
        *text = context.to_string();
    }
}

#[cfg(test)]
mod tests {
    use hookgate_message::Received;
    use hookgate_policy::testing::sample;

    use super::*;

    #[test]
    fn tokens_and_kept_signatures_are_masked_and_other_values_stay() {
        let request = r#""query":"page=2&t%6Fken=hush","kept":["x-proof"],
            "headers":[["x-shop","north"],["x-proof","hush"]],"generation""#;
        let mut message = sample("a", "e1", 1).with("\"generation\"", request).whole();
        mask_credentials(&mut message);
        let context = Received::read(&message).unwrap().context;
        assert_eq!(context.query.as_deref(), Some("page=2&t%6Fken=***"));
        assert_eq!(context.header("x-shop"), Some("north"));
        assert_eq!(context.header("x-proof"), Some("***"));

        let original = sample("a", "e2", 2).whole();
        let mut masked_message = original.clone();
        mask_credentials(&mut masked_message);
        assert_eq!(masked_message, original);
    }
}
