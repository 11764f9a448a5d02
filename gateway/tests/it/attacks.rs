//! Tests forgeries by an attacker who knows a provider's signature scheme but not the secret.

use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::delivery::{Delivery, RejectKind, Verdict};
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_plugin_host::{Plugin as _, SourceSetup, WasmPlugin, sample};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use proptest::prelude::*;
use ring::hmac;
use serde_json::{Value, json};

use crate::presets::{SHIPPED, shipped_plugin};

/// The arrival time of all deliveries, in seconds since the Unix epoch.
const NOW: f64 = 1_760_000_000.0;

const SECRET: &[u8] = b"00112233445566778899aabbccddeeff";

fn setup(plugin: &WasmPlugin, signs_challenges: bool) -> Arc<SourceSetup> {
    let manifest = plugin.manifest();
    let mut keys = manifest.keyring();
    let secrets = manifest.secrets.iter();
    for spec in secrets.filter(|spec| spec.kind != SecretKind::PublicKey) {
        keys.add(&spec.name, Key::decode(spec.form, SECRET, false).unwrap());
    }
    let defaults = manifest.options.iter();
    let defaults =
        defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
    Arc::new(SourceSetup {
        keys,
        options: defaults.collect::<BTreeMap<_, _>>(),
        public_url: Some("https://hooks.example/in/acme/s".into()),
        challenge: manifest.challenge.clone().filter(|_| signs_challenges),
        ..SourceSetup::default()
    })
}

fn delivery(
    method: Method,
    target: &str,
    header: Option<(&str, &str)>,
    body: &str,
) -> Arc<Delivery> {
    let mut headers = HeaderMap::new();
    if let Some((name, value)) = header {
        let name: HeaderName = name.parse().unwrap();
        headers.insert(name, HeaderValue::from_str(value).unwrap());
    }
    Arc::new(Delivery {
        id: uuid::Uuid::nil(),
        received_at: 1_760_000_000_000,
        method,
        target: target.to_owned(),
        rest: String::new(),
        headers,
        body: body.to_owned().into(),
    })
}

/// Makes the gateway sign a challenge that the attacker chose, then sends the challenge as an event with that
/// signature. Returns both verdicts.
fn forge_via_challenge(
    plugin: &WasmPlugin,
    signs_challenges: bool,
    token: &str,
) -> (Verdict, Verdict) {
    let setup = setup(plugin, true);
    let challenge = delivery(
        Method::GET,
        &format!("/in/acme/s?crc_token={token}"),
        None,
        "",
    );
    let verdict = plugin.handle(&challenge, &setup).unwrap().verdict;
    let Verdict::Respond(response) = &verdict else {
        return (verdict.clone(), verdict);
    };
    let response_json: Value = serde_json::from_slice(&response.body).unwrap();
    let signature = response_json["response_token"].as_str().unwrap();
    let header = Some(("x-twitter-webhooks-signature", signature));
    let forged_delivery = delivery(Method::POST, "/in/acme/s", header, token);
    let setup = self::setup(plugin, signs_challenges);
    (
        verdict,
        plugin.handle(&forged_delivery, &setup).unwrap().verdict,
    )
}

#[test]
fn a_signed_challenge_is_not_accepted_as_an_event() {
    let plugin = shipped_plugin("x-twitter");
    let (longest, characters) = {
        let challenge = plugin.manifest().challenge.as_ref().unwrap();
        (challenge.length.1, challenge.characters.clone())
    };
    assert!(characters.contains("A-Z"), "{characters}");
    for length in [longest, longest.div_ceil(2)] {
        let token = "Ab1".repeat(length)[..length].to_owned();
        let (verdict, forged) = forge_via_challenge(plugin, true, &token);
        assert!(
            matches!(verdict, Verdict::Respond(_)),
            "the provider gets its answer: {verdict:?}"
        );
        assert!(matches!(forged, Verdict::Reject(_)), "{forged:?}");
        // A source that never signs challenges accepts the same signature, so the rejection above is due to the
        // challenge rule.
        let (_, good) = forge_via_challenge(plugin, false, &token);
        assert!(matches!(good, Verdict::Accept(_)), "{good:?}");
    }
    // The gateway never signs a value that could also be an event body.
    for token in ["%7B%22id%22%3A1%7D", &"a".repeat(longest + 1), "a.b"] {
        let (verdict, _) = forge_via_challenge(plugin, true, token);
        assert!(
            matches!(verdict, Verdict::Reject(_)),
            "{token}: {verdict:?}"
        );
    }
}

/// Builds the provider's handshake request with `text` as the challenge.
fn challenge(name: &str, text: &str) -> Arc<Delivery> {
    let encoded: String = text.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let get_request = |parameter| {
        delivery(
            Method::GET,
            &format!("/in/acme/s?{parameter}={encoded}"),
            None,
            "",
        )
    };
    let post = |body: Value| delivery(Method::POST, "/in/acme/s", None, &body.to_string());
    match name {
        "braintree" => get_request("bt_challenge"),
        "linkedin" => get_request("challengeCode"),
        "smartcar" => post(json!({"eventType": "VERIFY", "data": {"challenge": text}})),
        "x-twitter" => get_request("crc_token"),
        "zoom" => {
            post(json!({"event": "endpoint.url_validation", "payload": {"plainToken": text}}))
        }
        other => panic!("{other} signs challenges too: add how it sends them"),
    }
}

fn is_malformed(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Reject(refused) if refused.kind == RejectKind::Malformed)
}

