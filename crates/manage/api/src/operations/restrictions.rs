//! The differences between sources, destinations and routes, and the restrictions on tenant tokens.

use std::collections::BTreeMap;

use axum::http::{StatusCode, Uri};
use hookgate_config::problem::KeyPath;
use hookgate_config::schema::api::{Access, ApiValue, Secret};
use hookgate_config::schema::{DestinationSettings, RouteSettings, SourceSettings};
use hookgate_config::secret::SecretRef;
use hookgate_net::address::{ip_literal, is_local_host, is_public};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::model::document::TenantDocument;
use crate::model::{changed_fields, to_json, with_fields};
use crate::problem::{ApiError, ApiResult, Finding};

/// The field with a destination's signing secrets. They are never sent, unlike a token or a password, which another path
/// on a shared host could reveal to somebody else.
const SIGNING_SECRETS: &str = "secrets";

/// The settings of a named object that belongs to a tenant.
pub(crate) trait TenantObject:
    ApiValue + Serialize + DeserializeOwned + Clone + Default
{
    /// The name of one object. The collection's name has an `s` appended.
    const NOUN: &str;
    /// Whether the object needs a worker.
    const NEEDS_WORKER: bool = true;
    /// Whether the object is a route.
    const IS_ROUTE: bool = false;
    /// Whether the object is a destination.
    const IS_DESTINATION: bool = false;

    fn objects_mut(document: &mut TenantDocument) -> &mut BTreeMap<String, Self>;

    /// Returns the object's place under `[tenants.NAME]`.
    fn key_path(_document: &TenantDocument, name: &str) -> KeyPath {
        KeyPath::new(&[&format!("{}s", Self::NOUN), name])
    }

    /// Removes the secrets that have expired. Fails if a secret has an expiry time that it may not have.
    fn apply_secret_expiry(&mut self, _now: u64) -> ApiResult<()> {
        match self
            .secret_fields()
            .into_iter()
            .find(|(_, secret)| secret.expires_at().is_some())
        {
            Some((field, _)) => Err(ApiError::invalid(
                &field,
                "only the secrets of a source can have `expires_at`",
            )),
            None => Ok(()),
        }
    }

    /// Returns the URLs to which the object's secrets are sent, each with the path of its field.
    fn urls(&self) -> Vec<(&'static str, Option<&str>)> {
        Vec::new()
    }

    /// Returns the values after whose change the secrets must be sent again.
    fn addresses(&self) -> Vec<Option<&str>> {
        Vec::new()
    }

    /// Returns whether the addresses differ from those of `before` only in the path or the query of `url`.
    fn keeps_origin_of(&self, _before: &Self) -> bool {
        false
    }

    /// Removes the routes that do not concern the object `name`, so that a preview shows only that object.
    fn isolate(_document: &mut TenantDocument, _tenant: &str, _name: &str) {}

    /// Masks the credentials that are not among the object's secrets.
    fn mask_for_viewer(&mut self) {}

    /// Masks the values that only an admin token may read.
    fn mask_credentials(&mut self) {}

    /// Returns whether the object has a placeholder of [`Self::mask_credentials`].
    fn has_masked_credentials(&self) -> bool {
        false
    }

    /// Replaces those placeholders by the stored values.
    fn unmask_credentials(&mut self, _stored: Option<&Self>) -> ApiResult<()> {
        Ok(())
    }

    /// Fails if the object has a value that must not reach the host.
    fn check(&self) -> ApiResult<()> {
        Ok(())
    }

    /// Removes a value that only an admin may give to a field that tenants may set. Returns the error for a tenant token.
    fn remove_admin_value(&mut self) -> Option<ApiError> {
        None
    }

    /// Returns the plugin that the object names.
    fn plugin(&self) -> Option<&str> {
        None
    }

    /// Returns the destinations that the object names.
    fn destinations(&self) -> &[String] {
        &[]
    }

    /// Returns the name of a route whose meaning would change if an object of this name were created or deleted.
    fn dependent_route<'a>(
        _document: &'a TenantDocument,
        _tenant: &str,
        _name: &str,
    ) -> Option<&'a str> {
        None
    }
}

impl TenantObject for SourceSettings {
    const NOUN: &str = "source";
    const NEEDS_WORKER: bool = false;

    fn objects_mut(document: &mut TenantDocument) -> &mut BTreeMap<String, Self> {
        &mut document.sources
    }

    fn plugin(&self) -> Option<&str> {
        self.plugin.as_deref()
    }

    fn mask_for_viewer(&mut self) {
        if let Some(url) = &mut self.public_url {
            *url = hookgate_mask::MaskedText::new(url).into();
        }
    }

    fn addresses(&self) -> Vec<Option<&str>> {
        vec![
            self.recover
                .as_ref()
                .and_then(|recover| recover.api_url.as_deref()),
        ]
    }

