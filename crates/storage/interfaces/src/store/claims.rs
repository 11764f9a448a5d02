//! Operator actions on a claim: inspecting it, and forgetting it so that its event can be sent again.

use data_encoding::BASE64URL_NOPAD;
use hookgate_message::Name;
use serde::{Deserialize, Serialize};

use super::{Claim, ClaimState, ClaimStore, ReopenRequest, StoreError};
use crate::identity::{EventKey, parse_identity};

/// Parses `TENANT/SOURCE/ID`, where the id is a `ce-id` or the id that the provider sent.
pub fn parse_event(text: &str) -> Option<EventKey> {
    let mut parts = text.splitn(3, '/');
    let tenant = parts.next()?;
    let source = parts.next()?;
    let id = parts.next()?;
    let tenant = Name::new(tenant)?;
    // The claims of a shared source are its owner's.
    let (tenant, source) = Name::split_shared(source).or(Some(tenant).zip(Name::new(source)))?;
    Some(EventKey::new(tenant, source, parse_identity(id)?))
}

/// Converts `TENANT/SOURCE/ID` to a claim key. A claim key is returned unchanged. Returns `None` for any other text,
/// which cannot identify a claim.
pub fn parse_claim_key(event: &str) -> Option<String> {
    if is_key(event) {
        return Some(event.to_owned());
    }
    parse_event(event).map(|event| event.claim_key().to_owned())
}

/// Returns whether a text has the form of a claim's key: `TENANT.SOURCE.ID`, or `~` and a digest in base64url.
fn is_key(text: &str) -> bool {
    if let Some(digest) = text.strip_prefix('~') {
        let digest = BASE64URL_NOPAD.decode(digest.as_bytes());
        return digest.is_ok_and(|digest| digest.len() == 32);
    }
    let parts: Vec<_> = text.splitn(3, '.').collect();
    let [tenant, source, id] = parts[..] else {
        return false;
    };
    let is_plain = |id: &str| id.bytes().all(|b| b.is_ascii_graphic() && b != b'~');
    Name::new(tenant).is_some() && Name::new(source).is_some() && !id.is_empty() && is_plain(id)
}

/// The result of a search by a provider's id, as reported to an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimSearchReport {
    /// The `ce-id`s of the events with that id, or `None` if the store cannot be searched.
    pub ids: Option<Vec<String>>,
}

/// The state of an event's claim, as reported to an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimReport {
    /// The claim, or `None` if the store has no record of the event.
    pub claim: Option<Claim>,
    /// True if this request forgot the claim, so that the event's next delivery is sent again.
    pub forgotten: bool,
}

/// Reads a claim, forgetting it first if `should_forget` is true. Only an accepted claim can be forgotten.
pub async fn inspect(
    store: &impl ClaimStore,
    key: &str,
    should_forget: bool,
) -> Result<ClaimReport, StoreError> {
    let stored_claim = store.get_claim(key).await?;
    let claim_to_forget = stored_claim
        .as_ref()
        .filter(|claim| should_forget && claim.state == ClaimState::Accepted);
    let Some(claim_to_forget) = claim_to_forget else {
        return Ok(ClaimReport {
            claim: stored_claim,
            forgotten: false,
        });
    };
    let request = ReopenRequest {
        generation: claim_to_forget.generation,
        queue: None,
    };
    let forgotten = store.forget(key, &request).await?;
    Ok(ClaimReport {
        claim: store.get_claim(key).await?,
        forgotten,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_named_by_its_source_and_id_or_by_its_key() {
        assert_eq!(
            parse_claim_key("acme/gh/a.b").as_deref(),
            Some("acme.gh.a.b")
        );
        assert_eq!(
            parse_claim_key("acme.gh.a.b").as_deref(),
            Some("acme.gh.a.b")
        );
        let key_with_slash = parse_claim_key("acme/gh/a/b");
        assert_eq!(key_with_slash.as_deref(), Some("acme.gh.a/b"));
        let digest = "ab".repeat(32);
        let distinct_claim_key = parse_claim_key(&format!("acme/gh/id~{digest}")).unwrap();
        assert!(
            distinct_claim_key.starts_with('~') && distinct_claim_key.len() == 44,
            "{distinct_claim_key}"
        );
        assert_eq!(
            parse_claim_key(&distinct_claim_key).as_ref(),
            Some(&distinct_claim_key)
        );
        assert_eq!(
            parse_claim_key("acme.gh.a/b").as_deref(),
            Some("acme.gh.a/b")
        );
        let invalid_inputs = [
            "",
            "acme",
            "acme/gh",
            "acme//id",
            "Acme/gh/id",
            "/",
            "acme.gh",
            "acme.gh.",
            ".gh.id",
            "~",
            "~short",
            "acme.gh.id~1",
        ];
        for none in invalid_inputs {
            assert_eq!(parse_claim_key(none), None, "{none}");
        }
    }
}
