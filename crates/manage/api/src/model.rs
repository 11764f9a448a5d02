//! A tenant's document and state, the portal's brand, and operations on the JSON of its settings.

pub(crate) mod brand;
pub(crate) mod document;
pub(crate) mod former_accounts;
pub(crate) mod migration;
pub(crate) mod partial;
pub(crate) mod state;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Removes the fields that are not set.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Converts a value to JSON, without the fields that are not set.
pub(crate) fn to_json(value: &impl Serialize) -> Value {
    // All maps have strings as keys, so this cannot fail.
    let mut json = serde_json::to_value(value).unwrap_or_default();
    remove_nulls(&mut json);
    json
}

/// Returns a copy of `settings` with only the fields for which `keep` returns true.
pub(crate) fn with_fields<T: Serialize + DeserializeOwned + Default>(
    settings: &T,
    keep: impl Fn(&str) -> bool,
) -> T {
    let mut json = to_json(settings);
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|name, _| keep(name));
    }
    serde_json::from_value(json).unwrap_or_default()
}

/// Returns the names of the fields in which two objects differ.
pub(crate) fn changed_fields(before: &impl Serialize, after: &impl Serialize) -> Vec<String> {
    let old_json = to_json(before);
    let new_json = to_json(after);
    let names = [&old_json, &new_json]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|fields| fields.keys());
    let mut names: Vec<_> = names
        .filter(|name| old_json.get(name) != new_json.get(name))
        .cloned()
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}