    fn remove_admin_value(&mut self) -> Option<ApiError> {
        let recover = self.recover.as_mut()?;
        let field = match (recover.api_url.take(), recover.allow_private.take()) {
            (Some(_), _) => "recover.api_url",
            (None, Some(true)) => "recover.allow_private",
            (None, _) => return None,
        };
        Some(ApiError::forbidden(
            field,
            "only an admin token may set this field",
        ))
    }

    fn apply_secret_expiry(&mut self, now: u64) -> ApiResult<()> {
        let will_be_empty = |values: &[Secret]| {
            !values.is_empty() && values.iter().all(|value| value.expires_at().is_some())
        };
        if let Some((name, _)) = self
            .secrets
            .iter()
            .flatten()
            .find(|(_, values)| will_be_empty(values))
        {
            return Err(ApiError::invalid(
                &format!("secrets.{name}"),
                "one of the values must have no `expires_at`",
            ));
        }
        self.remove_expired(now);
        Ok(())
    }
}

impl TenantObject for DestinationSettings {
    const NOUN: &str = "destination";
    const IS_DESTINATION: bool = true;

    fn objects_mut(document: &mut TenantDocument) -> &mut BTreeMap<String, Self> {
        &mut document.destinations
    }

    fn urls(&self) -> Vec<(&'static str, Option<&str>)> {
        self.urls().into()
    }

    fn addresses(&self) -> Vec<Option<&str>> {
        self.addresses()
    }

    fn keeps_origin_of(&self, before: &Self) -> bool {
        keeps_origin(before, self)
    }

    fn mask_credentials(&mut self) {
        self.mask_credentials();
    }

    fn has_masked_credentials(&self) -> bool {
        self.has_masked_credentials()
    }

    fn unmask_credentials(&mut self, stored: Option<&Self>) -> ApiResult<()> {
        let stored = stored.cloned().unwrap_or_default();
        let request = to_json(self);
        let Err(first_field) = self.unmask_credentials(stored.clone()) else {
            return Ok(());
        };
        let finding = |field| {
            Finding {
            field,
            message: "`***` keeps a stored value only if the field and the destination's addresses are unchanged".into(),
            hint: Some("send the whole value".into()),
        }
        };
        let mut findings = vec![finding(first_field.clone())];
        // If each placeholder has a stored value, the reason is a changed address, which concerns all of them and the secrets.
        if !self.has_masked_credentials() {
            let mut fields = changed_values(&request, &to_json(self), &[]);
            fields.retain(|field| {
                *field != first_field && self.urls().iter().all(|(url, _)| url != field)
            });
            findings.extend(fields.into_iter().map(finding));
            findings.extend(secrets_to_resend(self, &stored));
        }
        reject_fields(findings)
    }

    /// A destination without a route gets one for all events.
    fn isolate(document: &mut TenantDocument, tenant: &str, name: &str) {
        let names = [name.to_owned(), format!("{tenant}/{name}")];
        document.routes.retain(|_, route| {
            if let Some(to) = &mut route.to {
                to.retain(|other| names.contains(other));
            }
            !route.destinations().is_empty()
        });
        if document.routes.is_empty() {
            let route = RouteSettings {
                to: Some(vec![name.to_owned()]),
                ..RouteSettings::default()
            };
            document.routes.insert("all".into(), route);
        }
    }

    fn check(&self) -> ApiResult<()> {
        for (field, url) in self.urls() {
            if url.is_some_and(|url| SecretRef::parse(url.trim()).is_some()) {
                return Err(ApiError::invalid(
                    field,
                    "the value must be a URL, not a secret reference",
                ));
            }
        }
        match &self.transform_options {
            Some(options) => options
                .check()
                .map_err(|message| ApiError::invalid("transform_options", message)),
            None => Ok(()),
        }
    }

    fn remove_admin_value(&mut self) -> Option<ApiError> {
        if !self.has_transform_file() {
            return None;
        }
        (self.transform, self.transform_options) = (None, None);
        Some(ApiError::forbidden(
            "transform",
            "only an admin token may name a file\nhint: use `redact` or `split`",
        ))
    }

    fn dependent_route<'a>(
        document: &'a TenantDocument,
        tenant: &str,
        name: &str,
    ) -> Option<&'a str> {
        let names = [name.to_owned(), format!("{tenant}/{name}")];
        let mut routes = document.routes.iter();
        let matching_route =
            routes.find(|(_, route)| route.destinations().iter().any(|to| names.contains(to)));
        matching_route.map(|(name, _)| name.as_str())
    }
}

impl TenantObject for RouteSettings {
    const NOUN: &str = "route";
    const IS_ROUTE: bool = true;

    fn objects_mut(document: &mut TenantDocument) -> &mut BTreeMap<String, Self> {
        &mut document.routes
    }

    fn key_path(document: &TenantDocument, name: &str) -> KeyPath {
        KeyPath::new(&["routes"]).element(
            document
                .routes
                .keys()
                .take_while(|other| *other != name)
                .count(),
        )
    }

    fn destinations(&self) -> &[String] {
        self.destinations()
    }
}

