//! Identifies the console's visitors. These operations have no route, so a session never works in place of a token.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode};

use super::guard::authenticate;
use super::permits::PermitPurpose;
use super::state::ApiState;
use crate::access::Actor;
use crate::keys::TokenDigest;
use crate::operations::Control;
use crate::operations::sessions::{Session, Ticket, TicketKind};
use crate::problem::{ApiResult, ProblemDetails};

/// Starts, verifies and ends sessions. An error with the status 401 means that the visitor must sign in again.
pub struct SignIn<'a>(pub(super) &'a Arc<ApiState>);

fn message_purpose(actor: &Actor) -> String {
    let Actor {
        id, name, tenant, ..
    } = actor;
    format!(
        "message/{id}/{}/{name}",
        tenant.as_deref().unwrap_or_default()
    )
}

impl SignIn<'_> {
    /// Runs an operation on a ticket, unless the ticket is known to have ended.
    async fn with_ticket<T: Send + 'static>(
        &self,
        kind: TicketKind,
        ticket: Ticket,
        operation: impl FnOnce(&Control, Ticket) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let id = ticket.id.clone();
        if self.0.throttles.has_ticket_ended(&id) {
            return Err(kind.rejection());
        }
        let tenant = ticket.tenant.clone();
        let lookup = move |control: &Control| operation(control, ticket);
        let result = self
            .0
            .look_up(tenant.as_deref(), PermitPurpose::TicketLookup, lookup)
            .await;
        if result
            .as_ref()
            .is_err_and(|error| error.status() == StatusCode::UNAUTHORIZED)
        {
            self.0.throttles.record_ticket_end(id);
        }
        result
    }

    /// Starts a session with a token.
    pub async fn with_token(&self, token: &str, peer: IpAddr) -> Result<Session, ProblemDetails> {
        let actor = authenticate(self.0, token, peer).await?;
        let token = TokenDigest::new(token.as_bytes());
        self.0.throttles.admit_sign_in(token)?;
        Ok(self
            .0
            .run(move |control| control.start_session(actor, token))
            .await?)
    }

    /// Starts a session with the code of a link to the portal of `tenant`.
    pub async fn with_link(&self, tenant: &str, code: &str) -> Result<Session, ProblemDetails> {
        let link = self.0.control.read_ticket(TicketKind::Link, code)?;
        // The visitor has agreed to open the portal that the URL names.
        if link.tenant.as_deref() != Some(tenant) {
            return Err(TicketKind::Link.rejection().into());
        }
        Ok(self
            .with_ticket(TicketKind::Link, link, Control::redeem_link)
            .await?)
    }

    /// Returns the actor of a session.
    pub async fn session_actor(&self, session: &str) -> Result<Actor, ProblemDetails> {
        let kind = TicketKind::Session;
        let ticket = self.0.control.read_ticket(kind, session)?;
        Ok(self
            .with_ticket(kind, ticket, move |control, ticket| {
                control.ticket_actor(kind, &ticket)
            })
            .await?)
    }

    /// Returns the user that a trusted single sign-on proxy has named, if the request has come from one.
    pub fn proxy_actor(
        &self,
        headers: &HeaderMap,
        peer: IpAddr,
    ) -> Result<Option<Actor>, ProblemDetails> {
        match &self.0.control.host.settings().single_sign_on {
            Some(settings) => Ok(settings.actor(headers, peer)?),
            None => Ok(None),
        }
    }

    /// Encrypts a message that a visitor's browser carries to the next page.
    pub fn seal(&self, actor: &Actor, text: &str) -> Option<String> {
        let keys = &self.0.control.host.settings().keys;
        keys.encrypt_text(&message_purpose(actor), text).ok()
    }

    /// Reverses [`Self::seal`], for the same visitor.
    pub fn unseal(&self, actor: &Actor, sealed: &str) -> Option<String> {
        let keys = &self.0.control.host.settings().keys;
        keys.decrypt_text(&message_purpose(actor), sealed)
    }

    /// Ends a session at all gateways. One that has already ended is no error.
    pub async fn end(&self, session: &str) -> Result<(), ProblemDetails> {
        let Ok(ticket) = self.0.control.read_ticket(TicketKind::Session, session) else {
            return Ok(());
        };
        let id = ticket.id.clone();
        let end_result = self.with_ticket(TicketKind::Session, ticket, |control, ticket| {
            control.end_session(&ticket)
        });
        match end_result.await {
            Err(error) if error.status() != StatusCode::UNAUTHORIZED => Err(error.into()),
            _ => {
                self.0.throttles.record_ticket_end(id);
                Ok(())
            }
        }
    }
}
