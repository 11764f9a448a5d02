//! The options of a transform, and their limits.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The options of a transform: any object without `null`, with at most 8 levels, whose numbers are in the range of a signed
/// 64-bit integer.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TransformOptions(BTreeMap<String, Value>);

/// The JSON and TOML parsers limit the depth of the whole document, which must stay readable.
const MAX_NESTING_DEPTH: usize = 8;

impl TransformOptions {
    /// Fails unless the options can be stored, and converted to TOML values, without a change.
    pub fn check(&self) -> Result<(), &'static str> {
        self.0.iter().try_for_each(|entry| check_entry(entry, 1))
    }
}

fn check_entry((name, value): (&String, &Value), depth: usize) -> Result<(), &'static str> {
    // The parsers mark their own types with such names.
    if name.starts_with("$__") || name.starts_with("$serde") {
        return Err("a name must not start with `$__` or `$serde`");
    }
    check_value(value, depth)
}

fn check_value(value: &Value, depth: usize) -> Result<(), &'static str> {
    let is_huge = |number: f64| number.abs() >= 2_f64.powi(63);
    match value {
        _ if depth > MAX_NESTING_DEPTH => Err("the options must have at most 8 levels"),
        Value::Null => Err("the options must not contain null\nhint: omit the value"),
        Value::Number(number) if !number.is_i64() && number.as_f64().is_none_or(is_huge) => {
            Err("a number is too large\nhint: write it as a string")
        }
        Value::Array(items) => items
            .iter()
            .try_for_each(|item| check_value(item, depth + 1)),
        Value::Object(fields) => fields
            .iter()
            .try_for_each(|entry| check_entry(entry, depth + 1)),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}