/// Generates a JWT claim value that is either `right` or something else.
fn claim_value_strategy(right: &'static str) -> impl Strategy<Value = Value> {
    prop_oneof![
        4 => Just(json!(right)),
        1 => Just(Value::Null),
        1 => Just(json!({right: right})),
        1 => Just(json!([])),
        1 => any::<f64>().prop_map(|number| json!(number)),
        1 => "[ -~]{0,9}".prop_map(|text| json!(text)),
    ]
}

proptest! {
    #[test]
    fn a_challenge_is_signed_only_if_it_has_the_providers_length_and_alphabet(
        text in prop_oneof!["[0-9a-f-]{1,40}", "[A-Za-z0-9+/=_-]{0,300}", "\\PC{0,3000}", "[\0-~]{0,40}"],
    ) {
        let signing = SHIPPED.names().map(|name| (name, shipped_plugin(name).manifest()));
        let signing = signing.filter(|(_, manifest)| manifest.signs_challenges);
        for (name, manifest) in signing {
            let mut setup = Arc::into_inner(setup(shipped_plugin(name), true)).unwrap();
            setup.options.entry("public_key".into()).or_insert("pk".into());
            let handled = shipped_plugin(name).handle(&challenge(name, &text), &Arc::new(setup));
            let verdict = handled.unwrap().verdict;
            let expected = match manifest.challenge.as_ref().unwrap().matches(text.as_bytes()) {
                true => matches!(verdict, Verdict::Respond(_)),
                // A request with an empty challenge is treated as an unsigned delivery, not as a handshake.
                false if text.is_empty() => matches!(verdict, Verdict::Reject(_)),
                false => is_malformed(&verdict),
            };
            prop_assert!(expected, "{name}: {text:?}: {verdict:?}");
        }
    }

    #[test]
    fn a_jwt_is_accepted_only_with_every_claim_that_the_source_requires(
        claims in prop::collection::btree_map(
            prop::sample::select(vec!["iss", "aud", "sub", "exp", "jti"]),
            claim_value_strategy("a"),
            0..6,
        ),
    ) {
        let plugin = shipped_plugin("jwt");
        let mut setup = Arc::into_inner(setup(plugin, false)).unwrap();
        let options = [("algorithms", "HS256"), ("issuer", "a"), ("audience", "a"), ("claims", "/sub=a"), ("id", "claim:/jti")];
        setup.options.extend(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let parts = [json!({"alg": "HS256"}), json!(claims)];
        let signed = parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), signed.as_bytes());
        let token = format!("{signed}.{}", BASE64URL_NOPAD.encode(signature.as_ref()));
        let delivery = delivery(Method::POST, "/in/acme/s", Some(("authorization", &token)), "{}");
        let verdict = plugin.handle(&delivery, &Arc::new(setup)).unwrap().verdict;
        let is = |name: &str| claims.get(name) == Some(&json!("a"));
        // An `exp` claim that is not a number counts as expired.
        let ends = claims.get("exp").is_some_and(|end| !end.is_null() && end.as_f64().is_none_or(|end| end < NOW));
        let counts = is("iss") && is("aud") && is("sub") && !ends;
        prop_assert_eq!(matches!(verdict, Verdict::Accept(_)), counts, "{:?}: {:?}", claims, verdict);
    }
}

/// Adyen joins the signed fields with colons and does not escape them. If a control character could take the place of a
/// colon, a reader might split the fields differently than the signer did.
#[test]
fn a_control_character_in_a_signed_field_is_rejected_whoever_signed_it() {
    let plugin = shipped_plugin("adyen");
    let fields = [
        "pspReference",
        "originalReference",
        "merchantAccountCode",
        "merchantReference",
        "eventCode",
        "success",
    ];
    for field in fields {
        for character in (0..=0x1f).chain([0x7f]).map(char::from).chain(['x']) {
            let mut item: BTreeMap<_, _> = fields.map(|name| (name, "a".to_owned())).into();
            item.insert(field, format!("a{character}b"));
            let item_field = |name: &str| item[name].clone();
            let signed = [
                item_field(fields[0]),
                item_field(fields[1]),
                item_field(fields[2]),
                item_field(fields[3]),
                "1".into(),
                "EUR".into(),
                item_field(fields[4]),
                item_field(fields[5]),
            ];
            let key = HEXLOWER.decode(SECRET).unwrap();
            let signature = hmac::sign(
                &hmac::Key::new(hmac::HMAC_SHA256, &key),
                signed.join(":").as_bytes(),
            );
            let mut item = json!(item);
            item["amount"] = json!({"value": 1, "currency": "EUR"});
            item["additionalData"] = json!({"hmacSignature": BASE64.encode(signature.as_ref())});
            let delivery = delivery(Method::POST, "/in/acme/s", None, &item.to_string());
            let verdict = plugin
                .handle(&delivery, &setup(plugin, false))
                .unwrap()
                .verdict;
            let expected = if character == 'x' {
                matches!(verdict, Verdict::Accept(_))
            } else {
                is_malformed(&verdict)
            };
            assert!(expected, "{field} {character:?}: {verdict:?}");
        }
    }
}

#[test]
fn the_sender_does_not_print_a_token_in_a_url() {
    let plugin = shipped_plugin("mailchimp");
    let sample_values = sample::SampleValues {
        path: "/in/acme/s".into(),
        id: "e".into(),
        now_ms: 1_760_000_000_000,
        headers: Vec::new(),
        body: None,
    };
    let request = sample::sign(plugin, &setup(plugin, false), &sample_values).unwrap();
    let secret = std::str::from_utf8(SECRET).unwrap();
    assert!(request.target.contains(secret), "{}", request.target);
    let displayed_request = format!("{} {:?}", request.shown_target(), request.tokens);
    assert!(
        !displayed_request.contains(secret) && displayed_request.starts_with("/in/acme/s "),
        "{displayed_request}"
    );
}
