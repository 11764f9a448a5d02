//! Verifies GitLab webhooks, by either the secret token in `X-Gitlab-Token` or a Standard Webhooks signature if the
//! hook has a signing token.
//!
//! Configure the secret for the method that the hook uses. The plain token does not protect the body, so the manifest
//! makes the signature mandatory in a source that has a signing token.
//!
//! The event id is the signed `webhook-id` for signed deliveries, regardless of other headers, and `Idempotency-Key`
//! for other deliveries. `X-Gitlab-Event-UUID` is not used, because an event shares it with all events that it
//! triggers. The ordering key is the project.

use hookgate_sdk::{
    Elements, Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict,
    delivery, id, source, time, verification,
};

struct GitLab;

hookgate_sdk::provider!(GitLab);

impl Provider for GitLab {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let (id, signed_at) = verify()?;
        Event {
            id,
            event_type: delivery::header_label("x-gitlab-event"),
            ordering_key: Json::Body.first_label(&["/project/id", "/project_id", "/group_id"]),
            signed_at,
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature or the token. Returns the event id and, for a signed delivery, the signing time in
/// milliseconds since 1970.
fn verify() -> Result<(Option<String>, Option<u64>), Rejection> {
    let rejection = match Signed::read()? {
        Some(signed) => match signed.verify() {
            Ok(signed_at) => return Ok((Some(signed.id), Some(signed_at))),
            Err(rejection) => rejection,
        },
        None => Rejection::missing_signature(
            "the request has neither a valid X-Gitlab-Token nor a webhook-signature",
        ),
    };
    let token = delivery::header("x-gitlab-token")?.filter(|_| counts_plain_token());
    let Some(token) = token else {
        return Err(rejection);
    };
    verification::check_token("secret", "X-Gitlab-Token", Some(&token))?;
    let id = delivery::header_label("idempotency-key");
    Ok((id.or_else(|| delivery::header_label("webhook-id")), None))
}

fn counts_plain_token() -> bool {
    source::option("plain_token").as_deref() != Some("false")
}

/// The values of the Standard Webhooks headers.
struct Signed {
    id: String,
    timestamp: String,
    signatures: String,
}

impl Signed {
    fn read() -> Result<Option<Self>, Rejection> {
        let Some(signatures) = delivery::header("webhook-signature")? else {
            return Ok(None);
        };
        Ok(Some(Self {
            id: delivery::signature_header("webhook-id")?,
            timestamp: delivery::signature_header("webhook-timestamp")?,
            signatures,
        }))
    }

    /// Verifies a signature and returns when it was made, in milliseconds since 1970.
    fn verify(&self) -> Result<u64, Rejection> {
        if id::holds_time(&self.id) {
            return Err(Rejection::malformed(
                "webhook-id: contains a dot followed by a timestamp, which makes the signed content ambiguous",
            ));
        }
        let signed_at = time::from_seconds(&self.timestamp)
            .ok_or_else(|| Rejection::malformed("webhook-timestamp: not a number of seconds"))?;
        let signatures = Elements::new(&self.signatures, b' ').with_prefix("v1,");
        Message::new()
            .literal([self.id.as_str(), ".", &self.timestamp, "."].concat())
            .body()
            .verify_mac(
                MacAlgorithm::HmacSha256,
                "signing_token",
                signatures.map(Signature::base64),
            )?;
        Ok(signed_at)
    }
}
