//! Verifies TrueLayer webhooks. `Tl-Signature` is a detached JSON Web Signature (ES512) over the method, the path, the
//! headers that the signature lists, and the body.
//!
//! TrueLayer uses one key for all customers, any customer can register any URL, and events do not identify the
//! customer. A token in the query therefore proves that an event is meant for this source. The key set always comes
//! from the source's configuration, and the signature's `jku` is ignored.

use hookgate_sdk::family::{customer, options};
use hookgate_sdk::verification::{self, JwsKey};
use hookgate_sdk::{
    Event, Json, JwksKey, Key, Message, Provider, Rejection, Verdict, delivery, encode, time,
};

const HEADER: &str = "tl-signature";
const TIME: &str = "x-tl-webhook-timestamp";
/// Maximum number of headers that a signature may list.
const MOST: usize = 32;

struct TrueLayer;

hookgate_sdk::provider!(TrueLayer);

impl Provider for TrueLayer {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        customer::check_url_token()?;
        let signature = delivery::signature_header(HEADER)?;
        let (headers, signed_at) = signed_headers(&signature)?;
        verify(&signature, &headers)?;

        let [kind, older_kind, payment, payout, mandate] = Json::Body.texts([
            "/type",
            "/event_type",
            "/payment_id",
            "/payout_id",
            "/mandate_id",
        ]);
        Event {
            id: Json::Body.id("/event_id"),
            event_type: [kind, older_kind].into_iter().find_map(delivery::label),
            ordering_key: [payment, payout, mandate]
                .into_iter()
                .find_map(delivery::label),
            signed_at,
            ..Event::default()
        }
        .accept()
    }
}

/// Returns the candidates for the signed path. The provider's libraries accept the path with or without a trailing
/// slash, and do not specify whether the query is included.
fn paths() -> Vec<String> {
    let target = delivery::external_url().map_or_else(delivery::target, |url| {
        let rest = url.split_once("://").unwrap_or_default().1;
        rest.trim_start_matches(|c| !matches!(c, '/' | '?')).into()
    });
    let path = target.split('?').next().unwrap_or_default();
    let path = path.trim_end_matches('/');
    let mut all = vec![path.into(), [path, "/"].concat()];
    all.extend(target.contains('?').then_some(target));
    all
}

/// Returns the signed header lines, with names spelled as the signature lists them, and the timestamp if it is signed.
fn signed_headers(signature: &str) -> Result<(String, Option<u64>), Rejection> {
    let head = signature.split('.').next().unwrap_or_default();
    let head = encode::from_base64(head.as_bytes()).and_then(|bytes| String::from_utf8(bytes).ok());
    let [version, names] =
        Json::Text(head.unwrap_or_default()).labels(["/tl_version", "/tl_headers"]);
    if version.as_deref() != Some("2") {
        return Err(Rejection::missing_signature(
            [HEADER, ": no signature of version 2"].concat(),
        ));
    }
    let names = names.unwrap_or_default();
    if names.split(',').nth(MOST).is_some() {
        return Err(Rejection::malformed(
            [HEADER, ": lists more than 32 headers"].concat(),
        ));
    }
    let (mut lines, mut signed_at) = (String::new(), None);
    for name in names.split(',').filter(|name| !name.is_empty()) {
        let value = delivery::signature_header(name)?;
        if name.eq_ignore_ascii_case(TIME) {
            signed_at = time::from_rfc3339(&value);
        }
        lines.extend([name, ": ", &value, "\n"]);
    }
    Ok((lines, signed_at))
}

fn verify(signature: &str, headers: &str) -> Result<(), Rejection> {
    let key = JwsKey::Known(match options::text("jwks") {
        Some(url) => Key::Jwks(JwksKey {
            url,
            id: String::new(),
        }),
        None => Key::Named("public_key".into()),
    });
    let (algorithms, method) = (["ES512".to_owned()], delivery::method());
    let is_valid = paths().iter().any(|path| {
        let head = [&method, " ", path, "\n", headers].concat();
        let message = Message::new().literal(head).body();
        verification::verify_jws(
            &algorithms,
            &key,
            signature.as_bytes(),
            Some(message.segments()),
        )
        .is_some()
    });
    is_valid
        .then_some(())
        .ok_or_else(|| Rejection::bad_signature("no signature matches"))
}
