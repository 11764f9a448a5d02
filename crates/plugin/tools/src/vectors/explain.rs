//! Implements `plugin test --explain`, which searches for the changes that would make a test vector's signature match.
//!
//! The search tries all combinations of key formats, hash functions, signature encodings, message layouts and body
//! transformations. Matches that need the fewest changes are reported first. It is meant for plugin authors, who know
//! the secret. Real deliveries get a cheaper diagnosis.

use std::borrow::Cow;
use std::sync::Arc;

use hookgate_config::secret::SecretValue;
use hookgate_plugin_host::crypto::{self, Key, KeyForm};
use hookgate_plugin_host::mismatch::variants::{
    BODY_TRANSFORMS, MacRequest, Variant, to_message_parts,
};
use hookgate_plugin_host::{SignedSegment, WasmPlugin, decompress_body};

use super::{OptionsFile, Vector, delivery, setup_for_vector};
use crate::SECRET_FORMS;

/// Maximum number of explanations to report.
const MAX_EXPLANATIONS: usize = 3;

/// Returns descriptions of the changes that would make the vector's signature match, simplest first. If there are none,
/// returns one sentence that says so.
pub fn explain(plugin: &WasmPlugin, vector: &Vector, presets: &OptionsFile) -> Vec<String> {
    let mut notes = Vec::new();
    let manifest = hookgate_plugin_host::Plugin::manifest(plugin);
    let setup = setup_for_vector(manifest, vector, presets, &mut notes);
    let Ok(setup) = setup else {
        return Vec::new();
    };
    let delivery = Arc::new(delivery(vector));
    let verify_requests = plugin.dry_run(&delivery, &setup);
    let verify_requests = verify_requests
        .map(|(_, verify_requests)| verify_requests)
        .unwrap_or_default();
    let mac_requests: Vec<_> = verify_requests
        .iter()
        .filter_map(MacRequest::from_request)
        .collect();
    if mac_requests.is_empty() {
        return vec![
            "the plugin checked no MAC: it rejected the request earlier, or verifies it in another way".into(),
        ];
    }
    let matches_for = |tried: &MacRequest<'_>| {
        let form = manifest.secret(tried.secret).map(|spec| spec.form);
        let mut messages = tried.layout_variants();
        messages.extend(tried.url_variants(&delivery, setup.public_url.as_deref()));
        find_matches(tried, form.unwrap_or_default(), &messages, vector)
    };
    let mut explanations: Vec<_> = mac_requests.iter().flat_map(matches_for).collect();
    explanations.sort_by_key(|changes| (changes.len(), changes.join(", ").len()));
    explanations.dedup();
    if explanations.is_empty() {
        return vec![
            "no other key form, hash, encoding or body matches: check that the secret is correct and that \
             the body is exact, byte for byte"
                .into(),
        ];
    }
    let reported_explanations = explanations.into_iter().take(MAX_EXPLANATIONS);
    reported_explanations
        .map(|changes| format!("the signature would match {}", changes.join(", ")))
        .collect()
}

/// Returns every combination of changes that makes the signature match.
fn find_matches(
    tried: &MacRequest<'_>,
    form: KeyForm,
    messages: &[Variant<Vec<SignedSegment>>],
    vector: &Vector,
) -> Vec<Vec<String>> {
    let mut explanations = Vec::new();
    let signatures = tried.signature_variants();
    let macs = tried.mac_variants();
    let bodies = body_variants(vector);
    let configured_secrets = vector
        .configured_source()
        .into_iter()
        .flat_map(|it| &it.secrets);
    let secrets = vector.secrets.iter().map(String::as_bytes);
    let secrets = secrets.chain(configured_secrets.map(SecretValue::expose));
    for (key_changed, key) in secrets.flat_map(|value| key_variants(value, form)) {
        for (mac_changed, mac) in &macs {
            for (body_changed, body) in &bodies {
                for (message_changed, message) in messages {
                    let computed_mac = crypto::sign(*mac, &key, &to_message_parts(message, body));
                    let matching_signatures = signatures
                        .iter()
                        .filter(|(_, bytes)| *bytes == computed_mac);
                    explanations.extend(matching_signatures.map(|(signature_changed, _)| {
                        let differences = [
                            &key_changed,
                            mac_changed,
                            signature_changed,
                            message_changed,
                            body_changed,
                        ];
                        differences.into_iter().flatten().cloned().collect()
                    }));
                }
            }
        }
    }
    // If the signature matches without any change, the vector was rejected for another reason.
    explanations.retain(|changes: &Vec<String>| !changes.is_empty());
    explanations
}

