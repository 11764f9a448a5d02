//! Implements `plugin test --explain`, which searches for the changes that would make a test vector's signature match.
//!
//! The search tries all combinations of key formats, hash functions, signature encodings, message layouts and body
//! transformations. Matches that need the fewest changes are reported first. It is meant for plugin authors, who know
//! the secret. Real deliveries get a cheaper diagnosis.

use std::borrow::Cow;
use std::sync::Arc;

use hookgate_config::secret::SecretValue;
use hookgate_plugin_host::crypto::{self, Key, KeyForm};
use hookgate_plugin_host::mismatch::variants::{BODIES, MacRequest, Variant, pieces};
use hookgate_plugin_host::{SignedSegment, WasmPlugin, without_coding};

use super::{OptionsFile, Vector, any_setup, delivery};
use crate::SECRET_FORMS;

/// Maximum number of explanations to report.
const MAX_EXPLANATIONS: usize = 3;

/// Returns descriptions of the changes that would make the vector's signature match, simplest first. If there are none,
/// returns one sentence that says so.
pub fn explain(plugin: &WasmPlugin, vector: &Vector, presets: &OptionsFile) -> Vec<String> {
    let mut notes = Vec::new();
    let manifest = hookgate_plugin_host::Plugin::manifest(plugin);
    let setup = any_setup(manifest, vector, presets, &mut notes);
    let Ok(setup) = setup else {
        return Vec::new();
    };
    let delivery = Arc::new(delivery(vector));
    let verify_requests = plugin.rehearse(&delivery, &setup);
    let verify_requests = verify_requests
        .map(|(_, verify_requests)| verify_requests)
        .unwrap_or_default();
    let macs: Vec<_> = verify_requests
        .iter()
        .filter_map(MacRequest::from_request)
        .collect();
    if macs.is_empty() {
        return vec![
            "the plugin checked no MAC: it rejected the request earlier, or verifies it in another way".into(),
        ];
    }
    let matches_for = |tried: &MacRequest<'_>| {
        let form = manifest.secret(tried.secret).map(|spec| spec.form);
        let mut messages = tried.shapes();
        messages.extend(tried.urls(&delivery, setup.public_url.as_deref()));
        find_matches(tried, form.unwrap_or_default(), &messages, vector)
    };
    let mut found: Vec<_> = macs.iter().flat_map(matches_for).collect();
    found.sort_by_key(|changes| (changes.len(), changes.join(", ").len()));
    found.dedup();
    if found.is_empty() {
        return vec![
            "no other key form, hash, encoding or body matches: check that the secret is correct and that \
             the body is exact, byte for byte"
                .into(),
        ];
    }
    let reported = found.into_iter().take(MAX_EXPLANATIONS);
    reported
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
    let mut found = Vec::new();
    let signatures = tried.signatures();
    let macs = tried.macs();
    let bodies = bodies(vector);
    let configured = vector.configured().into_iter().flat_map(|it| &it.secrets);
    let secrets = vector.secrets.iter().map(String::as_bytes);
    let secrets = secrets.chain(configured.map(SecretValue::expose));
    for (key_changed, key) in secrets.flat_map(|value| keys(value, form)) {
        for (mac_changed, mac) in &macs {
            for (body_changed, body) in &bodies {
                for (message_changed, message) in messages {
                    let computed = crypto::sign(*mac, &key, &pieces(message, body));
                    let matches = signatures.iter().filter(|(_, bytes)| *bytes == computed);
                    found.extend(matches.map(|(signature_changed, _)| {
                        let all = [
                            &key_changed,
                            mac_changed,
                            signature_changed,
                            message_changed,
                            body_changed,
                        ];
                        all.into_iter().flatten().cloned().collect()
                    }));
                }
            }
        }
    }
    // If the signature matches without any change, the vector was rejected for another reason.
    found.retain(|changes: &Vec<String>| !changes.is_empty());
    found
}

fn keys(value: &[u8], own: KeyForm) -> Vec<Variant<Key>> {
    let variant = |(form, name): (KeyForm, &str)| {
        let key = Key::decode(form, value, true).ok()?;
        let changed = (form != own).then(|| format!("with the key's form \"{name}\""));
        Some((changed, key))
    };
    SECRET_FORMS.into_iter().filter_map(variant).collect()
}

