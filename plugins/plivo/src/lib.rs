//! Verifies Plivo callbacks. `X-Plivo-Signature-V3` is a list of base64 HMAC-SHA256 values, keyed with the account's
//! auth token. The signed content is the URL without its query, the sorted query, the sorted form parameters and a
//! nonce.
//!
//! V2 signs only the URL without its query and the nonce, so it is valid for any body. It is accepted only if the
//! option `older_signatures` is set and the request has no V3 signature. Neither version signs a timestamp. Callbacks
//! have no event id, only the id and state of the call or message.

use hookgate_sdk::family::options;
use hookgate_sdk::{
    Elements, Event, MacAlgorithm, Message, Pair, Provider, Rejection, Response, Signature,
    Verdict, delivery,
};

struct Plivo;

hookgate_sdk::provider!(Plivo);

impl Provider for Plivo {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let parameters = Parameters::read();
        match delivery::header("x-plivo-signature-v3")? {
            Some(signatures) => verify_v3(&signatures, &parameters)?,
            None if options::flag("older_signatures")? => verify_v2()?,
            None => {
                return Err(Rejection::missing_signature(
                    "X-Plivo-Signature-V3: absent; set older_signatures to accept V2, which does not cover the \
                     body",
                ));
            }
        }
        Event {
            event_type: parameters.first(&["Event", "MessageType", "CallStatus"]),
            ordering_key: parameters.first(&["CallUUID", "MessageUUID"]),
            // Plivo interprets a response body as instructions, so the body must be empty.
            response: Some(Response::empty(200)),
            ..Event::default()
        }
        .accept()
    }
}

/// The query and form parameters, sorted in signing order.
struct Parameters {
    query: Vec<Pair>,
    form: Vec<Pair>,
}

impl Parameters {
    fn read() -> Self {
        Self {
            query: delivery::sorted_query(),
            form: if is_form() {
                delivery::sorted_form()
            } else {
                Vec::new()
            },
        }
    }

    /// Returns the value of the first of `names` that is present in the form or the query.
    fn first(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| {
            let label_in = |pairs: &[Pair]| delivery::label(delivery::parameter(pairs, name));
            label_in(&self.form).or_else(|| label_in(&self.query))
        })
    }
}

fn is_form() -> bool {
    delivery::has_content_type("application/x-www-form-urlencoded")
}

fn verify_v3(signatures: &str, parameters: &Parameters) -> Result<(), Rejection> {
    let nonce = delivery::signature_header("x-plivo-signature-v3-nonce")?;
    // A dot separates the parameters from the nonce. If the nonce could contain one, an attacker could move the end of
    // the last parameter into the nonce.
    if nonce.contains('.') {
        return Err(Rejection::malformed(
            "X-Plivo-Signature-V3-Nonce: contains a dot, which makes the signed content ambiguous",
        ));
    }
    if !is_form() && delivery::body_length() > 0 {
        return Err(Rejection::bad_signature(
            "the body is not a form, so the signature does not cover it",
        ));
    }
    let url = delivery::called_url()?;
    let signed = signed_v3(&url, &parameters.query, &parameters.form);
    verify(
        [signed.as_slice(), b".", nonce.as_bytes()].concat(),
        signatures,
    )?;
    // Identify the event without the nonce, which changes with every retry.
    Message::new().literal(signed).content();
    Ok(())
}

fn signed_v3(url: &str, query: &[Pair], form: &[Pair]) -> Vec<u8> {
    let mut signed = without_query(url).as_bytes().to_vec();
    if !query.is_empty() || !form.is_empty() {
        signed.push(b'?');
    }
    for (index, Pair { name, value }) in query.iter().enumerate() {
        if index > 0 {
            signed.push(b'&');
        }
        signed.extend_from_slice(name);
        signed.push(b'=');
        signed.extend_from_slice(value);
    }
    if !query.is_empty() && !form.is_empty() {
        signed.push(b'.');
    }
    for Pair { name, value } in form {
        signed.extend_from_slice(name);
        signed.extend_from_slice(value);
    }
    signed
}

fn verify_v2() -> Result<(), Rejection> {
    let signature = delivery::signature_header("x-plivo-signature-v2")?;
    let nonce = delivery::signature_header("x-plivo-signature-v2-nonce")?;
    let url = delivery::called_url()?;
    verify(
        [without_query(&url), &nonce].concat().into_bytes(),
        &signature,
    )
}

fn verify(signed: Vec<u8>, signatures: &str) -> Result<(), Rejection> {
    let signatures = Elements::new(signatures, b',')
        .iter()
        .map(Signature::base64);
    Message::new()
        .literal(signed)
        .verify_mac(MacAlgorithm::HmacSha256, "secret", signatures)
}

fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signed(query: &[(&str, &str)], form: &[(&str, &str)]) -> String {
        let pairs = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().map(|(name, value)| Pair {
                name: (*name).into(),
                value: (*value).into(),
            });
            pairs.collect::<Vec<_>>()
        };
        String::from_utf8(signed_v3(
            "https://a.example/b?c",
            &pairs(query),
            &pairs(form),
        ))
        .unwrap()
    }

    #[test]
    fn query_and_form_are_distinguished() {
        assert_eq!(signed(&[], &[]), "https://a.example/b");
        assert_eq!(
            signed(&[("a", "1"), ("b", "")], &[]),
            "https://a.example/b?a=1&b="
        );
        assert_eq!(
            signed(&[], &[("a", "1"), ("b", "2")]),
            "https://a.example/b?a1b2"
        );
        assert_eq!(
            signed(&[("q", "0")], &[("a", "1")]),
            "https://a.example/b?q=0.a1"
        );
    }
}
