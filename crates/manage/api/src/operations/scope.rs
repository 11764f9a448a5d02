//! Decides which of a tenant's events, attempts and destinations a token sees.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_history::held_backlog;

use super::Control;
use super::call::ManagedBy;
use super::restrictions::check_for_tenant;
use crate::access::{Actor, Role};
use crate::host::ControlSettings;
use crate::host::worker::BacklogStatus;
use crate::model::document::{TenantConfig, TenantDocument};
use crate::problem::{ApiError, ApiResult};

/// The maximum length of the reason for an operation.
const MAX_REASON_LENGTH: usize = 500;

/// An existing tenant, or all tenants, as one token sees them.
pub(crate) struct TenantScope {
    pub actor: Actor,
    /// The tenant's name, or nothing for all tenants.
    pub tenant: String,
    /// The tenant's destinations, as `TENANT/NAME`.
    pub destinations: Vec<String>,
    document: TenantDocument,
    managed_by: ManagedBy,
    settings: Arc<ControlSettings>,
}

impl Control {
    pub fn scope(&self, actor: Actor, tenant: String) -> ApiResult<TenantScope> {
        let (document, managed_by) = if tenant.is_empty() && actor.role != Role::Tenant {
            (TenantDocument::default(), ManagedBy::File)
        } else {
            self.document(&tenant)?
        };
        let settings = self.host.settings();
        let names = document
            .destinations
            .keys()
            .map(|name| format!("{tenant}/{name}"));
        Ok(TenantScope {
            // The name of a global destination may contain a slash.
            destinations: names
                .filter(|name| !settings.global_destinations.contains(name))
                .collect(),
            actor,
            tenant,
            document,
            managed_by,
            settings,
        })
    }
}

impl TenantScope {
    /// Returns the tenant's name, unless the scope has all tenants.
    pub fn tenant_name(&self) -> Option<&str> {
        Some(self.tenant.as_str()).filter(|name| !name.is_empty())
    }

    /// Returns the tenant of the path, or else the one that a filter names, which need not exist.
    pub fn selected_tenant(&self, named: Option<String>) -> ApiResult<Option<String>> {
        check_terms([("tenant", &named)])?;
        match (self.tenant_name(), named) {
            (Some(only), Some(named)) if only != named => Err(ApiError::not_found("tenant")),
            (only, named) => Ok(only.map(str::to_owned).or(named)),
        }
    }

    /// Returns the destinations that are listed even if nothing is stored about them: the tenant's, or else the global ones.
    pub fn listed_destinations(&self) -> Vec<String> {
        match self.tenant_name() {
            Some(_) => self.destinations.clone(),
            None => self.settings.global_destinations.iter().cloned().collect(),
        }
    }

