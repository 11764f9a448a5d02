//! Keeps the values of secrets out of an exported file, and fills them in when the file is applied.

use std::path::Path;

use hookgate_config::schema::api::{ApiValue as _, Kind};
use hookgate_config::schema::{DestinationSettings, SourceSettings};
use hookgate_config_file::secret::SecretRef;
use serde_json::Value;

use super::file::format_toml_key;
use crate::cli::api::settings::read_secret;

/// Stands for a value that the control store has.
const STORED_PLACEHOLDER: &str = "stored";

/// Stands for a value that has been read on this machine.
const NEW_SECRET_PLACEHOLDER: &str = "(a new secret)";

/// Changes the values of one field. The second argument has the values that the API has there.
type FieldEdit<'a> = dyn Fn(&[Value], &[Value]) -> Result<Vec<Value>, String> + 'a;

fn kind_of(collection: &str) -> Kind {
    match collection {
        "sources" => SourceSettings::KIND,
        "destinations" => DestinationSettings::KIND,
        _ => Kind::Object,
    }
}

fn as_list(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

/// Edits each field that has secrets. An error starts with the rest of the field's path.
fn edit_fields(
    kind: Kind,
    value: &mut Value,
    current: &Value,
    edit: &FieldEdit<'_>,
) -> Result<(), String> {
    if matches!(kind, Kind::Secret | Kind::List(Kind::Secret)) {
        let edited_secrets = edit(as_list(value), as_list(current));
        let mut edited_secrets = edited_secrets.map_err(|message| format!(": {message}"))?;
        *value = if value.is_array() {
            Value::Array(edited_secrets)
        } else {
            edited_secrets.pop().unwrap_or_default()
        };
        return Ok(());
    }
    for (name, inner) in value.as_object_mut().into_iter().flatten() {
        let inner_kind = match kind {
            Kind::Map(entry) => *entry,
            _ => kind.field(name).map_or(Kind::Object, |field| field.kind),
        };
        edit_fields(inner_kind, inner, &current[name.as_str()], edit)
            .map_err(|rest| format!(".{}{rest}", format_toml_key(name)))?;
    }
    Ok(())
}

fn is_stored(secret: &Value) -> bool {
    secret.get(STORED_PLACEHOLDER).is_some()
}

/// Returns whether this is a previous value, which a rotation accepts for some time.
fn is_expiring(secret: &Value) -> bool {
    secret.get("expires_at").is_some()
}

/// Returns an object's settings without the values and ids of its secrets, so that a rotation changes nothing in them.
pub(super) fn mask_secrets(collection: &str, settings: &Value) -> Value {
    let mask = |secret: &Value| match secret {
        Value::String(_) => Value::from(NEW_SECRET_PLACEHOLDER),
        _ if is_stored(secret) => Value::from(STORED_PLACEHOLDER),
        _ => secret.clone(),
    };
    let mut settings = settings.clone();
    // The edit cannot fail.
    let _ = edit_fields(
        kind_of(collection),
        &mut settings,
        &Value::Null,
        &|secrets, _| {
            let permanent_secrets = secrets.iter().filter(|secret| !is_expiring(secret));
            Ok(permanent_secrets.map(mask).collect())
        },
    );
    settings
}

/// Returns the settings to send for an object of the file. `current` has those of the API, if the object exists. The
/// path of a secret's file is relative to `directory`. An error starts with the rest of the field's path.
pub(super) fn resolve_secrets(
    collection: &str,
    wanted: &Value,
    current: &Value,
    directory: &Path,
) -> Result<Value, String> {
    let mut settings = wanted.clone();
    edit_fields(
        kind_of(collection),
        &mut settings,
        current,
        &|secrets, known| resolve_field(secrets, known, directory),
    )?;
    Ok(settings)
}

/// Returns the settings that the API has `validated`, in which each secret that differs from the `current` ones is a text.
pub(super) fn mark_new_secrets(collection: &str, validated: &Value, current: &Value) -> Value {
    let mut settings = validated.clone();
    // The edit cannot fail.
    let _ = edit_fields(
        kind_of(collection),
        &mut settings,
        current,
        &|secrets, known| {
            let mark = |secret: &Value| {
                if is_stored(secret) && !known.contains(secret) {
                    Value::from(NEW_SECRET_PLACEHOLDER)
                } else {
                    secret.clone()
                }
            };
            Ok(secrets.iter().map(mark).collect())
        },
    );
    settings
}

/// Reads the file's references, and replaces each `"stored"` by a stored value.
fn resolve_field(
    wanted: &[Value],
    current: &[Value],
    directory: &Path,
) -> Result<Vec<Value>, String> {
    let mut stored_secrets = current
        .iter()
        .filter(|secret| is_stored(secret) && !is_expiring(secret));
    let stored_count = stored_secrets.clone().count();
    let listed_count = wanted.iter().filter(|secret| secret.is_string()).count();
    let mut values = Vec::new();
    for secret in wanted {
        let Some(text) = secret.as_str().map(str::trim) else {
            values.push(secret.clone());
            continue;
        };
        let reference = SecretRef::parse(text).filter(|found| found.at_aws().is_none());
        values.push(match reference {
            Some(reference) => {
                // In a list of the same length, the reference takes the place of a stored value.
                if listed_count == stored_count {
                    stored_secrets.next();
                }
                read_secret(&reference.below(directory).to_string())?
            }
            None if text != STORED_PLACEHOLDER => {
                return Err(
                    "give the secret as \"env:NAME\" or \"file:PATH\", or keep it with \"stored\""
                        .into(),
                );
            }
            None if listed_count < stored_count => {
                return Err("the field has more stored values than the file lists\n\
                    hint: give those that remain as \"env:NAME\" or \"file:PATH\""
                    .into());
            }
            None => stored_secrets.next().cloned().ok_or(
                "there is no stored value to keep, because the secret is new\n\
                 hint: give it as \"env:NAME\" or \"file:PATH\"",
            )?,
        });
    }
    for (position, secret) in current.iter().enumerate() {
        if is_expiring(secret) && !values.is_empty() && !values.contains(secret) {
            values.insert(position.min(values.len()), secret.clone());
        }
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_rotation_does_not_change_the_export_and_survives_applying_it() {
        let current_settings = json!({ "options": { "a": "stored" }, "secrets": { "secret": [
            { "stored": "1" }, { "stored": "2", "expires_at": "2030-01-01T00:00:00Z" }, { "reference": "env:A" },
        ] } });
        let exported = mask_secrets("sources", &current_settings);
        assert_eq!(
            exported["secrets"]["secret"],
            json!(["stored", { "reference": "env:A" }])
        );
        let resolved_settings =
            resolve_secrets("sources", &exported, &current_settings, Path::new(""));
        assert_eq!(resolved_settings.unwrap(), current_settings);
    }

    #[test]
    fn a_reference_is_always_read_and_only_a_stored_value_can_be_kept() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("key"), "hush\r\n").unwrap();
        let current = json!({ "url": "https://a", "secrets": [{ "stored": "1" }] });
        let resolve = |url: &str, secrets: &[&str]| {
            let desired = json!({ "url": url, "secrets": secrets });
            resolve_secrets("destinations", &desired, &current, directory.path())
                .map(|settings| settings["secrets"].clone())
        };
        assert!(resolve("https://a", &["file:missing"]).is_err());
        assert_eq!(
            resolve("https://a", &["file:key"]).unwrap(),
            json!(["hush"])
        );
        let other_path = resolve("https://a/b", &["stored"]);
        assert_eq!(other_path.unwrap(), current["secrets"]);
        let resolved_secrets = resolve("https://a", &["file:key", "stored"]);
        assert_eq!(
            resolved_secrets.unwrap(),
            json!(["hush", { "stored": "1" }])
        );
        let error = resolve("https://a", &["stored", "stored"]).unwrap_err();
        assert!(error.starts_with(".secrets: there is no stored"), "{error}");
        let error = resolve("https://a", &["hush"]).unwrap_err();
        assert!(error.contains("env:NAME") && !error.contains("hush"));
    }
}
