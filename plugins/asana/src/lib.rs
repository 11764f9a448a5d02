//! Verifies Asana webhooks. `X-Hook-Signature` is the hexadecimal HMAC-SHA256 of the body, keyed with a secret that
//! Asana generates.
//!
//! Asana sends the secret in the `X-Hook-Secret` header of the first request. The plugin must echo it while the API
//! call that creates the webhook is waiting. The operator can read the secret from that call's response. It is also
//! logged if the option `log_new_secret` is set and the request URL contains the matching proof.
//!
//! Every eight hours Asana sends a delivery without events, which is acknowledged but not queued.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Response, Signature, Verdict,
    delivery, source, time, verification,
};

struct Asana;

hookgate_sdk::provider!(Asana);

impl Provider for Asana {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        if let Some(secret) = delivery::header("x-hook-secret")? {
            tell("X-Hook-Secret", &secret)?;
            return Response::empty(200)
                .with_header("x-hook-secret", &secret)
                .respond();
        }
        verify()?;
        if matches!(Json::Body.value("/events/0"), Ok(None)) {
            return Response::empty(200).respond();
        }
        let occurred_at = Json::Body.only_label("/events", "/created_at");
        Event {
            event_type: event_type(),
            ordering_key: Json::Body.only_label("/events", "/resource/gid"),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let header = delivery::signature_header("x-hook-signature")?;
    Message::new().body().verify_mac(
        MacAlgorithm::HmacSha256,
        "secret",
        [Signature::hex(&header)],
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

/// Returns the event type, such as `task.changed`.
fn event_type() -> Option<String> {
    let resource = Json::Body.only_label("/events", "/resource/resource_type");
    let action = Json::Body.only_label("/events", "/action");
    let (resource, action) = resource.zip(action)?;
    Some([resource, action].join("."))
}
