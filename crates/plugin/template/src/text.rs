//! The filters that produce text: `truncate` and `tojson`.

use minijinja::{Error, State, Value};

use crate::json::JsonText;
use crate::output;

/// MiniJinja counts this much text as one step.
pub(crate) const BYTES_PER_STEP: usize = 64;

pub(crate) fn charge_bytes(state: &State<'_, '_>, bytes: usize) -> Result<(), Error> {
    state.consume_fuel((bytes / BYTES_PER_STEP) as u64)
}

/// Charges for stripping characters from a text, which compares each of the text's characters with all of them.
pub(crate) fn charge_stripping(
    state: &State<'_, '_>,
    text: &Value,
    characters: &Value,
) -> Result<(), Error> {
    let [text, characters] = [text, characters].map(|value| value.as_str().map_or(0, str::len));
    charge_bytes(state, text.saturating_mul(characters / BYTES_PER_STEP))
}

/// Takes Jinja's arguments. Unlike in Jinja, the defaults use all of `length` and never exceed it.
pub(crate) fn truncate(
    text: Option<String>,
    length: Option<usize>,
    cuts_words: Option<Value>,
    end: Option<&str>,
    leeway: Option<usize>,
) -> String {
    let text = text.unwrap_or_default();
    let length = length.unwrap_or(255);
    if text
        .chars()
        .nth(length.saturating_add(leeway.unwrap_or(0)))
        .is_none()
    {
        return text;
    }
    let end = end.unwrap_or("…");
    let mut truncated: String = text
        .chars()
        .take(length.saturating_sub(end.chars().count()))
        .collect();
    if cuts_words.is_some_and(|cuts| !cuts.is_true()) {
        truncated.truncate(truncated.rfind(' ').unwrap_or(truncated.len()));
    }
    truncated.extend(end.chars().take(length));
    truncated
}

pub(crate) fn to_json(
    state: &State<'_, '_>,
    value: &Value,
    indent: Option<usize>,
) -> Result<Value, Error> {
    let text = output::to_json(value, indent)?;
    charge_bytes(state, indent.map_or(0, |_| text.len()))?;
    Ok(Value::from_object(JsonText(text)))
}