fn key_variants(value: &[u8], own: KeyForm) -> Vec<Variant<Key>> {
    let to_variant = |(form, name): (KeyForm, &str)| {
        let key = Key::decode(form, value, true).ok()?;
        let change_description = (form != own).then(|| format!("with the key's form \"{name}\""));
        Some((change_description, key))
    };
    SECRET_FORMS.into_iter().filter_map(to_variant).collect()
}

/// Returns the vector's body, followed by the variants that may have been signed instead.
fn body_variants(vector: &Vector) -> Vec<Variant<Cow<'_, [u8]>>> {
    let body = &*vector.body;
    let decoded = decompress_body(&vector.headers, &vector.body).map(|decoded| {
        let description =
            "with `signed_body = \"decoded\"`: over the body with its Content-Encoding decoded";
        (description, decoded.to_vec())
    });
    let body_variants = BODY_TRANSFORMS
        .iter()
        .filter_map(|(description, before)| Some((*description, before(body)?)));
    let mut variants: Vec<Variant<Cow<'_, [u8]>>> = vec![(None, body.into())];
    for (description, other) in decoded.into_iter().chain(body_variants) {
        if !variants.iter().any(|(_, known)| **known == *other) {
            variants.push((Some(description.to_owned()), other.into()));
        }
    }
    variants
}

#[cfg(test)]
mod tests {
    use hookgate_plugin_host::crypto::{Hash, Mac, MessagePart};
    use hookgate_plugin_host::encoding::Encoding;

    use super::*;

    fn explanations_for(
        form: KeyForm,
        text: &str,
        message: &[SignedSegment],
        vector: &str,
    ) -> Vec<String> {
        let vector: Vector = serde_json::from_str(vector).unwrap();
        let mac_request = MacRequest {
            secret: "secret",
            mac: Mac::Hmac(Hash::Sha256),
            message,
            text: text.as_bytes(),
            encoding: Encoding::Hex,
        };
        let mut explanations =
            find_matches(&mac_request, form, &mac_request.layout_variants(), &vector);
        explanations.sort_by_key(Vec::len);
        explanations.first().cloned().unwrap_or_default()
    }

    fn mac(hash: Hash, key: &[u8], message: &str) -> Vec<u8> {
        let key = Key::decode(KeyForm::Raw, key, true).unwrap();
        crypto::sign(
            Mac::Hmac(hash),
            &key,
            &[MessagePart::Bytes(message.as_bytes())],
        )
    }

    #[test]
    fn a_signature_mismatch_is_explained_by_one_or_several_differences() {
        let hex = |bytes: &[u8]| String::from_utf8(Encoding::Hex.encode(bytes)).unwrap();
        let vector_json = r#"{"provider":"p","scheme":"s","expect":"valid","body":"{ \"a\": 1 }\n",
            "secrets":["30313233343536373839616263646566"]}"#;
        let raw_key = b"30313233343536373839616263646566".as_slice();
        let decoded_key = b"0123456789abcdef".as_slice();
        let body = "{ \"a\": 1 }\n";
        let body_only = [SignedSegment::Body];
        let text = hex(&mac(Hash::Sha256, decoded_key, body));
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &body_only, vector_json),
            ["with the key's form \"hex\""]
        );
        let text = hex(&mac(Hash::Sha1, raw_key, body));
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &body_only, vector_json),
            ["as hmac-sha1"]
        );
        let signature = mac(Hash::Sha256, raw_key, "{\"a\":1}");
        let text = format!(
            "sha256={}",
            String::from_utf8(Encoding::Base64.encode(&signature)).unwrap()
        );
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &body_only, vector_json),
            [
                "with the signature as base64 after \"sha256=\"",
                "with the body's JSON without spaces"
            ]
        );
        let message = [SignedSegment::Bytes(b"17.".to_vec()), SignedSegment::Body];
        let text = hex(&mac(Hash::Sha256, raw_key, body));
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &message, vector_json),
            ["over the body alone"]
        );
        let message = [
            SignedSegment::Bytes(b"v0:1700000000:".to_vec()),
            SignedSegment::Body,
        ];
        let text = hex(&mac(
            Hash::Sha256,
            raw_key,
            &format!("v0:1700000000000:{body}"),
        ));
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &message, vector_json),
            ["with the time in milliseconds"]
        );
        let message = [
            SignedSegment::Bytes(b"1700000000123".to_vec()),
            SignedSegment::Body,
        ];
        let text = hex(&mac(Hash::Sha256, raw_key, &format!("1700000000{body}")));
        assert_eq!(
            explanations_for(KeyForm::Raw, &text, &message, vector_json),
            ["with the time in seconds"]
        );
        let text = hex(&mac(Hash::Sha256, b"another", body));
        assert!(explanations_for(KeyForm::Raw, &text, &body_only, vector_json).is_empty());
    }
}
