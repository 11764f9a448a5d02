//! Diagnoses a MAC mismatch for the gateway's log by trying common misconfigurations.
//!
//! The search tries the [`variants`](super::variants) and other key formats one at a time, starting with the most
//! likely. It has fuel and time limits, because the sender controls the body and the signatures. The result reveals
//! nothing about a key except its format.

use std::cell::Cell;
use std::time::{Duration, Instant};

use super::variants::{BODY_TRANSFORMS, MacRequest, to_message_parts};
use crate::crypto::{self, Key, KeyForm, Mac};
use crate::delivery::Delivery;
use crate::delivery::url::Url;
use crate::{Explanation, SignedBody, SignedSegment, SourceSetup, VerifyRequest, host};

/// Fuel budget for one diagnosis. Hashing or copying a byte costs one unit.
const FUEL_BUDGET: u64 = 300_000;
/// Time limit for one diagnosis. The sender is waiting, and a CPU without SHA instructions needs 2.6 ms to use all the
/// fuel. Debug builds get more time, because running the plugin again would already exceed the limit.
const TIME_LIMIT: Duration = if cfg!(debug_assertions) {
    Duration::from_secs(1)
} else {
    Duration::from_micros(700)
};
/// Fuel cost of initializing and comparing one MAC.
const FUEL_PER_MAC: usize = 1_500;
/// Maximum size of a body to diagnose, in bytes, both before and after decompression.
const MAX_BODY_BYTES: usize = 64 << 10;

/// Diagnoses a rejected delivery whose plugin call used `fuel`. `dry_run` runs the plugin again and returns the
/// verifications that it requested.
pub(crate) fn explain(
    delivery: &Delivery,
    setup: &SourceSetup,
    fuel: u64,
    dry_run: impl FnOnce() -> Option<Vec<VerifyRequest>>,
) -> Explanation {
    let deadline = Instant::now() + TIME_LIMIT;
    // The dry run computes each MAC twice.
    let remaining_fuel = FUEL_BUDGET.checked_sub(fuel.saturating_mul(2));
    let Some(left) = remaining_fuel.filter(|_| delivery.body.len() <= MAX_BODY_BYTES) else {
        return Explanation::default();
    };
    let decoded = host::decoded(&delivery.headers, &delivery.body, MAX_BODY_BYTES);
    // Limit the decompressed size too, because no fuel is charged for the output of a stream that turns out to be
    // malformed near its end.
    if let Some(Err(host::DecodeError::TooLarge { .. })) = decoded {
        return Explanation::default();
    }
    let verify_requests = dry_run().unwrap_or_default();
    let decompressed_body = decoded.as_ref().and_then(|decoded| decoded.as_deref().ok());
    let (body, other_body) = match (setup.signed_body, decompressed_body) {
        (SignedBody::Decoded, Some(plain)) => {
            let description = "with `signed_body = \"wire\"`: over the bytes as sent";
            (plain, Some((description, &*delivery.body)))
        }
        (_, plain) => {
            let description =
                "with `signed_body = \"decoded\"`: over the body with its Content-Encoding decoded";
            (&*delivery.body, plain.map(|plain| (description, plain)))
        }
    };
    let search = MismatchSearch {
        delivery,
        setup,
        body,
        other_body,
        remaining: Cell::new(left),
        until: deadline,
    };
    let mac_requests = || verify_requests.iter().filter_map(MacRequest::from_request);
    let path = Url::parse(&delivery.target).path;
    Explanation {
        would_match: mac_requests().find_map(|tried| search.find_match(&tried)),
        signs_path: mac_requests().any(|tried| tried.find(path).is_some()),
        encoding: decoded
            .as_ref()
            .and_then(|decoded| Some(decoded.as_ref().err()?.to_string())),
    }
}

/// The search for a change that makes one delivery's signature match.
struct MismatchSearch<'a> {
    delivery: &'a Delivery,
    setup: &'a SourceSetup,
    /// The form of the body that the source is configured to verify.
    body: &'a [u8],
    /// The other form of a compressed body (decompressed if `body` is compressed, and vice versa), with its
    /// description.
    other_body: Option<(&'static str, &'a [u8])>,
    /// The fuel that is left.
    remaining: Cell<u64>,
    until: Instant,
}

