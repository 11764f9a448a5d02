//! Lets filters take their arguments by position or by name, as they do in Jinja.

use std::borrow::Cow;

use minijinja::value::Kwargs;
use minijinja::{Error, ErrorKind, Value};

/// Returns the named arguments, if this value holds them.
pub(crate) fn named(value: &Value) -> Option<impl Iterator<Item = (String, Value)>> {
    let pairs = value
        .as_object()
        .filter(|_| value.is_kwargs())?
        .try_iter_pairs()?;
    Some(pairs.map(|(name, value)| (name.to_string(), value)))
}

/// Converts one positional argument, or all named ones.
pub(crate) fn map_argument(argument: &Value, mut convert: impl FnMut(&Value) -> Value) -> Value {
    match named(argument) {
        Some(pairs) => pairs
            .map(|(name, value)| (name, convert(&value)))
            .collect::<Kwargs>()
            .into(),
        None => convert(argument),
    }
}

/// Converts a filter's arguments to the form that its implementation takes. The first operand is the filter's input.
pub(crate) fn arrange<'a>(filter: &str, operands: &'a [Value]) -> Result<Cow<'a, [Value]>, Error> {
    let (parameters, is_by_name): (&[&str], _) = match filter {
        "batch" => (&["linecount", "fill_with"], false),
        "d" | "default" => (&["default_value", "boolean"], false),
        "join" => (&["d", "attribute"], false),
        "replace" => (&["old", "new", "count"], false),
        "slice" => (&["slices", "fill_with"], false),
        "split" => (&["sep", "maxsplit"], false),
        "sum" => (&["attribute", "start"], false),
        "tojson" => (&["indent"], false),
        "trim" => (&["chars"], false),
        "truncate" => (&["length", "killwords", "end", "leeway"], false),
        "dateformat" | "datetimeformat" | "timeformat" => (&["format"], true),
        "dictsort" => (&["case_sensitive", "by", "reverse"], true),
        "groupby" => (&["attribute", "default", "case_sensitive"], true),
        "max" | "min" | "unique" => (&["case_sensitive", "attribute"], true),
        "sort" => (&["reverse", "case_sensitive", "attribute"], true),
        _ => return Ok(operands.into()),
    };
    let named = operands.last().and_then(named);
    let count = operands.len() - usize::from(named.is_some());
    if count > 1 + parameters.len() {
        return Err(ErrorKind::TooManyArguments.into());
    }
    if if is_by_name {
        count <= 1
    } else {
        named.is_none()
    } {
        return Ok(operands.into());
    }
    let mut arranged = operands[..count].to_vec();
    for (name, value) in named.into_iter().flatten() {
        let position = parameters.iter().position(|parameter| *parameter == name);
        let position = position
            .map(|index| index + 1)
            .filter(|position| *position >= count)
            .ok_or_else(|| {
                Error::new(
                    ErrorKind::TooManyArguments,
                    format!("`{name}` is unknown or given twice"),
                )
            })?;
        arranged.resize(arranged.len().max(position + 1), Value::UNDEFINED);
        arranged[position] = value;
    }
    if is_by_name {
        let named: Kwargs = parameters
            .iter()
            .copied()
            .zip(arranged.drain(1..))
            .collect();
        arranged.push(named.into());
    }
    Ok(arranged.into())
}
