//! Replaces an event's body with the provider's current resource.

use hookgate_body::coding;
use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_policy::breaker::ProbeOrder;
use hookgate_policy::destination::provider_api::ProviderApi;
use hookgate_policy::destination::{Destination, report};
use hookgate_policy::outcome::{Counting, FailedAttempt, FailureCause, ReshapeStep};
use hookgate_template::program::Item;
use http::StatusCode;
use http::header::CONTENT_TYPE;

use super::input::InputCache;
use super::script::Script;

/// A destination's `refetch`.
pub struct Refetch {
    /// The provider's API, with its own rate limit and circuit breaker.
    pub api: Destination<Box<dyn ProviderApi>>,
    /// Renders the resource's path.
    pub path: Script,
    /// The maximum size of a resource in bytes.
    pub max_body: usize,
}

impl Refetch {
    /// Requests the event's resource within the API's limits, and decodes it.
    pub async fn fetch(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
        order: ProbeOrder,
    ) -> Result<Item, FailedAttempt> {
        let path = self.path.text(event, cache).await?;
        let (permit, _slot) = self.api.fetch_turn(order).await;
        let mut fetch_result = self.api.call.fetch(&path, self.max_body).await;
        match &mut fetch_result {
            // The API works. The resource may be too new to be visible, or it may have been deleted.
            Err(FailedAttempt {
                cause: Some(FailureCause::Status(StatusCode::NOT_FOUND)),
                counting,
                ..
            }) => {
                *counting = Counting::Always;
                permit.succeeded();
            }
            Err(FailedAttempt {
                failure: failure @ Failure::Gone(_),
                ..
            }) => {
                *failure = Failure::Permanent(failure.to_string());
                permit.succeeded();
            }
            other => report(permit, other),
        }
        let (head, body) = fetch_result
            .map_err(|failed| failed.in_step(ReshapeStep::Refetch))?
            .into_parts();
        let body = coding::decoded(&head.headers, &body, self.max_body).unwrap_or(Ok(body));
        Ok(Item {
            body: body
                .map_err(|error| self.path.failure(error.to_string().into()))?
                .into(),
            content_type: head
                .headers
                .get(CONTENT_TYPE)
                .and_then(|value| value.to_str().ok())
                .map(Into::into),
            ..Item::default()
        })
    }
}