/// Fails with all findings, if there are any.
pub(super) fn reject_fields(findings: Vec<Finding>) -> ApiResult<()> {
    if findings.is_empty() {
        return Ok(());
    }
    Err(ApiError::Rejected(
        StatusCode::UNPROCESSABLE_ENTITY,
        findings,
    ))
}

/// Returns the paths of the values below `path` that differ in `after`.
fn changed_values(before: &Value, after: &Value, path: &[&str]) -> Vec<String> {
    match before {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, value)| {
                changed_values(value, &after[name], &[path, &[name.as_str()]].concat())
            })
            .collect(),
        _ => Vec::from_iter((before != after).then(|| path.join("."))),
    }
}

/// Returns an error for each field of `object` whose stored secret would be sent to another address than in `before`.
pub(super) fn secrets_to_resend<T: TenantObject>(object: &T, before: &T) -> Vec<Finding> {
    if object.addresses() == before.addresses() {
        return Vec::new();
    }
    let keeps_origin = object.keeps_origin_of(before);
    let mut object = object.clone();
    let mut fields = object.secret_fields();
    fields.retain(|(field, secret)| {
        // A source's `secrets` are never sent either.
        let may_move = (keeps_origin && field == SIGNING_SECRETS) || field.starts_with("secrets.");
        secret.id().is_some() && !may_move
    });
    fields.dedup_by(|a, b| a.0 == b.0);
    let finding = |(field, _)| Finding {
        field,
        message: format!(
            "a URL or a broker has changed, so the {}'s secrets must be sent again",
            T::NOUN
        ),
        hint: None,
    };
    fields.into_iter().map(finding).collect()
}

/// Returns whether a destination's addresses change only in the path or the query of `url`, so that it may keep its signing
/// secrets.
fn keeps_origin(before: &DestinationSettings, after: &DestinationSettings) -> bool {
    let url_origin = |settings: &DestinationSettings| {
        let url = settings.url.as_deref()?.trim().parse::<Uri>().ok()?;
        Some((url.scheme()?.clone(), url.authority()?.clone()))
    };
    let mut with_old_url = after.clone();
    with_old_url.url.clone_from(&before.url);
    url_origin(after).is_some()
        && url_origin(after) == url_origin(before)
        && with_old_url.addresses() == before.addresses()
}

/// Returns whether a URL names this machine or a private address. The worker also checks each address that a name resolves to.
fn is_private(url: &str) -> bool {
    let url = url.trim().parse::<Uri>().unwrap_or_default();
    let host = url
        .host()
        .unwrap_or_default()
        .trim_end_matches('.')
        .to_ascii_lowercase();
    ip_literal(&host).map_or_else(|| is_local_host(&host), |address| !is_public(address))
}

/// Returns whether a tenant token may set and see a field.
fn is_for_tenants<T: ApiValue>(name: &str) -> bool {
    T::KIND
        .field(name)
        .is_some_and(|field| field.access == Access::Tenant)
}

/// Fails unless a tenant token could have set all of an object's fields.
pub(super) fn check_for_tenant<T: TenantObject>(
    object: &T,
    document: &TenantDocument,
) -> ApiResult<()> {
    let mut allowed_settings = with_fields(object, is_for_tenants::<T>);
    if let Some(field) = changed_fields(object, &allowed_settings).first() {
        return Err(ApiError::forbidden(
            field,
            "only an admin token may set this field",
        ));
    }
    if let Some(error) = allowed_settings.remove_admin_value() {
        return Err(error);
    }
    if let Some((field, _)) = allowed_settings
        .secret_fields()
        .into_iter()
        .find(|(_, secret)| matches!(secret, Secret::Reference(_)))
    {
        return Err(ApiError::forbidden(
            &field,
            "only an admin token may set a reference\nhint: send the secret's value as a string",
        ));
    }
    if let Some((field, _)) = object
        .urls()
        .into_iter()
        .find(|(_, url)| url.is_some_and(is_private))
    {
        return Err(ApiError::forbidden(
            field,
            "only an admin token may name a loopback or private address",
        ));
    }
    match object
        .destinations()
        .iter()
        .find(|name| !document.destinations.contains_key(*name))
    {
        Some(name) => Err(ApiError::invalid(
            "to",
            format!(
                "the tenant has no destination `{}`\nhint: create it first",
                name.escape_debug()
            ),
        )),
        None => Ok(()),
    }
}

impl TenantDocument {
    /// Returns whether a source exists, and a tenant token could have set all of its fields.
    pub(crate) fn tenant_may_change_source(&self, name: &str) -> bool {
        let source = self.sources.get(name);
        source.is_some_and(|source| check_for_tenant(source, self).is_ok())
    }
}

/// Returns an object as a tenant token sees it: without the fields and references that only an admin may set.
pub(super) fn for_tenant<T: TenantObject>(object: &T) -> T {
    let mut visible_settings = with_fields(object, is_for_tenants::<T>);
    visible_settings.remove_admin_value();
    for (_, secret) in visible_settings.secret_fields() {
        if matches!(secret, Secret::Reference(_)) {
            *secret = Secret::stored("hidden".into());
        }
    }
    visible_settings
}
