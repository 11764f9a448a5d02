//! Fills in patterns such as `%s` and `{}` field by field, so that an absent value or a decimal affects only its own field.

use minijinja::formatting::{self, FormatStyle};
use minijinja::value::ValueKind;
use minijinja::{Error, ErrorKind, State, Value};

use crate::absent::{is_absent, missing_operand_result};
use crate::decimal::to_number;
use crate::json::invalid_operation;
use crate::output::or_empty_text;
use crate::text::{BYTES_PER_STEP, charge_bytes};

/// The letters that end a field for a number.
const NUMERIC_CONVERSIONS: [char; 11] = ['d', 'i', 'o', 'x', 'X', 'e', 'E', 'f', 'F', 'g', 'G'];

fn missing_argument_error(field: &str) -> Error {
    Error::new(
        ErrorKind::MissingArgument,
        format!("no value for `{field}`"),
    )
}

/// Fills in a pattern such as `%s`, which is the first operand.
pub(crate) fn printf(state: &mut State<'_, '_>, operands: &[Value]) -> Result<Value, Error> {
    let (original, arguments) = operands.split_first().ok_or(ErrorKind::MissingArgument)?;
    let original = or_empty_text(original);
    let mut rest = original
        .as_str()
        .ok_or_else(|| invalid_operation("the pattern is not a string"))?;
    let mut positional = arguments.iter();
    let mut pattern = String::new();
    let mut values = Vec::new();
    while let Some((literal, field)) = rest.split_once('%') {
        pattern.push_str(literal);
        let named_field = field
            .strip_prefix('(')
            .and_then(|field| field.split_once(')'));
        let field = named_field.map_or(field, |(_, field)| field);
        let end = field.find(|c: char| c == '%' || (c.is_ascii_alphabetic() && !"hlL".contains(c)));
        let (options, after) = field.split_at(end.map_or(field.len(), |end| end + 1));
        rest = after;
        let value = match (named_field, arguments) {
            (None, _) if options == "%" => {
                pattern.push_str("%%");
                continue;
            }
            (Some((name, _)), [object, ..])
                if object.kind() == ValueKind::Map || is_absent(object) =>
            {
                object.get_attr(name).unwrap_or_default()
            }
            (Some(_), [_, ..]) => return Err(invalid_operation("a named field needs an object")),
            _ => positional
                .next()
                .ok_or_else(|| missing_argument_error(&format!("%{options}")))?
                .clone(),
        };
        charge_bytes(state, value.as_str().map_or(0, str::len) + BYTES_PER_STEP)?;
        if !options.ends_with(NUMERIC_CONVERSIONS) {
            values.push(or_empty_text(&value));
        } else if is_absent(&value) {
            missing_operand_result(())?;
            continue;
        } else {
            values.push(to_number(&value));
        }
        pattern.extend(["%", options]);
    }
    pattern.push_str(rest);
    if pattern.is_empty() && original.is_true() {
        return Ok(Value::UNDEFINED);
    }
    values.insert(
        0,
        if original.is_safe() {
            Value::from_safe_string(pattern)
        } else {
            pattern.into()
        },
    );
    state.apply_filter("format", &values)
}

/// Fills in a pattern such as `{}`.
pub(crate) fn format(
    state: &State<'_, '_>,
    mut rest: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    let mut positional = arguments.iter().filter(|argument| !argument.is_kwargs());
    let mut text = String::new();
    let mut lacks_number = false;
    while let Some(start) = rest.find(['{', '}']) {
        let (brace, after) = rest[start..].split_at(1);
        text.push_str(&rest[..start]);
        if let Some(after) = after.strip_prefix(brace) {
            text.push_str(brace);
            rest = after;
            continue;
        }
        let (field, after) = after
            .split_once('}')
            .filter(|_| brace == "{")
            .ok_or_else(|| {
                Error::new(
                    ErrorKind::SyntaxError,
                    format!("unpaired `{brace}` in the pattern"),
                )
            })?;
        rest = after;
        let (path, options) = field.split_once(':').unwrap_or((field, ""));
        let value = match path {
            "" => positional.next().cloned(),
            _ => look_up(path, arguments),
        };
        let value = value.ok_or_else(|| missing_argument_error(&format!("{{{field}}}")))?;
        let formatted = format_field(state, options, &value)?;
        charge_bytes(
            state,
            formatted.as_ref().map_or(0, String::len) + BYTES_PER_STEP,
        )?;
        if formatted.is_none() {
            lacks_number = missing_operand_result(true)?;
        }
        text.extend(formatted);
    }
    text.push_str(rest);
    Ok(if lacks_number && text.is_empty() {
        Value::UNDEFINED
    } else {
        text.into()
    })
}

/// Follows a path such as `0.labels[1]` or `user.name`.
fn look_up(path: &str, arguments: &[Value]) -> Option<Value> {
    let mut names = path.split(['.', '[', ']']).filter(|name| !name.is_empty());
    let first = names
        .next()
        .filter(|name| name.chars().all(|c| c == '_' || c.is_alphanumeric()))?;
    let root = match first.parse::<usize>() {
        Ok(index) => arguments
            .get(index)
            .filter(|argument| !argument.is_kwargs())?
            .clone(),
        Err(_) => arguments
            .last()
            .filter(|argument| argument.is_kwargs())?
            .get_attr(first)
            .ok()?,
    };
    Some(names.fold(root, |value, name| {
        let key = name
            .parse::<usize>()
            .map_or_else(|_| name.into(), Value::from);
        value.get_item(&key).unwrap_or_default()
    }))
}

/// Returns `None` if the options need a number, and the value is absent.
fn format_field(
    state: &State<'_, '_>,
    options: &str,
    value: &Value,
) -> Result<Option<String>, Error> {
    // MiniJinja does not limit the width or the precision.
    for width in options.split(|c: char| !c.is_ascii_digit()) {
        charge_bytes(state, width.parse().unwrap_or(0))?;
    }
    let field = format!("{{:{options}}}");
    let print = |value| formatting::format(FormatStyle::StrFormat, &field, &[value]);
    let value = or_empty_text(value);
    match print(if options.is_empty() {
        value.clone()
    } else {
        to_number(&value)
    }) {
        Err(_) if print(0.into()).is_err() && print("".into()).is_err() => Err(Error::new(
            ErrorKind::SyntaxError,
            format!("unsupported field `{field}`"),
        )),
        Err(_) if is_absent(&value) => Ok(None),
        result => result.map(Some),
    }
}
