//! Withholds the provider's signature from a tenant that receives events from another tenant's shared source. With the
//! signature, the tenant could send the delivery again in the name of another account.
//!
//! Stored events keep the signature for the operator's destinations. It is removed at the start of each attempt at a
//! tenant's destination, and from the input of each script that is not global.

use hookgate_message::Received;
use percent_encoding::percent_decode_str;

/// Returns whether an event has a signature that its tenant must not get.
pub(crate) fn has_owners_signature(event: &Received<'_>) -> bool {
    !event.context.kept.is_empty() && event.source.contains('_')
}

/// Returns the event without the headers and query parameters of that signature, or `None` if it has none.
pub fn without_owners_signature<'a>(event: &'a Received<'_>) -> Option<Box<Received<'a>>> {
    if !has_owners_signature(event) {
        return None;
    }
    let mut context = event.context.clone();
    let kept_names = std::mem::take(&mut context.kept);
    let is_kept = |name: &str| {
        kept_names
            .iter()
            .any(|kept| kept.eq_ignore_ascii_case(name))
    };
    context.headers.retain(|(name, _)| !is_kept(name));
    context.query = context.query.take().and_then(|query| {
        let other_pairs = query.split('&').filter(|pair| {
            let name = pair.split('=').next().unwrap_or_default().replace('+', " ");
            !is_kept(&percent_decode_str(&name).decode_utf8_lossy())
        });
        let query = other_pairs.collect::<Vec<_>>().join("&");
        (!query.is_empty()).then(|| query.into())
    });
    Some(Box::new(Received {
        context,
        body: (*event.body).into(),
        ..*event
    }))
}

#[cfg(test)]
mod tests {
    use hookgate_policy::testing::sample;

    use super::*;

    #[test]
    fn only_the_signature_of_another_tenants_source_is_removed() {
        let request = r#""query":"page=2&m%61c=hush","kept":["x-proof","mac"],
            "headers":[["x-shop","north"],["X-Proof","hush"]],"generation""#;
        let message = sample("a", "e1", 1).with("\"generation\"", request).whole();
        let mut event = Received::read(&message).unwrap();
        assert_eq!(without_owners_signature(&event), None);

        event.source = "platform_orders";
        let visible = without_owners_signature(&event).unwrap();
        assert_eq!(visible.context.query.as_deref(), Some("page=2"));
        assert_eq!(visible.context.headers, [("x-shop".into(), "north".into())]);
        assert!(visible.context.kept.is_empty());
        assert_eq!(visible.body, event.body);
    }
}
