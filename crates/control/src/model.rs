//! The settings of a tenant. Fields have the names and meanings of the keys in `hookgate.toml`, and all are optional here,
//! because the host decides which are required.

pub(crate) mod destination;
pub(crate) mod document;
pub(crate) mod limits;
pub(crate) mod route;
pub(crate) mod secret;
pub(crate) mod source;
pub(crate) mod state;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A whole number, or a string. A number with a fraction is converted to a string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "the value must be a non-negative number or a string"
)]
pub(crate) enum NumberOrText {
    Number(u32),
    Text(#[serde(deserialize_with = "text_or_fraction")] String),
}

/// A fraction is stored as a string, because the previous release could not load it as a number.
fn text_or_fraction<'de, D: serde::Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    match Value::deserialize(from)? {
        Value::Number(number) if number.is_f64() => Ok(number.to_string()),
        other => String::deserialize(other).map_err(serde::de::Error::custom),
    }
}

/// Converts a value to JSON, without the fields that are not set.
pub(crate) fn to_json(value: &impl Serialize) -> Value {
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
    let (before, after) = (to_json(before), to_json(after));
    let names = [&before, &after]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|fields| fields.keys());
    let mut names: Vec<_> = names
        .filter(|name| before.get(name) != after.get(name))
        .cloned()
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fraction_is_stored_as_a_string() {
        let read = |json| serde_json::from_str::<NumberOrText>(json).ok();
        assert_eq!(read("0.5"), Some(NumberOrText::Text("0.5".into())));
        assert_eq!(read("2"), Some(NumberOrText::Number(2)));
        assert_eq!(read("true"), None);
    }
}
