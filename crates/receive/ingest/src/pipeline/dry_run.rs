//! Builds the message of a delivery without claiming or queueing its event, for `hookgate routes test`.

use std::sync::Arc;

use hookgate_interfaces::Backend;
use hookgate_message::Message;
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use tokio::time::Instant;

use super::identify::AuthenticatedDelivery;
use super::{Gateway, LARGE_PLUGIN_WAIT};
use crate::tenants::Source;

impl<B: Backend> Gateway<B> {
    /// Authenticates and identifies a delivery at its `received_at`. A handshake is never confirmed. The error explains why
    /// there is no event, and may quote the request.
    pub async fn dry_run(
        &self,
        source: &Arc<Source>,
        delivery: Arc<Delivery>,
    ) -> Result<Message, String> {
        let ready_source = source
            .state
            .as_ref()
            .map_err(|state| state.reason.clone())?;
        let arrived_at = Instant::now();
        let received_at = delivery.received_at;
        let result = self
            .authenticator
            .call_plugin(
                source,
                ready_source,
                &delivery,
                arrived_at + LARGE_PLUGIN_WAIT,
            )
            .await
            .map_err(|_| "its verification timed out".to_owned())?
            .map_err(|fault| format!("the plugin failed: {fault}"))?;
        let event = match result.verdict {
            Verdict::Accept(event) => event,
            Verdict::Respond(_) => return Err("it is a handshake, not an event".into()),
            Verdict::Reject(rejection) => {
                return Err(format!("the plugin rejects it: {}", rejection.reason));
            }
        };
        if event.signed_at.is_some_and(|at| {
            !self
                .authenticator
                .is_signature_age_valid(source, &delivery, at)
        }) {
            return Err("its signature was too old or too new when it arrived".into());
        }
        let authenticated = AuthenticatedDelivery {
            delivery,
            event,
            verified: result.verified,
            arrived: arrived_at,
            resource: Arc::new(()),
            bindings: Some(self.bindings()),
            is_fetched: false,
        };
        let pending_event = self
            .identifier
            .identify(source, ready_source, authenticated)
            .map_err(|_| "it has no event id".to_owned())?;
        if pending_event.is_undecided {
            return Err(super::UNDECIDED.into());
        }
        let grant = pending_event.first_grant("", received_at);
        Ok(pending_event.envelope(&grant, false).message())
    }
}
