//! Reads, changes and deletes tenants and their limits. All changes to a tenant's objects go through [`Control::edit`].

use std::ops::Bound;
use std::time::Duration;

use axum::http::StatusCode;
use hookgate_config::problem::{KeyPath, Problem, Severity};
use hookgate_config::schema::api::Timestamp;
use hookgate_config::schema::{Limits, parse_display_name};
use hookgate_process::clock::millis;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::call::{Call, ManagedBy, Outcome, etag};
use super::{Control, lock};
use crate::access::{Actor, Role};
use crate::error::Result;
use crate::model::changed_fields;
use crate::model::document::{TenantConfig, TenantDocument};
use crate::model::former_accounts::FormerAccounts;
use crate::model::state::TenantState;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::accounts::AccountChanges;
use crate::store::audit::AuditRecord;
use crate::store::tenants::{INHERIT_FIELD, TenantRow};

/// The maximum size of a tenant's settings and secrets.
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

/// How often a change starts again because another process has changed the same tenant.
const MAX_TRIES: usize = 20;

/// No name is reserved for longer, whatever the claim TTL is.
const MAX_RESERVATION: Duration = Duration::from_hours(24 * 3650);

/// The tenant of the notifications about global destinations. It has no settings and is not listed, but its events and parked
/// keys are reached like those of any tenant.
const SYSTEM_TENANT: &str = "_hookgate";

/// A tenant.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Tenant {
    /// The tenant's name.
    pub name: String,
    /// The name that people see, such as `Acme Corp`.
    pub display_name: Option<String>,
    /// Whether its events are accepted and delivered.
    pub state: TenantState,
    /// Where the tenant is defined.
    pub managed_by: ManagedBy,
    /// The time of the last change to the tenant or to one of its objects.
    pub updated_at: Option<Timestamp>,
    /// For a deleted tenant: the time until which its name cannot be used again.
    pub reserved_until: Option<Timestamp>,
    /// After a deletion or a change of the state: its effects on events.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

/// The settings of a tenant.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TenantSettings {
    /// Without this field, a new tenant is active and an existing one keeps its state.
    pub state: Option<RequestedState>,
    /// The name that people see, such as `Acme Corp`, of at most 100 characters. An empty one removes it. Without this field,
    /// an existing tenant keeps its display name.
    pub display_name: Option<String>,
    /// Whether a new tenant takes over the events, history and tokens of a tenant that the configuration file has had under
    /// this name. Without it, the name of such a tenant gets 409 if any data may be left.
    pub inherit: Option<bool>,
}

/// The tenant of the configuration file that had a name before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FormerTenant {
    Unknown,
    /// It has been removed, and has left nothing but credentials.
    Unused,
    /// It has been removed, and may have left data.
    WithData,
    /// Another gateway's file still has it.
    DefinedElsewhere,
    /// None is known, but the store with this name has not responded, and may have the data of one.
    Unchecked(&'static str),
}

impl FormerTenant {
    /// Fails if a new tenant would get the data of this one.
    fn check_unused(self) -> ApiResult<()> {
        match self {
            Self::Unknown | Self::Unused => Ok(()),
            Self::WithData => Err(ApiError::conflict(
                "a tenant of the configuration file had this name, and its data may remain\n\
                 hint: choose another name, take the data over with `inherit`, or purge it by deleting the tenant",
            )),
            Self::DefinedElsewhere => Err(ApiError::conflict(
                "the configuration file of another gateway defines this tenant\nhint: remove it there, and wait a minute",
            )),
            Self::Unchecked(store) => Err(ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!(
                    "{store} cannot be used now, and may have the data of an earlier tenant with this name\n\
                     hint: try again later, or take over any such data with `inherit`"
                ),
            )),
        }
    }
}

/// Returns the author of the changes that Hookgate makes by itself.
pub(super) fn system_actor() -> Actor {
    Actor {
        id: "job".into(),
        name: "Hookgate".into(),
        role: Role::Admin,
        tenant: None,
    }
}

/// `active` accepts and delivers events, `paused` only accepts them, and `disabled` does neither.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RequestedState {
    Active,
    Paused,
    Disabled,
}

impl Tenant {
    fn from_file(name: &str, document: Option<&TenantDocument>) -> Self {
        Self {
            name: name.to_owned(),
            display_name: document.and_then(|document| document.display_name.clone()),
            state: TenantState::Active,
            managed_by: ManagedBy::File,
            updated_at: None,
            reserved_until: None,
            warnings: Vec::new(),
        }
    }

    fn from_row(row: &TenantRow, display_name: Option<String>) -> Self {
        Self {
            name: row.name.clone(),
            display_name,
            state: row.state,
            managed_by: ManagedBy::Api,
            updated_at: Some(Timestamp(row.updated_at)),
            reserved_until: Timestamp::optional(row.reserved_until),
            warnings: Vec::new(),
        }
    }

