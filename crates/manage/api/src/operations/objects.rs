//! Reads, replaces and deletes the sources, destinations and routes of a tenant.

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::SourceSettings;
use serde_json::Value;

use super::Control;
use super::call::{Call, ManagedBy, Outcome};
pub(crate) use super::restrictions::TenantObject;
use super::restrictions::{check_for_tenant, for_tenant};
use super::secrets::{self, Rotation};
use super::tenants::Edit;
use crate::access::{Actor, Role};
use crate::model::document::TenantDocument;
use crate::model::{changed_fields, to_json};
use crate::problem::{ApiError, ApiResult};
use crate::store::audit::AuditRecord;

/// The maximum number of a tenant's objects of one kind.
const MAX_OBJECTS: usize = 100;

fn may_change<T: TenantObject>(actor: &Actor, object: &T, document: &TenantDocument) -> bool {
    match actor.role {
        Role::Admin => true,
        Role::Tenant => check_for_tenant(object, document).is_ok(),
        Role::Viewer => false,
    }
}

fn visible_outcome<T: TenantObject>(
    actor: &Actor,
    object: T,
    document: &TenantDocument,
    managed_by: ManagedBy,
) -> Outcome<T> {
    let mut outcome = Outcome::new(object, managed_by);
    outcome.is_editable =
        managed_by == ManagedBy::Api && may_change(actor, &outcome.value, document);
    if actor.role == Role::Tenant {
        outcome.value = for_tenant(&outcome.value);
    } else if actor.role == Role::Viewer {
        outcome.value.mask_for_viewer();
    }
    // A tenant of the file has no credentials left.
    if actor.role != Role::Admin && managed_by == ManagedBy::Api {
        outcome.value.mask_credentials();
    }
    outcome
}

/// Returns the object that a change replaces or deletes, if it exists and the call may change it.
fn find_changeable_object<T: TenantObject>(
    call: &Call,
    document: &mut TenantDocument,
    name: &str,
) -> ApiResult<Option<T>> {
    let object = T::objects_mut(document).get(name).cloned();
    if object
        .as_ref()
        .is_some_and(|object| !may_change(&call.actor, object, document))
    {
        return Err(ApiError::forbidden(
            "",
            format!(
                "this {} has settings that only an admin token may change",
                T::NOUN
            ),
        ));
    }
    call.check(object.as_ref())?;
    Ok(object)
}

impl Control {
    pub fn list_objects<T: TenantObject>(
        &self,
        actor: &Actor,
        tenant: &str,
    ) -> ApiResult<Vec<(String, Outcome<T>)>> {
        let (mut document, managed_by) = self.document(tenant)?;
        let objects = std::mem::take(T::objects_mut(&mut document)).into_iter();
        Ok(objects
            .map(|(name, object)| (name, visible_outcome(actor, object, &document, managed_by)))
            .collect())
    }

    pub fn get_object<T: TenantObject>(
        &self,
        actor: &Actor,
        tenant: &str,
        name: &str,
    ) -> ApiResult<Outcome<T>> {
        let (mut document, managed_by) = self.document(tenant)?;
        let object = T::objects_mut(&mut document)
            .remove(name)
            .ok_or_else(|| ApiError::not_found(T::NOUN))?;
        Ok(visible_outcome(actor, object, &document, managed_by))
    }

    fn audit_object<T: TenantObject>(
        &self,
        call: &Call,
        action: &str,
        tenant: &str,
        name: &str,
    ) -> AuditRecord {
        self.audit(
            &call.actor,
            action,
            Some(tenant),
            format!("tenants/{tenant}/{}s/{name}", T::NOUN),
        )
    }

    pub fn put_object<T: TenantObject>(
        &self,
        call: &Call,
        tenant: &str,
        name: &str,
        object: &T,
    ) -> ApiResult<Outcome<T>> {
        self.edit(call, tenant, |document| {
            self.put_into_document(call, document, [tenant, name], object)
        })
    }

    /// Validates an object like [`Self::put_object`], and stores nothing. Returns the tenant's settings with the object. For a
    /// destination, they have only the routes that concern it.
    pub fn draft_object<T: TenantObject>(
        &self,
        call: Call,
        tenant: &str,
        name: &str,
        object: &T,
    ) -> ApiResult<Outcome<TenantDocument>> {
        let call = Call {
            is_dry_run: true,
            ..call
        };
        self.edit(&call, tenant, |document| {
            let edit = self.put_into_document(&call, document, [tenant, name], object)?;
            let mut draft_document = document.clone();
            T::isolate(&mut draft_document, tenant, name);
            // A preview of a destination may show the values that the request itself has.
            if call.actor.role != Role::Admin
                && (!T::IS_DESTINATION || object.has_masked_credentials())
            {
                draft_document.mask_credentials();
            }
            Ok(Edit {
                outcome: Outcome {
                    value: draft_document,
                    managed_by: edit.outcome.managed_by,
                    etag: edit.outcome.etag,
                    is_new: edit.outcome.is_new,
                    is_editable: edit.outcome.is_editable,
                    warnings: edit.outcome.warnings,
                },
                audit: edit.audit,
                checked: edit.checked,
            })
        })
    }

