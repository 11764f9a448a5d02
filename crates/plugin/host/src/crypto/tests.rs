use data_encoding::{BASE64, BASE64_NOPAD, HEXLOWER};
use proptest::prelude::*;
use serde::Deserialize;

use super::mac::compute_mac;
use super::*;

fn key(value: &str) -> Key {
    Key::decode(KeyForm::Raw, value.as_bytes(), true).unwrap()
}

fn sign(key: &Key, message: &[u8]) -> Vec<u8> {
    compute_mac(Mac::Hmac(Hash::Sha256), key, &[MessagePart::Bytes(message)])
}

#[test]
fn keys_are_rejected_with_a_reason_that_never_shows_them() {
    let rejection = |form, value: &str| {
        let error = Key::decode(form, value.as_bytes(), false).unwrap_err();
        let text = error.to_string();
        assert!(value.trim().is_empty() || !text.contains(value), "{text}");
        error
    };
    assert_eq!(rejection(KeyForm::Raw, ""), KeyError::Empty);
    assert_eq!(rejection(KeyForm::Raw, " \n"), KeyError::Blank);
    assert_eq!(
        rejection(KeyForm::Raw, "${STRIPE_WEBHOOK_SECRET}"),
        KeyError::Unexpanded
    );
    assert_eq!(
        rejection(KeyForm::Raw, "{{ .Values.secret_of_stripe }}"),
        KeyError::Unexpanded
    );
    assert_eq!(
        rejection(KeyForm::Raw, "fifteen bytes.."),
        KeyError::TooShort { length: 15 }
    );
    assert_eq!(
        rejection(KeyForm::Hex, "0g".repeat(16).as_str()),
        KeyError::NotHex
    );
    assert_eq!(
        rejection(KeyForm::Hex, "0".repeat(33).as_str()),
        KeyError::NotHex
    );
    assert_eq!(
        rejection(KeyForm::Base64, "not base64 at all!!!"),
        KeyError::NotBase64
    );
    assert_eq!(rejection(KeyForm::Whsec, "whsec_"), KeyError::Empty);
    assert_eq!(
        rejection(KeyForm::Sha256, "short"),
        KeyError::TooShort { length: 5 }
    );
}

#[test]
fn key_forms_decode_to_the_same_bytes() {
    let raw_key = "0123456789abcdef";
    let message = b"message";
    for (form, value) in [
        (KeyForm::Raw, raw_key.to_owned()),
        (
            KeyForm::Hex,
            data_encoding::HEXUPPER.encode(raw_key.as_bytes()),
        ),
        (KeyForm::Base64, BASE64.encode(raw_key.as_bytes())),
        (
            KeyForm::Whsec,
            format!("whsec_{}", BASE64_NOPAD.encode(raw_key.as_bytes())),
        ),
    ] {
        let decoded_key = Key::decode(form, value.as_bytes(), false).unwrap();
        assert_eq!(
            sign(&decoded_key, message),
            sign(&key(raw_key), message),
            "{form:?}"
        );
    }
}

#[test]
fn debug_output_withholds_the_key() {
    let mut ring = Keyring::default();
    ring.add("secret", key("correct horse battery"));
    assert!(!format!("{ring:?}").contains("horse"));
}

