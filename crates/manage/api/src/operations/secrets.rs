//! Moves the secrets of a request into the tenant's document, and rotates the secrets of sources.

use hookgate_config::schema::SourceSettings;
use hookgate_config::schema::api::{Secret, Timestamp};
use hookgate_config::secret::SecretRef;
use serde::Deserialize;
use utoipa::ToSchema;

use super::restrictions::{TenantObject, reject_fields, secrets_to_resend};
use crate::keys::random_hex;
use crate::model::document::SecretValues;
use crate::problem::{ApiError, ApiResult};
use crate::time;

/// The maximum number of values in one field. Each one is tried on every delivery, or signs every request.
const MAX_VALUES_PER_FIELD: usize = 8;

const MAX_OVERLAP_DAYS: u64 = 90;

/// A new value for one of a source's secrets.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rotation {
    /// The new value.
    pub value: String,
    /// How long the previous values are still accepted, such as `24h` or `0s`. At most 90 days.
    pub overlap: String,
}

/// Replaces each value in `object` by the id under which it is added to `values`. A value that the same field already has
/// keeps its id, so that repeating a request changes nothing.
pub(super) fn store_secrets<T: TenantObject>(
    object: &mut T,
    before: Option<&T>,
    values: &mut SecretValues,
) -> ApiResult<()> {
    let mut old_object = before.cloned().unwrap_or_default();
    let missing_secrets = secrets_to_resend(object, &old_object);
    let old_secret_fields = old_object.secret_fields();
    let mut fields = object.secret_fields();
    if let Some(same) = fields
        .chunk_by(|a, b| a.0 == b.0)
        .find(|same| same.len() > MAX_VALUES_PER_FIELD)
    {
        return Err(ApiError::invalid(
            &same[0].0,
            format!("a secret can have at most {MAX_VALUES_PER_FIELD} values"),
        ));
    }
    for (field, secret) in &mut fields {
        let mut ids = old_secret_fields
            .iter()
            .filter(|(other, _)| other == field)
            .filter_map(|(_, secret)| secret.id());
        match &**secret {
            Secret::Value(value) if SecretRef::parse(value).is_some() => {
                let hint = "send the secret's value, or with an admin token, {\"reference\": \"env:NAME\"}";
                return Err(ApiError::invalid(
                    field,
                    format!("the value looks like a reference\nhint: {hint}"),
                ));
            }
            Secret::Value(value) => {
                let id = match ids.find(|id| values.0.get(*id) == Some(value)) {
                    Some(id) => id.to_owned(),
                    None => random_hex::<8>()?,
                };
                values.0.insert(id.clone(), value.clone());
                **secret = Secret::stored(id);
            }
            Secret::Stored(kept) if !ids.any(|id| id == kept.stored) => {
                return Err(ApiError::invalid(
                    field,
                    "this field has no stored secret with that id\nhint: send the secret's value as a string",
                ));
            }
            Secret::Reference(named)
                if !matches!(
                    SecretRef::parse(&named.reference),
                    Some(SecretRef::Env(_) | SecretRef::File(_))
                ) =>
            {
                return Err(ApiError::invalid(
                    field,
                    "a reference must be `env:NAME` or `file:PATH`",
                ));
            }
            Secret::Stored(_) | Secret::Reference(_) => {}
        }
    }
    reject_fields(missing_secrets)
}

impl Rotation {
    /// Makes the value the first of a source's secret `name`, and lets the others expire.
    pub(super) fn apply(
        &self,
        source: &mut SourceSettings,
        name: &str,
        values: &SecretValues,
        now: u64,
    ) -> ApiResult<()> {
        let end = time::time_after_duration(now, &self.overlap, MAX_OVERLAP_DAYS)
            .map_err(|message| ApiError::invalid("overlap", message))?;
        let secret_values = source
            .secrets
            .get_or_insert_default()
            .entry(name.to_owned())
            .or_default();
        secret_values
            .retain(|secret| secret.id().and_then(|id| values.0.get(id)) != Some(&self.value));
        for secret in secret_values.iter_mut() {
            let Secret::Stored(old) = secret else {
                return Err(ApiError::conflict(
                    "the secret is a reference, which cannot expire\nhint: replace the source instead",
                ));
            };
            old.expires_at = Some(
                old.expires_at
                    .map_or(end, |earlier: Timestamp| earlier.min(end)),
            );
        }
        secret_values.insert(0, Secret::Value(self.value.clone()));
        Ok(())
    }
}