    /// Returns the input of the entity tag.
    fn tagged_value(&self) -> Value {
        match &self.display_name {
            Some(display_name) => json!([self.state, display_name]),
            None => json!(self.state),
        }
    }

    fn into_outcome(self) -> Outcome<Self> {
        Outcome {
            etag: etag(&self.tagged_value()),
            managed_by: self.managed_by,
            value: self,
            is_new: false,
            is_editable: false,
            warnings: Vec::new(),
        }
    }
}

/// The result of editing a tenant's document.
pub(super) struct Edit<T> {
    pub outcome: Outcome<T>,
    pub audit: AuditRecord,
    /// The keys under `[tenants.NAME]` whose problems concern this change. Errors elsewhere do not block it.
    pub checked: Option<KeyPath>,
}

impl Control {
    pub fn list_tenants(&self, after: &str, limit: usize) -> Result<Vec<Tenant>> {
        let settings = self.host.settings();
        let file_tenants = settings
            .file_tenants
            .range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        let mut tenants: Vec<_> = file_tenants
            .take(limit)
            .map(|(name, document)| Tenant::from_file(name, Some(document)))
            .collect();
        let rows = self.with_store(|store| store.tenants(after, limit as u64))?;
        if let Some((first, last)) = rows.first().zip(rows.last()) {
            let mut names =
                self.with_store(|store| store.display_names(&first.name, &last.name))?;
            tenants.extend(
                rows.iter()
                    .map(|row| Tenant::from_row(row, names.remove(&row.name))),
            );
        }
        tenants.sort_by(|a, b| a.name.cmp(&b.name));
        tenants.dedup_by(|a, b| a.name == b.name);
        tenants.truncate(limit);
        Ok(tenants)
    }

    /// Returns whether a tenant exists, or has been deleted and still holds its name.
    fn is_name_in_use(&self, row: &TenantRow) -> bool {
        row.state != TenantState::Deleted || row.reserved_until > self.clock.wall_ms()
    }

    pub fn get_tenant(&self, name: &str) -> ApiResult<Outcome<Tenant>> {
        let settings = self.host.settings();
        let file_document = settings.file_tenants.get(name);
        if name == SYSTEM_TENANT || file_document.is_some() {
            return Ok(Tenant::from_file(name, file_document).into_outcome());
        }
        let row = Some(self.with_store(|store| store.tenant(name))?)
            .filter(|row| self.is_name_in_use(row));
        let row = row.ok_or_else(|| ApiError::not_found("tenant"))?;
        Ok(self.tenant_from_row(&row)?.into_outcome())
    }

    fn tenant_from_row(&self, row: &TenantRow) -> Result<Tenant> {
        let display_name = self.with_store(|store| store.display_name(&row.name))?;
        Ok(Tenant::from_row(row, display_name))
    }

    pub fn document(&self, name: &str) -> ApiResult<(TenantDocument, ManagedBy)> {
        match self.host.settings().file_tenants.get(name) {
            Some(document) => Ok((document.clone(), ManagedBy::File)),
            None if name == SYSTEM_TENANT => Ok((TenantDocument::default(), ManagedBy::File)),
            None => Ok((
                self.decrypt(&self.with_store(|store| store.tenant(name))?)?,
                ManagedBy::Api,
            )),
        }
    }

    /// Returns a tenant's settings after the earlier changes of a dry run.
    pub fn draft_document(&self, call: &Call, name: &str) -> ApiResult<TenantDocument> {
        match call.draft.as_ref().and_then(|draft| lock(draft).clone()) {
            Some(row) => self.decrypt(&row),
            None => Ok(self.document(name)?.0),
        }
    }

    fn decrypt(&self, row: &TenantRow) -> ApiResult<TenantDocument> {
        if row.state.is_deleted() {
            return Err(ApiError::not_found("tenant"));
        }
        let mut document = row.open(&self.host.settings().keys, &*self.host)?;
        document.prune_secrets(self.clock.wall_ms());
        Ok(document)
    }

    /// Stores the changes that `change` makes to a tenant's row, unless it returns no audit record.
    fn update<T>(
        &self,
        call: &Call,
        name: &str,
        change: impl Fn(&mut TenantRow) -> ApiResult<(T, Option<AuditRecord>)>,
    ) -> ApiResult<T> {
        if self.host.settings().file_tenants.contains_key(name) {
            return Err(ApiError::conflict(
                "the configuration file defines this tenant, so it is read-only here\nhint: change the file instead",
            ));
        }
        for _ in 0..MAX_TRIES {
            let draft_row = call.draft.as_ref().and_then(|draft| lock(draft).clone());
            let mut row =
                draft_row.map_or_else(|| self.with_store(|store| store.tenant(name)), Ok)?;
            let (result, audit) = change(&mut row)?;
            if let Some(draft) = &call.draft {
                *lock(draft) = Some(row);
                return Ok(result);
            }
            let Some(audit) = audit.filter(|_| !call.is_dry_run) else {
                return Ok(result);
            };
            if self.with_store(|store| store.put_tenants(std::slice::from_ref(&row), &audit))? == 1
            {
                return Ok(result);
            }
        }
        Err(ApiError::conflict(
            "other requests keep changing this tenant\nhint: try again",
        ))
    }