    /// Returns the global destinations at which the tenant's events wait, under the names that the token sees. A tenant token
    /// sees all of them as `TENANT/(global)`.
    pub fn global_backlogs(
        &self,
        backlogs: &BTreeMap<String, BacklogStatus>,
    ) -> BTreeMap<String, Vec<String>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for name in &self.settings.global_destinations {
            let backlog = backlogs.get(name).zip(self.tenant_name());
            if backlog.is_some_and(|(backlog, tenant)| backlog.events(Some(tenant)) > 0) {
                let visible_name = if self.is_restricted() {
                    self.hidden_name()
                } else {
                    name.clone()
                };
                groups.entry(visible_name).or_default().push(name.clone());
            }
        }
        groups
    }

    /// Returns the name under which a tenant token sees all destinations that are not the tenant's.
    pub fn hidden_name(&self) -> String {
        format!("{}/(global)", self.tenant)
    }

    /// Returns the names of the backlogs that belong to tenants, the largest first.
    pub fn tenants_backlogs<'a>(
        &self,
        backlogs: &'a BTreeMap<String, BacklogStatus>,
    ) -> Vec<&'a String> {
        let mut names: Vec<_> = backlogs.keys().filter(|it| !self.is_global(it)).collect();
        names.sort_by_cached_key(|name| Reverse(backlogs[*name].events(None)));
        names
    }

    /// Returns the tenant that a destination belongs to, or `None` for a global one.
    pub fn owner_of(&self, destination: &str) -> Option<String> {
        let (tenant, _) = destination.split_once('/')?;
        (!self.is_global(destination)).then(|| tenant.to_owned())
    }

    pub fn is_global(&self, destination: &str) -> bool {
        self.settings.global_destinations.contains(destination)
    }

    /// Returns whether the tenant has a source.
    pub fn has_source(&self, name: &str) -> bool {
        self.document.sources.contains_key(name)
    }

    /// Returns whether one of the tenant's sources has `account`.
    pub fn is_shared(&self, name: &str) -> bool {
        self.document
            .sources
            .get(name)
            .is_some_and(|source| source.account.is_some())
    }

    /// Returns whether the tenant has accounts at the shared source with this name.
    pub fn has_shared_source(&self, name: &str) -> bool {
        self.document.accounts.contains_key(&name.replace('_', "/"))
    }

    /// Returns `OWNER/SOURCE` for a source of this name that the tenant does not have, but has accounts at.
    pub fn shared_source_named(&self, name: &str) -> Option<&String> {
        let mut sources = self.document.accounts.keys();
        sources.find(|source| !self.has_source(name) && source.split('/').nth(1) == Some(name))
    }

    /// Returns whether the token could replace the secrets of one of the tenant's sources, or is not a tenant token.
    pub fn may_change_source(&self, name: &str) -> bool {
        let tenant_may_set = |source| check_for_tenant(source, &self.document).is_ok();
        !self.is_restricted()
            || (self.managed_by == ManagedBy::Api
                && self.document.sources.get(name).is_some_and(tenant_may_set))
    }

    /// Returns whether the token sees only the tenant's own destinations.
    pub fn is_restricted(&self) -> bool {
        self.actor.role == Role::Tenant
    }

    /// Returns the destinations that the token sees, unless it sees all of them. They include the backlog in which the events
    /// of a paused tenant wait.
    pub fn visible_destinations(&self) -> Option<Vec<String>> {
        let names = self
            .destinations
            .iter()
            .cloned()
            .chain([held_backlog(&self.tenant)]);
        self.is_restricted().then(|| names.collect())
    }

    /// Returns the full name of one of the tenant's destinations, which may be given without the tenant.
    pub fn own_destination(&self, name: &str) -> Option<String> {
        let names = [format!("{}/{name}", self.tenant), name.to_owned()];
        names
            .into_iter()
            .find(|name| self.destinations.contains(name))
    }

    /// Like [`Self::own_destination`], for the value of a field. Only a tenant token cannot name any other destination.
    pub fn named_destination(&self, field: &str, name: &str) -> ApiResult<String> {
        let name_if_unrestricted = || (!self.is_restricted()).then(|| name.trim().to_owned());
        self.own_destination(name.trim())
            .or_else(name_if_unrestricted)
            .ok_or_else(|| ApiError::invalid(field, "the tenant has no such destination"))
    }

    /// Returns whether the tenant's events can be sent to a destination with this full name.
    pub fn can_reach(&self, name: &String) -> bool {
        self.destinations.contains(name) || self.is_global(name)
    }

    /// Returns the tenant's settings, unless the file defines it.
    pub fn config(&self) -> Option<TenantConfig> {
        (self.managed_by == ManagedBy::Api).then(|| self.document.to_config(&self.tenant))
    }

    /// Like [`Self::config`], without the values that the token may not read.
    pub fn visible_config(&self) -> Option<TenantConfig> {
        (self.managed_by == ManagedBy::Api).then(|| {
            let mut document = self.document.clone();
            if self.actor.role != Role::Admin {
                document.mask_credentials();
            }
            document.to_config(&self.tenant)
        })
    }

    /// Encrypts a position among the parked keys, which may be a key that the token must not see.
    pub fn encrypt_cursor(&self, position: &str) -> ApiResult<String> {
        Ok(self
            .settings
            .keys
            .encrypt_text(&self.cursor_purpose(), position)?)
    }

    /// Reverses [`Self::encrypt_cursor`].
    pub fn decrypt_cursor(&self, cursor: &str) -> ApiResult<String> {
        let position = self
            .settings
            .keys
            .decrypt_text(&self.cursor_purpose(), cursor);
        position.ok_or_else(ApiError::invalid_cursor)
    }

    fn cursor_purpose(&self) -> String {
        format!("{}/parked", self.tenant)
    }

    /// Returns the author and the reason of an operation, for the records of other stores.
    pub fn author_and_reason(&self, reason: Option<String>) -> ApiResult<(String, String)> {
        let reason = reason.unwrap_or_default();
        if reason.len() > MAX_REASON_LENGTH || reason.contains(char::is_control) {
            let message =
                format!("the value must be one line of at most {MAX_REASON_LENGTH} bytes");
            return Err(ApiError::invalid("reason", message));
        }
        Ok((
            format!("{} (token {})", self.actor.name, self.actor.id),
            reason,
        ))
    }
}

/// Fails if a value to search for is too long, or contains a character that PostgreSQL rejects.
pub(crate) fn check_terms<const N: usize>(terms: [(&str, &Option<String>); N]) -> ApiResult<()> {
    const MAX_TERM_LENGTH: usize = 1024;
    let is_invalid = |text: &String| text.len() > MAX_TERM_LENGTH || text.contains('\0');
    match terms
        .iter()
        .find(|(_, text)| text.as_ref().is_some_and(is_invalid))
    {
        Some((field, _)) => Err(ApiError::invalid(
            field,
            format!("the value must have at most {MAX_TERM_LENGTH} bytes, and no NUL character"),
        )),
        None => Ok(()),
    }
}
