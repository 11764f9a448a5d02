//! Python's methods. Any other method applies the filter of that name.

use minijinja::value::ValueKind;
use minijinja::{Error, ErrorKind, State, Value};
use minijinja_contrib::pycompat;

use crate::absent::{is_absent, is_null_or_missing};
use crate::coercion::call_tolerating_absent;
use crate::decimal::to_number;
use crate::json::invalid_operation;
use crate::output::or_empty_text;
use crate::{filters, patterns, text};

/// The methods of the variable `loop`.
pub(crate) const LOOP_METHODS: [&str; 2] = ["changed", "cycle"];

/// The methods that are not also filters.
pub(crate) const METHODS: [&str; 19] = [
    "endswith",
    "find",
    "get",
    "isalnum",
    "isalpha",
    "isascii",
    "isdigit",
    "islower",
    "isnumeric",
    "isspace",
    "isupper",
    "keys",
    "lstrip",
    "rfind",
    "rstrip",
    "splitlines",
    "startswith",
    "strip",
    "values",
];

pub(crate) fn call(
    state: &mut State<'_, '_>,
    value: &Value,
    name: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    let operands = || [std::slice::from_ref(value), arguments].concat();
    match (name, arguments) {
        ("get", [key, default @ ..]) => {
            let found = value
                .as_object()
                .and_then(|object| object.get_value(&to_number(key)));
            Ok(found.unwrap_or_else(|| default.first().into()))
        }
        ("startswith" | "endswith", [affix]) => has_affix(state, value, name, affix),
        ("join", [items]) if is_separator(value, items) => {
            filters::apply(state, name, &[items.clone(), value.clone()])
        }
        ("format", _) if let Some(pattern) = value.as_str() => {
            call_tolerating_absent(arguments, &mut |arguments| {
                format(state, pattern, arguments)
            })
        }
        ("keys" | "values", []) if is_absent(value) => Ok(Value::UNDEFINED),
        ("splitlines", [] | [_]) if is_null_or_missing(value) => Ok(Value::UNDEFINED),
        ("count", [item]) if matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable) => {
            let equal_items =
                filters::apply(state, "select", &[value.clone(), "eq".into(), item.clone()])?;
            Ok(equal_items.len().into())
        }
        ("count", [item])
            if is_null_or_missing(value)
                || is_null_or_missing(item)
                || (is_absent(value) && item.as_str().is_none()) =>
        {
            Ok(0.into())
        }
        ("find" | "rfind", [part]) if is_null_or_missing(part) => Ok((-1).into()),
        _ if METHODS.contains(&name) || (name == "count" && !arguments.is_empty()) => {
            call_tolerating_absent(&operands(), &mut |operands| {
                call_python_method(state, &or_empty_text(&operands[0]), name, &operands[1..])
            })
        }
        _ => filters::apply(state, name, &operands()),
    }
}

fn call_python_method(
    state: &mut State<'_, '_>,
    value: &Value,
    name: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    if let ("strip" | "lstrip" | "rstrip", [characters]) = (name, arguments) {
        text::charge_stripping(state, value, characters)?;
    }
    pycompat::unknown_method_callback(state, value, name, arguments).map_err(|error| {
        match error.kind() {
            ErrorKind::UnknownMethod => invalid_operation(format!(
                "a {} has no method `{name}`",
                to_number(value).kind()
            )),
            _ => error,
        }
    })
}

fn has_affix(
    state: &mut State<'_, '_>,
    value: &Value,
    name: &str,
    affix: &Value,
) -> Result<Value, Error> {
    if is_null_or_missing(affix) {
        return Ok(false.into());
    }
    let affix = match affix.kind() {
        ValueKind::String => affix.clone(),
        ValueKind::Seq | ValueKind::Iterable => {
            let absent_values = vec![().into(), Value::UNDEFINED];
            filters::apply(
                state,
                "reject",
                &[affix.clone(), "in".into(), absent_values.into()],
            )?
        }
        _ => {
            return Err(invalid_operation(format!(
                "the argument of `{name}` must be a string or a list of strings"
            )));
        }
    };
    match value.kind() {
        ValueKind::String => call_python_method(state, value, name, &[affix]),
        _ => Ok(false.into()),
    }
}

/// Distinguishes Python's `', '.join(tags)` from the filter's `tags.join(', ')`, in which `tags` may also be a string.
fn is_separator(value: &Value, argument: &Value) -> bool {
    let starts_like_separator = |text: &str| text.starts_with(|c: char| !c.is_alphanumeric());
    match (value.as_str(), argument.as_str()) {
        (Some(text), Some(other)) => {
            starts_like_separator(text) && (is_absent(argument) || !starts_like_separator(other))
        }
        (Some(_), None) => !argument.is_kwargs(),
        (None, _) => false,
    }
}

/// Accepts both Python's `'{}'.format(x)` and the filter's `'%s'.format(x)`.
fn format(state: &mut State<'_, '_>, pattern: &str, arguments: &[Value]) -> Result<Value, Error> {
    let formatted = patterns::format(state, pattern, arguments);
    if pattern.contains('%') && (formatted.is_err() || !pattern.contains('{')) {
        let printed = patterns::printf(state, &[&[pattern.into()], arguments].concat());
        if printed.is_ok() || !pattern.contains("{:") {
            return printed;
        }
    }
    formatted
}