    /// Applies `change` to a tenant's document, and validates and stores the result.
    pub(super) fn edit<T>(
        &self,
        call: &Call,
        name: &str,
        change: impl Fn(&mut TenantDocument) -> ApiResult<Edit<T>>,
    ) -> ApiResult<Outcome<T>> {
        self.update(call, name, |row| {
            let old_document = self.decrypt(row)?;
            let mut document = old_document.clone();
            let size = row.document.len();
            let Edit { mut outcome, audit, checked } = change(&mut document)?;
            document.prune_secrets(audit.at.0);
            row.updated_at = audit.at.0;
            row.account_changes = AccountChanges::between(&old_document, &document);
            row.encrypt(&self.host.settings().keys, &document)?;
            if row.document.len() > MAX_DOCUMENT_BYTES.max(size) {
                return Err(ApiError::conflict("the tenant's settings and secrets would exceed 1 MiB\nhint: delete an object first"));
            }
            let concerns_routes = document.routes != old_document.routes
                || checked.as_ref().and_then(|path| path.keys().first()).is_some_and(|key| key == "routes");
            if let Some(checked) = checked {
                let mut config = document.config_for_check(name, &checked);
                // A source that ceases to be shared is no namesake of itself.
                config.admin_only_sources.extend(old_document.shared_sources());
                outcome.warnings = self.validate_config(config, &checked)?;
            }
            if concerns_routes {
                outcome.warnings.extend(self.routing_of(name, &document).warnings);
            }
            self.check_new_shared_names(name, &old_document, &document)?;
            outcome.warnings.extend(self.unshared_sources(name, &old_document, &document)?);
            Ok((outcome, (document != old_document).then_some(audit)))
        })
    }

    /// Returns the warnings about the keys under `checked`, or fails with their errors.
    pub(super) fn validate(
        &self,
        name: &str,
        document: &TenantDocument,
        checked: &KeyPath,
    ) -> ApiResult<Vec<Finding>> {
        self.validate_config(document.config_for_check(name, checked), checked)
    }

    fn validate_config(&self, config: TenantConfig, checked: &KeyPath) -> ApiResult<Vec<Finding>> {
        let prefix = [
            KeyPath::new(&["tenants", &config.name]).keys(),
            checked.keys(),
        ]
        .concat();
        let mut errors = Vec::new();
        let mut warnings = Vec::new();
        let config = self.with_shared_plugins(config);
        for mut problem in self.host.validate(&config).problems {
            problem.escalate();
            let Some(field) = problem.path.keys().strip_prefix(&prefix[..]) else {
                continue;
            };
            let path = field.iter().cloned().collect();
            match problem.severity {
                Severity::Error => errors.push(Problem { path, ..problem }.into()),
                Severity::Warning => warnings.push(Problem { path, ..problem }.into()),
                Severity::Note => {}
            }
        }
        if errors.is_empty() {
            Ok(warnings)
        } else {
            Err(ApiError::Rejected(StatusCode::UNPROCESSABLE_ENTITY, errors))
        }
    }

    pub fn put_tenant(
        &self,
        call: &Call,
        name: &str,
        settings: &TenantSettings,
        former: FormerTenant,
    ) -> ApiResult<Outcome<Tenant>> {
        let requested_display_name = settings
            .display_name
            .as_deref()
            .map(parse_display_name)
            .transpose();
        let requested_display_name =
            requested_display_name.map_err(|message| ApiError::invalid("display_name", message))?;
        self.update(call, name, |row| {
            let old_tenant = self.tenant_from_row(row)?;
            let is_new = row.state.is_deleted();
            if is_new && self.is_name_in_use(row) {
                let message = "a deleted tenant had this name, which stays reserved while its events may be remembered";
                return Err(ApiError::conflict(format!("{message}\nhint: choose another name, or wait until its `reserved_until`")));
            }
            call.check((!is_new).then_some(&old_tenant.tagged_value()))?;
            let inherits = is_new && settings.inherit == Some(true);
            if is_new && !inherits {
                former.check_unused()?;
            }
            row.state = match settings.state {
                Some(RequestedState::Paused) => TenantState::Paused,
                Some(RequestedState::Disabled) => TenantState::Disabled,
                None if !is_new => old_tenant.state,
                Some(RequestedState::Active) | None => TenantState::Active,
            };
            if is_new {
                self.validate(name, &TenantDocument::default(), &KeyPath::default())?;
                row.encrypt(&self.host.settings().keys, &TenantDocument::default())?;
            }
            let display_name = requested_display_name.unwrap_or(old_tenant.display_name.as_deref());
            let is_renamed = display_name != old_tenant.display_name.as_deref();
            row.new_display_name = is_renamed.then(|| display_name.unwrap_or_default().to_owned());
            let changes = [("state", row.state != old_tenant.state), ("display_name", is_renamed), (INHERIT_FIELD, inherits)];
            let fields: Vec<_> = changes.into_iter().filter(|(_, is_changed)| *is_changed).map(|(field, _)| field.to_owned()).collect();
            let audit = (!fields.is_empty()).then(|| AuditRecord {
                fields,
                detail: if row.state == old_tenant.state { String::new() } else { format!("the tenant is now {}", row.state.name()) },
                ..self.audit(&call.actor, if is_new { "create" } else { "update" }, Some(name), format!("tenants/{name}"))
            });
            (row.updated_at, row.reserved_until) = (audit.as_ref().map_or(row.updated_at, |audit| audit.at.0), 0);
            let tenant = Tenant::from_row(row, display_name.map(str::to_owned));
            Ok((Outcome { is_new, ..tenant.into_outcome() }, audit))
        })
    }

