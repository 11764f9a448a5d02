//! Operator actions on a claim: inspecting it, and forgetting it so that its event can be sent again.

use serde::{Deserialize, Serialize};

use super::{Claim, ClaimState, ClaimStore, ReopenRequest, StoreError};
use crate::delivery::identity::identity_of;
use crate::delivery::{EventKey, Name};

/// Parses `TENANT/SOURCE/ID`, where the id is a `ce-id` or the id that the provider sent.
pub fn parse_event(text: &str) -> Option<EventKey> {
    let mut parts = text.splitn(3, '/');
    let tenant = parts.next()?;
    let source = parts.next()?;
    let id = parts.next()?;
    Some(EventKey::new(
        Name::new(tenant)?,
        Name::new(source)?,
        identity_of(id)?,
    ))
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

/// Reads a claim, forgetting it first if `forgets` is true. Only an accepted claim can be forgotten.
pub async fn inspect(
    store: &impl ClaimStore,
    key: &str,
    forgets: bool,
) -> Result<ClaimReport, StoreError> {
    let found = store.get_claim(key).await?;
    let accepted = found
        .as_ref()
        .filter(|claim| forgets && claim.state == ClaimState::Accepted);
    let Some(accepted) = accepted else {
        return Ok(ClaimReport {
            claim: found,
            forgotten: false,
        });
    };
    let request = ReopenRequest {
        generation: accepted.generation,
        queue: None,
    };
    let forgotten = store.forget(key, &request).await?;
    Ok(ClaimReport {
        claim: store.get_claim(key).await?,
        forgotten,
    })
}
