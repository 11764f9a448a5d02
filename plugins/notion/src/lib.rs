//! Verifies Notion webhooks. `X-Notion-Signature` is `sha256=` followed by the hexadecimal HMAC-SHA256 of the body,
//! keyed with the subscription's verification token.
//!
//! Notion sends the token once, in an unsigned first request. The plugin logs it if the option `log_new_secret` is set
//! and the request URL contains the matching proof. The operator then enters the token in Notion's settings. The
//! ordering key is the page.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Response, Signature, Verdict,
    delivery, source, time, verification,
};

struct Notion;

hookgate_sdk::provider!(Notion);

impl Provider for Notion {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let header = delivery::header("x-notion-signature")?;
        let token = Json::Body.first_label(&["/verification_token"]);
        if let (None, Some(token)) = (&header, token) {
            tell("verification_token", &token)?;
            return Response::empty(200).respond();
        }
        verify(header.as_deref())?;
        let occurred_at = Json::Body.first_label(&["/timestamp"]);
        Event {
            id: Json::Body.id("/id"),
            event_type: Json::Body.label("/type"),
            ordering_key: Json::Body.first_label(&["/entity/id"]),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify(header: Option<&str>) -> Result<(), Rejection> {
    let signature = header.and_then(|header| header.strip_prefix("sha256="));
    Message::new().body().verify_mac(
        MacAlgorithm::HmacSha256,
        "secret",
        signature.map(Signature::hex),
    )
}

/// Minimum length in bytes of the `log_new_secret` proof, which must be unguessable.
const MIN_PROOF: usize = 16;

/// Logs that a handshake offered a secret that the source does not have yet.
///
/// The secret itself is only logged if the request's `proof` parameter matches `log_new_secret`. Otherwise an attacker
/// could submit a secret, wait for the operator to copy it from the log, and then forge deliveries.
fn tell(location: &str, secret: &str) -> Result<(), Rejection> {
    if verification::verify_token("secret", secret.as_bytes()) {
        return Ok(());
    }
    let proof =
        source::option("log_new_secret").filter(|proof| !["", "false"].contains(&proof.as_str()));
    let is_secret = |proof: &String| proof.len() >= MIN_PROOF;
    let line = if proof.as_ref().is_some_and(is_secret) && delivery::query("proof")? == proof {
        ["the new secret of this source is ", secret].concat()
    } else {
        let reason = match &proof {
            Some(proof) if !is_secret(proof) => {
                "which is not logged because anyone could have sent it: set log_new_secret to a random text of 16 \
                 characters or more (true is no longer supported), and give the provider the URL with ?proof= \
                 followed by that text"
            }
            _ => {
                "from an unverified sender; see the option log_new_secret for how to log the next secret"
            }
        };
        [
            location,
            ": received a secret that the source does not have, ",
            reason,
        ]
        .concat()
    };
    source::log(source::Level::Warn, &line);
    Ok(())
}