    /// Removes a tenant's settings, secrets and tokens. A job then removes its events.
    pub fn delete_tenant(
        &self,
        call: &Call,
        name: &str,
        former: FormerTenant,
    ) -> ApiResult<Outcome<Tenant>> {
        self.update(call, name, |row| {
            if former == FormerTenant::DefinedElsewhere {
                former.check_unused()?;
            }
            let is_from_file = matches!(former, FormerTenant::Unused | FormerTenant::WithData)
                && row.state == TenantState::Deleted;
            if !self.is_name_in_use(row) && !is_from_file {
                former.check_unused()?;
                return Err(ApiError::not_found("tenant"));
            }
            call.check(Some(&self.tenant_from_row(row)?.tagged_value()))?;
            if row.state.is_deleted() && !is_from_file {
                return Ok((Tenant::from_row(row, None).into_outcome(), None));
            }
            // A tenant whose key is lost can still be deleted.
            let document = self.decrypt(row).unwrap_or_default();
            let warnings = self.unshared_sources(name, &document, &TenantDocument::default())?;
            let config = document.to_config(name);
            let audit = self.audit(&call.actor, "delete", Some(name), format!("tenants/{name}"));
            *row = TenantRow {
                version: row.version,
                state: TenantState::Deleting,
                updated_at: audit.at.0,
                reserved_until: audit.at.0
                    + millis(self.host.validate(&config).claim_ttl.min(MAX_RESERVATION)),
                ..TenantRow::for_unused_name(name)
            };
            let accounts = self.with_store(|store| store.accounts_of(name))?;
            if !accounts.is_empty() {
                let former_accounts = FormerAccounts {
                    deleted_at: audit.at.0,
                    accounts,
                };
                row.document = json!(former_accounts).to_string().into_bytes();
            }
            let tenant = Tenant {
                warnings,
                ..Tenant::from_row(row, None)
            };
            Ok((tenant.into_outcome(), Some(audit)))
        })
    }

    /// Records that the data of a deleted tenant has been removed.
    pub fn finish_deletion(&self, name: &str) -> Result<()> {
        let audit = self.audit(
            &system_actor(),
            "purge",
            Some(name),
            format!("tenants/{name}"),
        );
        self.with_store(|store| {
            let row = store.tenant(name)?;
            let deleted_row = (row.state == TenantState::Deleting).then_some(TenantRow {
                state: TenantState::Deleted,
                updated_at: audit.at.0,
                ..row
            });
            store.put_tenants(deleted_row.as_slice(), &audit).map(drop)
        })
    }

    pub fn get_limits(&self, tenant: &str) -> ApiResult<Outcome<Limits>> {
        let (document, managed_by) = self.document(tenant)?;
        Ok(Outcome::new(document.limits, managed_by))
    }

    pub fn put_limits(
        &self,
        call: &Call,
        tenant: &str,
        limits: &Limits,
    ) -> ApiResult<Outcome<Limits>> {
        self.edit(call, tenant, |document| {
            call.check(Some(&document.limits))?;
            let old_limits = std::mem::replace(&mut document.limits, limits.clone());
            Ok(Edit {
                outcome: Outcome::new(limits.clone(), ManagedBy::Api),
                audit: AuditRecord {
                    fields: changed_fields(&old_limits, limits),
                    ..self.audit(
                        &call.actor,
                        "update",
                        Some(tenant),
                        format!("tenants/{tenant}/limits"),
                    )
                },
                checked: Some(KeyPath::new(&["limits"])),
            })
        })
    }
}