impl MismatchSearch<'_> {
    /// Charges fuel for `bytes` bytes. Returns `false` if the fuel or the time has run out.
    fn try_charge(&self, bytes: usize) -> bool {
        let remaining_fuel = self.remaining.get().checked_sub(bytes as u64);
        self.remaining.set(remaining_fuel.unwrap_or(0));
        remaining_fuel.is_some() && Instant::now() < self.until
    }

    /// Returns a description of the change that makes this MAC match, if one is found.
    fn find_match(&self, tried: &MacRequest<'_>) -> Option<String> {
        self.try_charge(FUEL_PER_MAC + 8 * tried.text.len())
            .then_some(())?;
        let keys = self.setup.keys.get(tried.secret)?;
        let macs = tried.mac_variants();
        tried
            .signature_variants()
            .into_iter()
            .find_map(|(read, signature)| {
                let (computed, mac) = macs
                    .iter()
                    .find(|(_, mac)| mac.length() == signature.len())?;
                let matches = |keys: &[Key], message: &[SignedSegment], body: &[u8]| {
                    self.signature_matches(*mac, keys, (message, body), &signature)
                };
                let changes: Vec<_> = computed.iter().cloned().chain(read).collect();
                if changes.is_empty() {
                    self.try_single_changes(tried, keys, matches)
                } else {
                    matches(keys, tried.message, self.body).then(|| changes.join(", "))
                }
            })
    }

    fn signature_matches(
        &self,
        mac: Mac,
        keys: &[Key],
        (message, body): (&[SignedSegment], &[u8]),
        signature: &[u8],
    ) -> bool {
        self.try_charge(keys.len() * (length(message, body) + FUEL_PER_MAC))
            && crypto::verify_mac(mac, keys, &to_message_parts(message, body), signature).is_some()
    }

    /// Tries other URLs, bodies, key formats and message layouts one at a time. Returns a description of the first
    /// change that makes the signature match.
    fn try_single_changes(
        &self,
        tried: &MacRequest<'_>,
        keys: &[Key],
        matches: impl Fn(&[Key], &[SignedSegment], &[u8]) -> bool,
    ) -> Option<String> {
        let message = tried.message;
        let body = self.body;
        let try_message = |(changed, message): (Option<String>, Vec<SignedSegment>)| {
            changed.filter(|_| matches(keys, &message, body))
        };
        let try_body = |(description, other): (&str, &[u8])| {
            (other != body && matches(keys, message, other)).then(|| description.to_owned())
        };
        let by_url = || {
            self.try_charge(length(message, b"")).then_some(())?;
            let urls = tried.url_variants(self.delivery, self.setup.public_url.as_deref());
            urls.into_iter().find_map(try_message)
        };
        let by_key = || {
            let mut forms = keys.iter().flat_map(keys_in_other_forms);
            let (form, _) =
                forms.find(|(_, key)| matches(std::slice::from_ref(key), message, body))?;
            Some(format!("with the key's form \"{form}\""))
        };
        let try_body_transforms = |transforms: &[(&str, super::variants::BodyTransform)]| {
            let transforms = transforms
                .iter()
                .filter(|_| message.contains(&SignedSegment::Body));
            let mut transforms = transforms.take_while(|_| self.try_charge(body.len() / 2));
            transforms.find_map(|(description, before)| try_body((description, &before(body)?)))
        };
        let try_layouts = || {
            self.try_charge(length(message, b"")).then_some(())?;
            tried.layout_variants().into_iter().find_map(try_message)
        };
        let (common, rare) = BODY_TRANSFORMS.split_at(3);
        (self.other_body.and_then(try_body))
            .or_else(by_url)
            .or_else(|| try_body_transforms(common))
            .or_else(by_key)
            .or_else(|| try_body_transforms(rare))
            .or_else(try_layouts)
    }
}

