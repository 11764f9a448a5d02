//! What an operator does with a claim: look at it, and let its event be sent once more.

use serde::{Deserialize, Serialize};

use super::{Claim, ClaimState, ClaimStore, ReopenRequest, StoreError};

/// An event's claim as an operator sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimReport {
    /// The claim; `None` where nothing is recorded.
    pub claim: Option<Claim>,
    /// Whether it was forgotten just now: the next delivery of the event is sent once more.
    pub forgotten: bool,
}

/// Looks at a claim, and forgets it first where that is asked for. Only an accepted one can be forgotten.
pub async fn look(
    store: &impl ClaimStore,
    key: &str,
    forgets: bool,
) -> Result<ClaimReport, StoreError> {
    let found = store.look(key).await?;
    let accepted = found
        .as_ref()
        .filter(|claim| forgets && claim.state == ClaimState::Accepted);
    let Some(accepted) = accepted else {
        return Ok(ClaimReport {
            claim: found,
            forgotten: false,
        });
    };
    let asked = ReopenRequest {
        generation: accepted.generation,
        queue: None,
    };
    let forgotten = store.forget(key, &asked).await?;
    Ok(ClaimReport {
        claim: store.look(key).await?,
        forgotten,
    })
}
