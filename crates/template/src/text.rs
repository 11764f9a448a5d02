//! The filters that produce text: `truncate`, `tojson`, and both kinds of `format`.

use std::error::Error as _;

use minijinja::formatting::{self, FormatStyle};
use minijinja::{Error, ErrorKind, State, Value};

use crate::absent::or_empty_text;
use crate::arguments::map_argument;
use crate::coercion::with_numbers;
use crate::json::JsonText;
use crate::output;

/// MiniJinja counts this much text as one step.
pub(crate) const BYTES_PER_STEP: usize = 64;

pub(crate) fn charge_bytes(state: &State<'_, '_>, bytes: usize) -> Result<(), Error> {
    state.consume_fuel((bytes / BYTES_PER_STEP) as u64)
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
    let mut kept: String = text
        .chars()
        .take(length.saturating_sub(end.chars().count()))
        .collect();
    if cuts_words.is_some_and(|cuts| !cuts.is_true()) {
        kept.truncate(kept.rfind(' ').unwrap_or(kept.len()));
    }
    kept.extend(end.chars().take(length));
    kept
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

fn printable(operands: &[Value]) -> Vec<Value> {
    operands
        .iter()
        .map(|operand| map_argument(operand, or_empty_text))
        .collect()
}

/// Marks the error of a pattern with too few arguments, which no event can supply.
fn classify(error: Error) -> Error {
    let is_too_few = |detail: &str| {
        detail.starts_with("argument not found") || detail.starts_with("missing an argument")
    };
    match error.detail() {
        Some(detail) if is_too_few(detail) && error.source().is_none() => {
            Error::new(ErrorKind::MissingArgument, detail.to_owned())
        }
        _ => error,
    }
}

/// Fills in a pattern such as `%s`, which is the first operand.
pub(crate) fn printf(state: &mut State<'_, '_>, operands: &[Value]) -> Result<Value, Error> {
    let operands = printable(operands);
    // `%s` takes a decimal's digits, whereas `%f` needs its number.
    state
        .apply_filter("format", &operands)
        .or_else(|_| {
            with_numbers(state, &operands, |state, operands| {
                state.apply_filter("format", operands)
            })
        })
        .map_err(classify)
}

/// Fills in a pattern such as `{}`.
pub(crate) fn format(
    state: &mut State<'_, '_>,
    pattern: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    let arguments = printable(arguments);
    let longest = arguments
        .iter()
        .map(|argument| argument.to_string().len())
        .max();
    let mut has_options = false;
    // MiniJinja does not limit the result, so each field's largest size is charged in advance.
    for field in pattern.split('{').skip(1) {
        charge_bytes(state, longest.unwrap_or(0) + BYTES_PER_STEP)?;
        let field = field.rsplit_once('}').map_or(field, |(field, _)| field);
        has_options |= field.contains(':');
        for width in field.split(|c: char| !c.is_ascii_digit()) {
            charge_bytes(state, width.parse().unwrap_or(0))?;
        }
    }
    let fill = |arguments: &[Value]| {
        formatting::format(FormatStyle::StrFormat, pattern, arguments)
            .map(Value::from)
            .map_err(classify)
    };
    if has_options {
        with_numbers(state, &arguments, |_, arguments| fill(arguments))
    } else {
        fill(&arguments)
    }
}
