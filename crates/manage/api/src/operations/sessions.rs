//! Creates, verifies and ends the console's sessions and the portal's links.
//!
//! A browser holds an encrypted [`Ticket`], so a forged one is rejected without asking the store. A ticket is valid while the
//! store has its id, and while the token from which it was derived is valid.
//!
//! Like `api.admin_token` itself, its sessions work while the store is unreachable, when an operator needs the console most.

use axum::http::StatusCode;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::Call;
use super::tokens::check_name;
use crate::access::{Actor, Role};
use crate::error::Result;
use crate::keys::{TokenDigest, random_hex};
use crate::model::to_json;
use crate::problem::{ApiError, ApiResult};
use crate::store::audit::AuditRecord;
use crate::store::sessions::SessionRow;
use crate::time;

/// The lifetime of a session that was started with a token, in milliseconds.
const TOKEN_SESSION_MS: u64 = 12 * 60 * 60 * 1000;

/// The maximum lifetime of a link, and of its session.
const MAX_LIFETIME_DAYS: u64 = 1;

/// A ticket of one kind cannot be decrypted as the other.
#[derive(Clone, Copy)]
pub(crate) enum TicketKind {
    Session,
    Link,
}

impl TicketKind {
    fn encryption_purpose(self) -> &'static str {
        match self {
            Self::Session => "//session",
            Self::Link => "//portal-link",
        }
    }

    pub fn rejection(self) -> ApiError {
        let message = match self {
            Self::Session => "the session has ended",
            Self::Link => {
                "this link has been used, has expired or is incomplete\nhint: open the portal again from the site that sent you here"
            }
        };
        ApiError::new(StatusCode::UNAUTHORIZED, message)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub id: String,
    token: TokenDigest,
    expires_at: u64,
    /// The only tenant that the ticket gives access to.
    pub tenant: Option<String>,
    /// For the portal: the user's name, and the lifetime of the session in milliseconds.
    portal: Option<(String, u64)>,
}

/// A new session of the console.
pub struct Session {
    /// The secret that identifies the session. It is safe in a cookie.
    pub value: String,
    /// The number of seconds after which the session ends.
    pub seconds: u64,
}

/// The settings of a link to the portal.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PortalLinkSettings {
    /// The person who will open the link, for the audit log. At most 100 characters.
    user: Option<String>,
    /// The time within which the link must be opened. Default `5m`, at most `24h`.
    expires_in: Option<String>,
    /// How long the session lasts from then on. Default `1h`, at most `24h`.
    session_duration: Option<String>,
}

/// A link that opens the portal once.
#[derive(Serialize, ToSchema)]
pub(crate) struct PortalLink {
    /// The link, which is a secret. A dry run has none.
    url: Option<String>,
    expires_at: Timestamp,
}

fn parse_duration_field(field: &str, text: Option<&str>, default: &str) -> ApiResult<u64> {
    match time::time_after_duration(0, text.unwrap_or(default), MAX_LIFETIME_DAYS) {
        Ok(Timestamp(..1000)) => Err(ApiError::invalid(field, "the value must be at least 1s")),
        Ok(Timestamp(millis)) => Ok(millis),
        Err(message) => Err(ApiError::invalid(field, message)),
    }
}

impl Control {
    /// Decrypts a ticket that has not expired. It does not ask the store, and so does not block.
    pub fn read_ticket(&self, kind: TicketKind, text: &str) -> ApiResult<Ticket> {
        let plaintext = self
            .host
            .settings()
            .keys
            .decrypt_text(kind.encryption_purpose(), text);
        plaintext
            .and_then(|plain| serde_json::from_str::<Ticket>(&plain).ok())
            .filter(|ticket| self.clock.wall_ms() < ticket.expires_at)
            .ok_or_else(|| kind.rejection())
    }

    /// Returns whether the store has a ticket. If the store has failed, it assumes so only for a session of `api.admin_token`.
    fn counts_as_stored(&self, ticket: &Ticket, is_stored: Result<bool>) -> ApiResult<bool> {
        match is_stored {
            Err(_) if ticket.portal.is_none() && self.configured_actor(ticket.token).is_some() => {
                Ok(true)
            }
            result => Ok(result?),
        }
    }

    /// Stores a ticket in place of the link `replaces`, and returns its encrypted form.
    fn issue_ticket(
        &self,
        kind: TicketKind,
        ticket: &Ticket,
        replaces: Option<&str>,
        audit: Option<&AuditRecord>,
    ) -> ApiResult<String> {
        let text = self
            .host
            .settings()
            .keys
            .encrypt_text(kind.encryption_purpose(), &to_json(ticket).to_string())?;
        let row = SessionRow {
            id: &ticket.id,
            tenant: ticket.tenant.as_deref().unwrap_or_default(),
            expires_at: ticket.expires_at,
        };
        let is_stored =
            self.with_store(|store| store.add_session(&row, replaces, audit, self.clock.wall_ms()));
        self.counts_as_stored(ticket, is_stored)?
            .then_some(text)
            .ok_or_else(|| TicketKind::Link.rejection())
    }