    fn put_into_document<T: TenantObject>(
        &self,
        call: &Call,
        document: &mut TenantDocument,
        [tenant, name]: [&str; 2],
        object: &T,
    ) -> ApiResult<Edit<T>> {
        if T::NEEDS_WORKER && !self.host.settings().allows_destinations {
            return Err(ApiError::conflict(
                "this gateway leaves the delivery of events to other consumers\nhint: remove `destinations = false` from [api]",
            ));
        }
        let old_object = find_changeable_object::<T>(call, document, name)?;
        if old_object.is_none() && T::objects_mut(document).len() >= MAX_OBJECTS {
            return Err(ApiError::conflict(format!(
                "a tenant can have at most {MAX_OBJECTS} {}s",
                T::NOUN
            )));
        }
        if let Some(route) =
            T::dependent_route(document, tenant, name).filter(|_| old_object.is_none())
        {
            return Err(ApiError::conflict(format!(
                "the route `{route}` uses this name for a global destination\nhint: choose another name"
            )));
        }
        let audit = self.audit_object::<T>(
            call,
            if old_object.is_some() {
                "update"
            } else {
                "create"
            },
            tenant,
            name,
        );
        replace(call, document, name, (old_object, object.clone()), audit)
    }

    pub fn rotate_secret(
        &self,
        call: &Call,
        [tenant, name, secret]: [&str; 3],
        rotation: &Rotation,
    ) -> ApiResult<Outcome<SourceSettings>> {
        self.edit(call, tenant, |document| {
            let old_source: SourceSettings = find_changeable_object(call, document, name)?
                .ok_or_else(|| ApiError::not_found("source"))?;
            let mut source = old_source.clone();
            let audit = self.audit_object::<SourceSettings>(call, "rotate", tenant, name);
            rotation.apply(&mut source, secret, &document.secrets, audit.at.0)?;
            replace(call, document, name, (Some(old_source), source), audit)
        })
    }

    pub fn delete_object<T: TenantObject>(
        &self,
        call: &Call,
        tenant: &str,
        name: &str,
    ) -> ApiResult<Outcome<()>> {
        self.edit(call, tenant, |document| {
            find_changeable_object::<T>(call, document, name)?.ok_or_else(|| ApiError::not_found(T::NOUN))?;
            if let Some(route) = T::dependent_route(document, tenant, name) {
                return Err(ApiError::conflict(format!("the route `{route}` uses this destination\nhint: change or delete the route first")));
            }
            T::objects_mut(document).remove(name);
            Ok(Edit {
                outcome: Outcome::new((), ManagedBy::Api),
                audit: self.audit_object::<T>(call, "delete", tenant, name),
                checked: None,
            })
        })
    }
}

/// Limits the fields of an object, because every process builds it.
fn check_size(value: &Value, path: &KeyPath) -> ApiResult<()> {
    const MAX_KEY_LENGTH: usize = 64;
    let (max_entries, max_text) = match path.keys().first().map(String::as_str) {
        Some("allow_from") => (512, 64),
        Some("client_certificate") => (32, 32 << 10),
        Some("template") if path.keys().get(1).is_some_and(|key| key == "body") => (32, 16 << 10),
        Some("source" | "type") => (100, 4096),
        Some("transform_options") => (256, 4096),
        _ => (32, 4096),
    };
    let message = match value {
        Value::String(text) if text.len() > max_text => {
            format!("the value must have at most {max_text} bytes")
        }
        Value::Array(items) if items.len() <= max_entries => {
            return items.iter().try_for_each(|item| check_size(item, path));
        }
        Value::Object(fields) if fields.keys().any(|key| key.len() > MAX_KEY_LENGTH) => {
            format!("a name must have at most {MAX_KEY_LENGTH} bytes")
        }
        Value::Object(fields) if fields.len() <= max_entries => {
            return fields
                .iter()
                .try_for_each(|(key, field)| check_size(field, &path.then(key)));
        }
        Value::Array(_) | Value::Object(_) => {
            format!("the value must have at most {max_entries} entries")
        }
        _ => return Ok(()),
    };
    Err(ApiError::invalid(&path.to_string(), message))
}

fn replace<T: TenantObject>(
    call: &Call,
    document: &mut TenantDocument,
    name: &str,
    (before, mut object): (Option<T>, T),
    audit: AuditRecord,
) -> ApiResult<Edit<T>> {
    object.unmask_credentials(before.as_ref())?;
    if call.actor.role == Role::Tenant {
        check_for_tenant(&object, document)?;
    }
    object.check()?;
    object.apply_secret_expiry(audit.at.0)?;
    secrets::store_secrets(&mut object, before.as_ref(), &mut document.secrets)?;
    check_size(&to_json(&object), &KeyPath::default())?;
    T::objects_mut(document).insert(name.to_owned(), object.clone());
    Ok(Edit {
        audit: AuditRecord {
            fields: changed_fields(&before, &object),
            ..audit
        },
        outcome: Outcome {
            is_new: before.is_none(),
            ..visible_outcome(&call.actor, object, document, ManagedBy::Api)
        },
        checked: Some(T::key_path(document, name)),
    })
}