/// Returns the length in bytes of `message` when it contains `body`.
fn length(message: &[SignedSegment], body: &[u8]) -> usize {
    let length = |segment: &SignedSegment| match segment {
        SignedSegment::Bytes(bytes) => bytes.len(),
        SignedSegment::Body => body.len(),
        SignedSegment::Secret => 0,
    };
    message.iter().map(length).sum()
}

/// Returns the keys that the configured secret would produce in other formats, each with the format's name.
fn keys_in_other_forms(key: &Key) -> impl Iterator<Item = (&'static str, Key)> {
    let forms = [
        ("hex", key.decoded_as(KeyForm::Hex)),
        ("base64", key.decoded_as(KeyForm::Base64)),
        ("whsec", key.decoded_as(KeyForm::Whsec)),
        ("nfkd", key.decoded_as(KeyForm::Nfkd)),
        ("raw", key.encoded_as(KeyForm::Hex)),
        ("raw", key.encoded_as(KeyForm::Base64)),
        ("raw", key.encoded_as(KeyForm::Whsec)),
    ];
    forms
        .into_iter()
        .filter_map(|(form, key)| Some((form, key?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crypto::{Hash, MessagePart};
    use crate::encoding::Encoding;

    #[test]
    fn a_signature_over_another_content_coding_is_diagnosed() {
        use std::io::Write as _;
        let text = b"{\"a\":1}";
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text).unwrap();
        let compressed_body = encoder.finish().unwrap();
        let diagnose_with = |signed_body, signed_content: &[u8]| {
            let mut request = delivery(&compressed_body);
            let gzip = http::HeaderValue::from_static("gzip");
            request.headers.insert(http::header::CONTENT_ENCODING, gzip);
            let mut setup = setup(KeyForm::Raw, HEX_SECRET);
            setup.signed_body = signed_body;
            find_match(verify_request(signed_content, HEX_SECRET), &request, &setup)
                .unwrap_or_default()
        };
        assert!(diagnose_with(SignedBody::Wire, text).contains("\"decoded\""));
        assert!(diagnose_with(SignedBody::Decoded, &compressed_body).contains("\"wire\""));
        assert_eq!(diagnose_with(SignedBody::Wire, b"another"), "");
    }

    #[test]
    fn a_secret_that_differs_only_in_unicode_normalization_is_diagnosed() {
        let composed_secret = "s\u{e9}cret of sixteen".as_bytes();
        let decomposed_secret = "se\u{301}cret of sixteen".as_bytes();
        let explanation = find_match(
            verify_request(b"{}", decomposed_secret),
            &delivery(b"{}"),
            &setup(KeyForm::Raw, composed_secret),
        );
        assert_eq!(explanation.as_deref(), Some("with the key's form \"nfkd\""));
    }

    fn find_match(
        request: VerifyRequest,
        delivery: &Delivery,
        setup: &SourceSetup,
    ) -> Option<String> {
        explain(delivery, setup, 0, || Some(vec![request])).would_match
    }

    const HEX_SECRET: &[u8] = b"30313233343536373839616263646566";

    /// Returns a verification request whose signature was computed over the body `signed_content` with the key `key_bytes`.
    fn verify_request(signed_content: &[u8], key_bytes: &[u8]) -> VerifyRequest {
        let hmac = Mac::Hmac(Hash::Sha256);
        let key_bytes = Key::decode(KeyForm::Raw, key_bytes, true).unwrap();
        let message = [
            MessagePart::Bytes(b"1."),
            MessagePart::Bytes(signed_content),
        ];
        VerifyRequest::Mac {
            secret: "secret".into(),
            mac: hmac,
            message: vec![SignedSegment::Bytes(b"1.".to_vec()), SignedSegment::Body],
            text: Encoding::Hex.encode(&crypto::sign(hmac, &key_bytes, &message)),
            encoding: Encoding::Hex,
            fitting: None,
        }
    }

    fn setup(form: KeyForm, secret: &[u8]) -> SourceSetup {
        let mut setup = SourceSetup::default();
        let key = Key::decode(form, secret, true).unwrap();
        setup.keys.add("secret", key);
        setup
    }

    fn delivery(body: &[u8]) -> Delivery {
        Delivery {
            id: uuid::Uuid::nil(),
            received_at: 0,
            method: http::Method::POST,
            target: "/".into(),
            rest: String::new(),
            headers: http::HeaderMap::new(),
            body: body.to_vec().into(),
        }
    }

    /// Returns the diagnosis for a delivery of `body` whose signature was computed over `signed_content` with the key `key_bytes`.
    fn diagnosis(
        form: KeyForm,
        body: &str,
        signed_content: &str,
        key_bytes: &[u8],
    ) -> Option<String> {
        let request = verify_request(signed_content.as_bytes(), key_bytes);
        find_match(
            request,
            &delivery(body.as_bytes()),
            &setup(form, HEX_SECRET),
        )
    }

    #[test]
    fn common_misconfigurations_are_diagnosed() {
        let raw = |body, signed_content| diagnosis(KeyForm::Raw, body, signed_content, HEX_SECRET);
        let body = "{\"a\": 1}";
        for (signed_content, expected) in [
            ("{\"a\": 1}\n", "with a line break after the body"),
            ("{\"a\":1}", "with the body's JSON without spaces"),
        ] {
            assert_eq!(raw(body, signed_content).as_deref(), Some(expected));
        }
        let expected = "without the body's last line break";
        assert_eq!(raw("{}\r\n", "{}").as_deref(), Some(expected));
        let decoded_key = b"0123456789abcdef";
        let expected = "with the key's form \"hex\"";
        assert_eq!(
            diagnosis(KeyForm::Raw, body, body, decoded_key).as_deref(),
            Some(expected)
        );
        let expected = "with the key's form \"raw\"";
        assert_eq!(
            diagnosis(KeyForm::Hex, body, body, HEX_SECRET).as_deref(),
            Some(expected)
        );
        assert_eq!(raw(body, "{\"b\": 1}"), None);
        assert_eq!(diagnosis(KeyForm::Raw, body, body, b"another secret"), None);
    }

    #[test]
    fn the_diagnosis_stops_when_out_of_fuel() {
        let setup = setup(KeyForm::Raw, HEX_SECRET);
        let body = vec![b'x'; 40_000];
        // The empty body is the last body variant to be tried.
        let found =
            |body: &[u8]| find_match(verify_request(b"", HEX_SECRET), &delivery(body), &setup);
        assert_eq!(found(&body[..1000]).as_deref(), Some("with an empty body"));
        assert_eq!(found(&body), None);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "it is time that has to pass")]
    fn the_diagnosis_stops_at_its_deadline() {
        let delivery = delivery(b"{}");
        let setup = setup(KeyForm::Raw, HEX_SECRET);
        assert!(find_match(verify_request(b"{}\n", HEX_SECRET), &delivery, &setup).is_some());
        let slow_rehearsal = || {
            std::thread::sleep(TIME_LIMIT);
            Some(vec![verify_request(b"{}\n", HEX_SECRET)])
        };
        assert_eq!(
            explain(&delivery, &setup, 0, slow_rehearsal).would_match,
            None
        );
    }

    #[test]
    fn an_expensive_delivery_is_not_rerun_for_diagnosis() {
        use std::io::Write as _;
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&vec![b'x'; 2 * MAX_BODY_BYTES]).unwrap();
        let mut gzip_bomb = delivery(&encoder.finish().unwrap());
        let gzip = http::HeaderValue::from_static("gzip");
        gzip_bomb
            .headers
            .insert(http::header::CONTENT_ENCODING, gzip);
        let oversized_delivery = delivery(&vec![b'x'; MAX_BODY_BYTES + 1]);
        for (delivery, fuel) in [
            (delivery(b""), FUEL_BUDGET / 2 + 1),
            (oversized_delivery, 0),
            (gzip_bomb, 0),
        ] {
            let found = explain(&delivery, &SourceSetup::default(), fuel, || {
                panic!("it is run again")
            });
            assert_eq!(found, Explanation::default());
        }
    }
}
