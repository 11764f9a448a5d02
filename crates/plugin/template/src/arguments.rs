//! Lets filters take their arguments by position or by name, as they do in Jinja.

use std::borrow::Cow;

use minijinja::value::Kwargs;
use minijinja::{Error, ErrorKind, Value};

/// Returns the named arguments, if this value holds them.
pub(crate) fn named_arguments(value: &Value) -> Option<impl Iterator<Item = (String, Value)>> {
    let pairs = value
        .as_object()
        .filter(|_| value.is_kwargs())?
        .try_iter_pairs()?;
    Some(pairs.map(|(name, value)| (name.to_string(), value)))
}

/// Converts one positional argument, or all named ones.
pub(crate) fn map_argument(argument: &Value, mut convert: impl FnMut(&Value) -> Value) -> Value {
    match named_arguments(argument) {
        Some(pairs) => pairs
            .map(|(name, value)| (name, convert(&value)))
            .collect::<Kwargs>()
            .into(),
        None => convert(argument),
    }
}

/// Converts a filter's arguments to the form that its implementation takes. The first operand is the filter's input.
pub(crate) fn normalize_arguments<'a>(
    filter: &str,
    operands: &'a [Value],
) -> Result<Cow<'a, [Value]>, Error> {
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
    let keyword_arguments = operands.last().and_then(named_arguments);
    let count = operands.len() - usize::from(keyword_arguments.is_some());
    if count > 1 + parameters.len() {
        return Err(ErrorKind::TooManyArguments.into());
    }
    if if is_by_name {
        count <= 1
    } else {
        keyword_arguments.is_none()
    } {
        return Ok(operands.into());
    }
    let mut new_operands = operands[..count].to_vec();
    for (name, value) in keyword_arguments.into_iter().flatten() {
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
        new_operands.resize(new_operands.len().max(position + 1), Value::UNDEFINED);
        new_operands[position] = value;
    }
    if is_by_name {
        let keyword_arguments: Kwargs = parameters
            .iter()
            .copied()
            .zip(new_operands.drain(1..))
            .collect();
        new_operands.push(keyword_arguments.into());
    }
    Ok(new_operands.into())
}