    /// Returns the actor of a valid ticket.
    pub fn ticket_actor(&self, kind: TicketKind, ticket: &Ticket) -> ApiResult<Actor> {
        if let Some(tenant) = &ticket.tenant
            && self.host.settings().file_tenants.contains_key(tenant)
        {
            self.ensure_file_tenants_recorded()?;
        }
        if !self.counts_as_stored(
            ticket,
            self.with_store(|store| store.has_session(&ticket.id)),
        )? {
            return Err(kind.rejection());
        }
        let issuer = self
            .configured_actor(ticket.token)
            .map_or_else(|| self.authenticate(ticket.token), Ok);
        let issuer = issuer.map_err(|error| match error.status() {
            StatusCode::UNAUTHORIZED => kind.rejection(),
            _ => error,
        })?;
        let Some((name, _)) = &ticket.portal else {
            return Ok(issuer);
        };
        self.check_enabled(ticket.tenant.as_deref().unwrap_or_default())?;
        Ok(Actor {
            id: issuer.id,
            name: name.clone(),
            role: Role::Tenant,
            tenant: ticket.tenant.clone(),
        })
    }

    fn check_enabled(&self, tenant: &str) -> ApiResult<()> {
        if self.get_tenant(tenant)?.value.state.is_enabled() {
            Ok(())
        } else {
            Err(ApiError::forbidden(
                "",
                "the tenant is disabled or no longer exists",
            ))
        }
    }

    /// Starts a session with the permissions of a token that has been authenticated as `actor`.
    pub fn start_session(&self, actor: Actor, token: TokenDigest) -> ApiResult<Session> {
        let ticket = Ticket {
            id: random_hex::<16>()?,
            token,
            expires_at: self.clock.wall_ms() + TOKEN_SESSION_MS,
            tenant: actor.tenant,
            portal: None,
        };
        Ok(Session {
            value: self.issue_ticket(TicketKind::Session, &ticket, None, None)?,
            seconds: TOKEN_SESSION_MS / 1000,
        })
    }

    /// Exchanges a link for a session. Only one of several concurrent calls succeeds.
    pub fn redeem_link(&self, link: Ticket) -> ApiResult<Session> {
        self.ticket_actor(TicketKind::Link, &link)?;
        let lifetime = link.portal.as_ref().map_or(0, |(_, lifetime)| *lifetime);
        let ticket = Ticket {
            id: random_hex::<16>()?,
            expires_at: self.clock.wall_ms() + lifetime,
            ..link
        };
        Ok(Session {
            value: self.issue_ticket(TicketKind::Session, &ticket, Some(&link.id), None)?,
            seconds: lifetime / 1000,
        })
    }

    pub fn end_session(&self, ticket: &Ticket) -> ApiResult<()> {
        // Repeating the request must not take the store's write lock again.
        if self.with_store(|store| store.has_session(&ticket.id))? {
            self.with_store(|store| store.remove_session(&ticket.id))?;
        }
        Ok(())
    }

    /// Returns the token with which the links of a visitor of the console end. A user of single sign-on has no token, and
    /// gets `api.admin_token`.
    pub fn link_issuer(&self, visitor: &Actor) -> ApiResult<TokenDigest> {
        // Otherwise a session of the portal could renew itself.
        if visitor.role != Role::Admin {
            return Err(ApiError::forbidden(
                "",
                "only an admin may create a link in the console",
            ));
        }
        let token = match visitor.id.as_str() {
            "configuration" | "sso" => self.host.settings().admin_token,
            id => self.with_store(|store| store.token_digest(id))?,
        };
        token.ok_or_else(|| {
            ApiError::forbidden("", "a link belongs to a token, and this session has none\nhint: sign in with an admin token")
        })
    }

    /// Creates a link that is valid as long as the caller's `token` is.
    pub fn create_portal_link(
        &self,
        call: &Call,
        token: TokenDigest,
        tenant: &str,
        settings: &PortalLinkSettings,
    ) -> ApiResult<PortalLink> {
        self.ensure_file_tenants_recorded()?;
        self.check_enabled(tenant)?;
        let name = match &settings.user {
            Some(user) => check_name("user", user).map(|()| format!("{user} (portal)"))?,
            None => "Portal".into(),
        };
        let lifetime = parse_duration_field(
            "session_duration",
            settings.session_duration.as_deref(),
            "1h",
        )?;
        let object = format!("tenants/{tenant}/portal-links");
        let audit = AuditRecord {
            detail: settings
                .user
                .iter()
                .map(|user| format!("for the user \"{user}\""))
                .collect(),
            ..self.audit(&call.actor, "create", Some(tenant), object)
        };
        let ticket = Ticket {
            id: random_hex::<16>()?,
            token,
            expires_at: audit.at.0
                + parse_duration_field("expires_in", settings.expires_in.as_deref(), "5m")?,
            tenant: Some(tenant.to_owned()),
            portal: Some((name, lifetime)),
        };
        let code = (!call.is_dry_run)
            .then(|| self.issue_ticket(TicketKind::Link, &ticket, None, Some(&audit)));
        // Browsers do not send a fragment, so the code appears in no proxy's log.
        let url = |code| {
            format!(
                "{}/console/tenants/{tenant}/portal#code={code}",
                self.host.console_url()
            )
        };
        Ok(PortalLink {
            url: code.transpose()?.map(url),
            expires_at: Timestamp(ticket.expires_at),
        })
    }

    /// Ends the links and the sessions that are limited to a tenant.
    pub fn end_sessions_of(&self, call: &Call, tenant: &str) -> ApiResult<()> {
        self.get_tenant(tenant)?;
        let audit = self.audit(
            &call.actor,
            "delete",
            Some(tenant),
            format!("tenants/{tenant}/sessions"),
        );
        if !call.is_dry_run {
            self.with_store(|store| store.remove_sessions_of(tenant, &audit))?;
        }
        Ok(())
    }
}
