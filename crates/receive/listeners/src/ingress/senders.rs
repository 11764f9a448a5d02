//! Applies a source's `allow_from` and `client_certificate`.

use hookgate_ingest::sender::Sender;
use hookgate_ingest::tenants::Source;

use super::Ingress;
use super::early_reject::EarlyReject;
use crate::ConnectionInfo;

impl<B> Ingress<B> {
    pub(super) fn check_sender(
        &self,
        source: &Source,
        connection: &ConnectionInfo,
        sender: Sender,
    ) -> Result<(), EarlyReject> {
        // The pipeline rejects every delivery to an unavailable source.
        let Ok(ready) = &source.state else {
            return Ok(());
        };
        let reject_forbidden = |kind, reason| {
            self.gateway.telemetry.count_rejected(&source.metrics, kind);
            EarlyReject::Forbidden { kind, reason }
        };
        match (&ready.senders.addresses, sender) {
            (Some(allowed), Sender::Known(address)) if !allowed.contains(address) => {
                return Err(reject_forbidden(
                    "address",
                    format!("{address} is not in the source's `allow_from`"),
                ));
            }
            (Some(_), Sender::Behind(_)) => {
                let reason = "the source has `allow_from`, but the forwarding headers name no valid address, or two different ones \
                    (`server.forwarded_header`)";
                return Err(reject_forbidden("address", reason.into()));
            }
            _ => {}
        }
        let Some(rule) = &ready.senders.certificate else {
            return Ok(());
        };
        let Some(chain) = &connection.certificates else {
            connection.close.notify_one();
            return Err(EarlyReject::NotRequested);
        };
        chain
            .verify(rule, self.gateway.clock.wall_ms() / 1000)
            .map_err(|reason| reject_forbidden("client-certificate", reason))
    }
}