#[test]
fn hmac_of_rfc_4231_case_2_verifies() {
    let signature = HEXLOWER
        .decode(b"5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        .unwrap();
    let keys = [key("Jefe")];
    let message = [
        MessagePart::Bytes(b"what do ya want "),
        MessagePart::Bytes(b"for nothing?"),
    ];
    assert_eq!(
        verify_mac(Mac::Hmac(Hash::Sha256), &keys, &message, &signature),
        Some(0)
    );
    assert_eq!(
        verify_mac(Mac::Hmac(Hash::Sha256), &keys, &message, &signature[..31]),
        None
    );
    assert_eq!(
        verify_mac(Mac::Hmac(Hash::Sha256), &keys, &message, b""),
        None
    );
}

#[test]
fn plain_digests_hash_the_secret_at_its_position_in_the_message() {
    let message = [MessagePart::Bytes(b"body"), MessagePart::ThisKey];
    let signature = Hash::Sha1.digest_bytes(b"bodysecond");
    let keys = [key("first"), key("second")];
    assert_eq!(
        verify_mac(Mac::Plain(Hash::Sha1), &keys, &message, &signature),
        Some(1)
    );
}

#[test]
fn a_token_matches_only_if_all_of_its_bytes_are_equal() {
    let keys = [key("token-one"), key("token-two")];
    assert_eq!(verify_token(&keys, b"token-two"), Some(1));
    assert_eq!(verify_token(&keys, b"token-tw"), None);
    assert_eq!(verify_token(&keys, b""), None);
}

proptest! {
    #[test]
    fn any_active_key_verifies_and_no_other(
        secrets in prop::collection::hash_set("[a-z]{16,20}", 2..6),
        chosen in any::<prop::sample::Index>(),
        body in prop::collection::vec(any::<u8>(), 0..200),
        split in any::<prop::sample::Index>(),
    ) {
        let mut keys: Vec<_> = secrets.iter().map(|secret| key(secret)).collect();
        let key_index = chosen.index(keys.len());
        let signature = sign(&keys[key_index], &body);
        let (head, tail) = body.split_at(split.index(body.len() + 1));
        let message = [MessagePart::Bytes(head), MessagePart::Bytes(tail)];
        let mac = Mac::Hmac(Hash::Sha256);
        prop_assert_eq!(verify_mac(mac, &keys, &message, &signature), Some(key_index));
        prop_assert_eq!(verify_mac(mac, &keys, &[MessagePart::Bytes(&body)], &signature), Some(key_index));
        keys.remove(key_index);
        prop_assert_eq!(verify_mac(mac, &keys, &message, &signature), None);
    }
}

/// A valid signature, and where it was published.
#[derive(Deserialize)]
struct Published {
    scheme: String,
    source: String,
    key: String,
    message: String,
    signature: String,
}

fn published_vectors() -> Vec<Published> {
    serde_json::from_str(include_str!("signatures.json")).unwrap()
}

fn bytes(text: &str) -> Vec<u8> {
    BASE64.decode(text.as_bytes()).unwrap()
}

fn scheme(name: &str) -> Scheme {
    match name {
        "ed25519" => Scheme::Ed25519,
        "ecdsa-p256-sha256-der" => Scheme::EcdsaP256Sha256Der,
        "ecdsa-p256-sha256-fixed" => Scheme::EcdsaP256Sha256Fixed,
        "rsa-pkcs1-sha1" => Scheme::RsaPkcs1Sha1,
        "rsa-pkcs1-sha256" => Scheme::RsaPkcs1Sha256,
        "rsa-pkcs1-sha512" => Scheme::RsaPkcs1Sha512,
        "rsa-pss-sha256" => Scheme::RsaPssSha256,
        other => panic!("{other}"),
    }
}

fn decode_public_key(value: &str) -> Result<PublicKey, KeyError> {
    PublicKey::decode(KeyForm::Base64, value.as_bytes(), None)
}

#[test]
fn published_signatures_verify_unless_a_bit_is_flipped() {
    let vectors = published_vectors();
    // Put an unrelated key before the matching key.
    let other_key = "1SiA4o9hyqTCpIqC5V9HUakiiaeACeqfZTInDBbOir4=";
    for case in &vectors {
        let keys = [
            decode_public_key(other_key).unwrap(),
            decode_public_key(&case.key).unwrap(),
        ];
        let scheme = scheme(&case.scheme);
        let source = &case.source;
        let mut message = bytes(&case.message);
        let mut signature = bytes(&case.signature);
        let matching_key =
            |message: &[u8], signature: &[u8]| verify_signature(scheme, &keys, message, signature);
        assert_eq!(matching_key(&message, &signature), Some(1), "{source}");
        message.push(0);
        assert_eq!(matching_key(&message, &signature), None, "{source}");
        message.pop();
        *signature.last_mut().unwrap() ^= 1;
        assert_eq!(matching_key(&message, &signature), None, "{source}");
        signature.pop();
        assert_eq!(matching_key(&message, &signature), None, "{source}");
        assert_eq!(matching_key(&message, b""), None, "{source}");
    }
    assert!(vectors.len() >= 12);
}

#[test]
fn a_signature_never_matches_under_another_scheme() {
    let vectors = published_vectors();
    for case in &vectors {
        let keys = [decode_public_key(&case.key).unwrap()];
        let message = bytes(&case.message);
        let signature = bytes(&case.signature);
        for other in vectors.iter().filter(|other| other.scheme != case.scheme) {
            let index = verify_signature(scheme(&other.scheme), &keys, &message, &signature);
            assert_eq!(index, None, "{} as {}", case.scheme, other.scheme);
        }
    }
}

#[test]
fn a_public_key_is_rejected_with_a_reason_that_never_shows_it() {
    let rejection = |form, value: &str, wanted| {
        let error = PublicKey::decode(form, value.as_bytes(), wanted).unwrap_err();
        assert!(!error.to_string().contains(value), "{error}");
        error
    };
    let length_error = |length| KeyError::Public(PublicKeyError::NoKey { length });
    let unsafe_key = |algorithm| KeyError::Public(PublicKeyError::Unsafe { algorithm });
    let ed25519 = PublicAlgorithm::Ed25519;
    let p256 = PublicAlgorithm::EcdsaP256;
    let zero_bytes_hex = |bytes: usize| "00".repeat(bytes);
    assert_eq!(
        rejection(KeyForm::Hex, &zero_bytes_hex(31), None),
        length_error(31)
    );
    assert_eq!(
        rejection(KeyForm::Hex, &zero_bytes_hex(64), None),
        length_error(64)
    );
    assert_eq!(
        rejection(KeyForm::Hex, &zero_bytes_hex(32), None),
        unsafe_key(ed25519)
    );
    let uncompressed_point = format!("04{}", "11".repeat(64));
    assert_eq!(
        rejection(KeyForm::Hex, &uncompressed_point, None),
        unsafe_key(p256)
    );
    let compressed_point = format!("02{}", "11".repeat(32));
    assert_eq!(
        rejection(KeyForm::Hex, &compressed_point, None),
        length_error(33)
    );
    assert_eq!(
        rejection(KeyForm::Whpk, "whsk_not a public key", None),
        KeyError::NotBase64
    );
    assert_eq!(
        rejection(KeyForm::Base64, RSA_1024_KEY, None),
        KeyError::Public(PublicKeyError::RsaSize { bits: 1024 })
    );
    let actual_algorithm = PublicAlgorithm::Rsa;
    let wanted_algorithm = ed25519;
    let vectors = published_vectors();
    let rsa = vectors.iter().find(|case| case.scheme.starts_with("rsa"));
    assert_eq!(
        rejection(KeyForm::Base64, &rsa.unwrap().key, Some(wanted_algorithm)),
        KeyError::Public(PublicKeyError::Algorithm {
            found: actual_algorithm,
            wanted: wanted_algorithm
        })
    );
}

/// A 1024-bit RSA key that was generated for this test.
const RSA_1024_KEY: &str = "MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDOUr4jm7R669OnY8FaytkZg0iwk9h297UI1AHfVlHNIhkg/7aO2BzZVpXm0GLzkEwDrhbEOmW/k4InsBLR6nnKMwszWcnz7//OrX5vzN8W5sXKWyDpKsxKky/bH6NFubwVAAKMQV/8nJlwDoAFL6RUcmau02v1j1XY3PI+1db0qwIDAQAB";

#[test]
fn small_order_points_are_rejected_in_every_encoding() {
    // The y coordinates of the points of order 1, 2, 4 and 8. Also the non-canonical encodings of 0 and 1, with the
    // field prime added.
    let small_order_points = [
        format!("00{}00", "00".repeat(30)),
        format!("01{}00", "00".repeat(30)),
        format!("ec{}7f", "ff".repeat(30)),
        format!("ed{}7f", "ff".repeat(30)),
        format!("ee{}7f", "ff".repeat(30)),
        "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05".into(),
        "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a".into(),
    ];
    for y in small_order_points {
        let sign_of_x = u8::from_str_radix(&y[62..], 16).unwrap() | 0x80;
        let negated_point = format!("{}{sign_of_x:02x}", &y[..62]);
        for key in [y, negated_point] {
            let error = PublicKey::decode(KeyForm::Hex, key.as_bytes(), None).unwrap_err();
            let algorithm = PublicAlgorithm::Ed25519;
            assert_eq!(
                error,
                KeyError::Public(PublicKeyError::Unsafe { algorithm }),
                "{key}"
            );
        }
    }
}

#[test]
fn malformed_der_is_rejected() {
    for case in published_vectors()
        .iter()
        .filter(|case| bytes(&case.key).len() > 65)
    {
        let full_key = bytes(&case.key);
        let decode = |bytes: &[u8]| decode_public_key(&BASE64.encode(bytes));
        assert!(decode(&full_key).is_ok());
        for end in 0..full_key.len() {
            // A truncated key of 32 bytes has the length of a raw Ed25519 key, so it may be valid.
            if end != 32 {
                assert!(
                    decode(&full_key[..end]).is_err(),
                    "{} cut at {end}",
                    case.source
                );
            }
        }
        assert!(decode(&[&full_key[..], b"\0"].concat()).is_err());
    }
}

#[test]
fn public_keys_and_secrets_are_not_interchangeable() {
    let mut keys = Keyring::default();
    keys.add("secret", key("a secret of 20 bytes"));
    let public_key_base64 = "1SiA4o9hyqTCpIqC5V9HUakiiaeACeqfZTInDBbOir4=";
    keys.add_public("key", decode_public_key(public_key_base64).unwrap());
    assert!(keys.get("key").is_none());
    assert!(keys.public_keys("secret").is_none());
    assert!(keys.get("secret").is_some() && keys.public_keys("key").is_some());
}