/// Returns the vector's body, followed by the variants that may have been signed instead.
fn bodies(vector: &Vector) -> Vec<Variant<Cow<'_, [u8]>>> {
    let body = &*vector.body;
    let decoded = without_coding(&vector.headers, &vector.body).map(|decoded| {
        let description =
            "with `signed_body = \"decoded\"`: over the body with its Content-Encoding decoded";
        (description, decoded.to_vec())
    });
    let others = BODIES
        .iter()
        .filter_map(|(description, before)| Some((*description, before(body)?)));
    let mut all: Vec<Variant<Cow<'_, [u8]>>> = vec![(None, body.into())];
    for (description, other) in decoded.into_iter().chain(others) {
        if !all.iter().any(|(_, known)| **known == *other) {
            all.push((Some(description.to_owned()), other.into()));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use hookgate_plugin_host::crypto::{Hash, Mac, MessagePart};
    use hookgate_plugin_host::encoding::Encoding;

    use super::*;

    fn tried(form: KeyForm, text: &str, message: &[SignedSegment], vector: &str) -> Vec<String> {
        let vector: Vector = serde_json::from_str(vector).unwrap();
        let own = MacRequest {
            secret: "secret",
            mac: Mac::Hmac(Hash::Sha256),
            message,
            text: text.as_bytes(),
            encoding: Encoding::Hex,
        };
        let mut found = find_matches(&own, form, &own.shapes(), &vector);
        found.sort_by_key(Vec::len);
        found.first().cloned().unwrap_or_default()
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
    fn single_and_multiple_differences_are_reported() {
        let hex = |bytes: &[u8]| String::from_utf8(Encoding::Hex.encode(bytes)).unwrap();
        let vector = r#"{"provider":"p","scheme":"s","expect":"valid","body":"{ \"a\": 1 }\n",
            "secrets":["30313233343536373839616263646566"]}"#;
        let raw = b"30313233343536373839616263646566".as_slice();
        let decoded = b"0123456789abcdef".as_slice();
        let body = "{ \"a\": 1 }\n";
        let alone = [SignedSegment::Body];
        let text = hex(&mac(Hash::Sha256, decoded, body));
        assert_eq!(
            tried(KeyForm::Raw, &text, &alone, vector),
            ["with the key's form \"hex\""]
        );
        let text = hex(&mac(Hash::Sha1, raw, body));
        assert_eq!(tried(KeyForm::Raw, &text, &alone, vector), ["as hmac-sha1"]);
        let signature = mac(Hash::Sha256, raw, "{\"a\":1}");
        let text = format!(
            "sha256={}",
            String::from_utf8(Encoding::Base64.encode(&signature)).unwrap()
        );
        assert_eq!(
            tried(KeyForm::Raw, &text, &alone, vector),
            [
                "with the signature as base64 after \"sha256=\"",
                "with the body's JSON without spaces"
            ]
        );
        let message = [SignedSegment::Bytes(b"17.".to_vec()), SignedSegment::Body];
        let text = hex(&mac(Hash::Sha256, raw, body));
        assert_eq!(
            tried(KeyForm::Raw, &text, &message, vector),
            ["over the body alone"]
        );
        let message = [
            SignedSegment::Bytes(b"v0:1700000000:".to_vec()),
            SignedSegment::Body,
        ];
        let text = hex(&mac(Hash::Sha256, raw, &format!("v0:1700000000000:{body}")));
        assert_eq!(
            tried(KeyForm::Raw, &text, &message, vector),
            ["with the time in milliseconds"]
        );
        let message = [
            SignedSegment::Bytes(b"1700000000123".to_vec()),
            SignedSegment::Body,
        ];
        let text = hex(&mac(Hash::Sha256, raw, &format!("1700000000{body}")));
        assert_eq!(
            tried(KeyForm::Raw, &text, &message, vector),
            ["with the time in seconds"]
        );
        let text = hex(&mac(Hash::Sha256, b"another", body));
        assert!(tried(KeyForm::Raw, &text, &alone, vector).is_empty());
    }
}
