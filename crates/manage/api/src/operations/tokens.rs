//! Creates, verifies and revokes tokens.

use std::collections::HashMap;

use axum::http::StatusCode;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::Call;
use crate::access::{Actor, Role};
use crate::keys::{TokenDigest, random_hex};
use crate::model::state::TenantState;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::audit::AuditRecord;
use crate::store::tokens::Token;
use crate::time;

/// The start of every token, by which secret scanners can recognize it.
const TOKEN_PREFIX: &str = "hgt_";

/// The number of random bytes in a token.
const RANDOM_BYTES: usize = 32;

const MAX_NAME_LENGTH: usize = 100;

const MAX_LIFETIME_DAYS: u64 = 3650;

/// The settings of a new token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenSettings {
    /// A label for people, of at most 100 characters.
    pub name: String,
    pub role: Role,
    /// The token's tenant. Required with the role `tenant`, and not allowed with the others.
    pub tenant: Option<String>,
    /// The time after which the token expires, such as `90days`. Without it, the token is valid until it is revoked.
    pub expires_in: Option<String>,
}

/// A new token.
#[derive(Serialize, ToSchema)]
pub(crate) struct NewToken {
    /// The value for `Authorization: Bearer`. It is not stored, and is never shown again. A dry run has none.
    pub secret: Option<String>,
    pub token: Token,
    /// Values in the request that may not mean what was intended. Missing if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

/// Returns whether a text has the format of the tokens in the store.
pub(crate) fn has_token_format(text: &str) -> bool {
    text.strip_prefix(TOKEN_PREFIX).is_some_and(|digits| {
        digits.len() == 2 * RANDOM_BYTES && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// Returns the error for a token that the store does not have.
pub(crate) fn unknown_token_error() -> ApiError {
    ApiError::new(
        StatusCode::UNAUTHORIZED,
        "the token is unknown or has been revoked",
    )
}

/// Checks the name under which the audit log shows a token or a person.
pub(super) fn check_name(field: &str, name: &str) -> ApiResult<()> {
    if !(1..=MAX_NAME_LENGTH).contains(&name.chars().count()) || name.contains(char::is_control) {
        return Err(ApiError::invalid(
            field,
            format!(
                "the name must have 1 to {MAX_NAME_LENGTH} characters, and no control characters"
            ),
        ));
    }
    Ok(())
}

impl Control {
    /// Returns the actor of `api.admin_token`, if this is its digest.
    pub fn configured_actor(&self, digest: TokenDigest) -> Option<Actor> {
        (self.host.settings().admin_token == Some(digest)).then(|| Actor {
            id: "configuration".into(),
            name: "api.admin_token".into(),
            role: Role::Admin,
            tenant: None,
        })
    }

    /// Returns the tenant of each of these tokens that the store has. It is empty for the other roles.
    pub fn token_owners(&self, digests: &[TokenDigest]) -> ApiResult<HashMap<TokenDigest, String>> {
        Ok(self.with_store(|store| store.token_owners(digests))?)
    }

    /// Returns the actor of a stored token.
    pub fn authenticate(&self, digest: TokenDigest) -> ApiResult<Actor> {
        let is_in_file = |tenant: &String| self.host.settings().file_tenants.contains_key(tenant);
        let was_recorded = self.has_recorded_file_tenants();
        let mut stored_token = self.with_store(|store| store.token_by_digest(digest))?;
        let token_tenant = stored_token
            .as_ref()
            .and_then(|(token, _)| token.tenant.as_ref());
        // Recording may revoke this token. It may also need a write, on which no other token should depend.
        if !was_recorded && token_tenant.is_some_and(is_in_file) {
            self.ensure_file_tenants_recorded()?;
            stored_token = self.with_store(|store| store.token_by_digest(digest))?;
        }
        let (token, state) = stored_token.ok_or_else(unknown_token_error)?;
        if token
            .expires_at
            .is_some_and(|end| end.0 <= self.clock.wall_ms())
        {
            return Err(ApiError::new(
                StatusCode::UNAUTHORIZED,
                "the token has expired",
            ));
        }
        let is_usable =
            |tenant: &String| is_in_file(tenant) || state.is_some_and(TenantState::is_enabled);
        if !token.tenant.as_ref().is_none_or(is_usable) {
            return Err(ApiError::forbidden(
                "",
                "the token's tenant is disabled or no longer exists",
            ));
        }
        Ok(Actor {
            id: token.id,
            name: token.name,
            role: token.role,
            tenant: token.tenant,
        })
    }

    fn audit_token(&self, call: &Call, action: &str, token: &Token) -> AuditRecord {
        let object = format!("tokens/{}", token.id);
        AuditRecord {
            detail: format!("the {} token \"{}\"", token.role.name(), token.name),
            ..self.audit(&call.actor, action, token.tenant.as_deref(), object)
        }
    }

    pub fn create_token(&self, call: &Call, settings: TokenSettings) -> ApiResult<NewToken> {
        let TokenSettings {
            name,
            role,
            tenant,
            expires_in,
        } = settings;
        check_name("name", &name)?;
        if tenant.is_some() != (role == Role::Tenant) {
            return Err(ApiError::invalid(
                "tenant",
                "this field is required with the role `tenant`, and not allowed with the others",
            ));
        }
        if let Some(tenant) = &tenant {
            self.ensure_file_tenants_recorded()?;
            match self.get_tenant(tenant) {
                Ok(found) if !found.value.state.is_deleted() => {}
                Err(error @ ApiError::Store(_)) => return Err(error),
                _ => return Err(ApiError::invalid("tenant", "there is no such tenant")),
            }
        }
        let id = random_hex::<8>()?;
        let now = self.clock.wall_ms();
        let expires_at = expires_in
            .map(|text| time::time_after_duration(now, &text, MAX_LIFETIME_DAYS))
            .transpose();
        let expires_at = expires_at.map_err(|message| ApiError::invalid("expires_in", message))?;
        if expires_at.is_some_and(|end| end.0 < now + 1000) {
            return Err(ApiError::invalid(
                "expires_in",
                "the value must be at least 1 second",
            ));
        }
        let token = Token {
            id,
            name,
            role,
            tenant,
            created_at: Timestamp(now),
            expires_at,
        };
        if call.is_dry_run {
            return Ok(NewToken {
                secret: None,
                token,
                warnings: Vec::new(),
            });
        }
        let audit = self.audit_token(call, "create", &token);
        let secret = format!("{TOKEN_PREFIX}{}", random_hex::<RANDOM_BYTES>()?);
        self.with_store(|store| {
            store.add_token(&token, TokenDigest::new(secret.as_bytes()), &audit)
        })?;
        Ok(NewToken {
            secret: Some(secret),
            token,
            warnings: Vec::new(),
        })
    }

    pub fn revoke_token(&self, call: &Call, id: &str) -> ApiResult<()> {
        let token = self
            .with_store(|store| store.token(id))?
            .ok_or_else(|| ApiError::not_found("token"))?;
        let audit = self.audit_token(call, "delete", &token);
        if !call.is_dry_run {
            self.with_store(|store| store.remove_token(id, &audit))?;
        }
        Ok(())
    }
}
