//! Extends the filters, such as `upper` and `map`, to absent values and decimals.

mod order;

use minijinja::value::{Kwargs, ValueKind, from_args};
use minijinja::{Error, ErrorKind, State, Value};

use crate::absent::{is_absent, is_null_or_missing};
use crate::arguments::{map_argument, normalize_arguments};
use crate::coercion::{call_tolerating_absent, with_numbers};
use crate::decimal::to_number;
use crate::json::invalid_operation;
use crate::output::or_empty_text;
use crate::{operators, patterns, text, time};

/// Applies a filter to the first operand.
pub(crate) fn apply(
    state: &mut State<'_, '_>,
    name: &str,
    operands: &[Value],
) -> Result<Value, Error> {
    let operands = normalize_arguments(name, operands)?;
    match (name, &*operands) {
        // A blank separator is not an absent value.
        ("join" | "split", [input, separator]) => {
            call_tolerating_absent(std::slice::from_ref(input), &mut |input| {
                try_apply(state, name, &[input[0].clone(), separator.clone()])
            })
        }
        _ => call_tolerating_absent(&operands, &mut |operands| try_apply(state, name, operands)),
    }
}

fn try_apply(state: &mut State<'_, '_>, name: &str, operands: &[Value]) -> Result<Value, Error> {
    let (input, arguments) = operands.split_first().ok_or(ErrorKind::MissingArgument)?;
    let argument = |index: usize| arguments.get(index).cloned().unwrap_or_default();
    let option = |name| argument(0).get_attr(name).unwrap_or_default();
    let built_in =
        |state: &mut State<'_, '_>, operands: &[Value]| state.apply_filter(name, operands);
    let with_input = |input| {
        let arguments = arguments
            .iter()
            .map(|argument| map_argument(argument, to_number));
        std::iter::once(input).chain(arguments).collect::<Vec<_>>()
    };
    match name {
        "pprint" if is_null_or_missing(input) => Ok("".into()),
        "capitalize" | "lower" | "safe" | "string" | "title" | "trim" | "upper"
            if input.is_none() || (input.as_object().is_some() && arguments.is_empty()) =>
        {
            built_in(state, &with_input(or_empty_text(input)))
        }
        "trim" => {
            text::charge_stripping(state, input, &argument(0))?;
            built_in(state, operands)
        }
        "indent" | "truncate" => built_in(state, &with_input(or_empty_text(input))),
        "attr" | "batch" | "slice" | "split" | "tojson" => {
            built_in(state, &with_input(input.clone()))
        }
        "replace" if arguments.len() >= 2 => built_in(
            state,
            &[
                or_empty_text(input),
                argument(0),
                or_empty_text(&argument(1)),
                to_number(&argument(2)),
            ],
        ),
        "format" => patterns::printf(state, operands),
        "join" => {
            let items = collect(state, input, &mut |_, item| {
                Ok(Some(or_empty_text(&attribute(item, &argument(1)))))
            })?;
            built_in(state, &[items, argument(0)])
        }
        "sum" => {
            let items = collect(state, input, &mut |_, item| {
                Ok(Some(to_number(&attribute(item, &argument(0)))).filter(|item| !is_absent(item)))
            })?;
            built_in(state, &[items, Value::UNDEFINED, to_number(&argument(1))])
        }
        "map" => map(state, input, arguments),
        "select" | "reject" => select(state, input, &Value::UNDEFINED, arguments, name == "select"),
        "selectattr" | "rejectattr" => {
            let (path, test) = arguments.split_first().ok_or(ErrorKind::MissingArgument)?;
            select(
                state,
                input,
                &path.to_string().into(),
                test,
                name == "selectattr",
            )
        }
        "dateformat" | "datetimeformat" | "timeformat" => {
            // Each field of the format can be padded to 255 bytes.
            let fields = option("format").to_string().matches('%').count();
            text::charge_bytes(state, fields.saturating_mul(255))?;
            built_in(state, &with_input(time::normalize(input)))
        }
        "dictsort" if option("by").as_str() == Some("value") => {
            let pairs = with_numbers(state, operands, built_in)?;
            order::with_original_values(state, &pairs, input)
        }
        "groupby" | "max" | "min" | "sort" | "unique" => {
            match order::with_digits(state, name, input, &argument(0))? {
                Some(result) => Ok(result),
                None => with_numbers(state, operands, built_in),
            }
        }
        "abs" | "float" | "int" | "round" => with_numbers(state, operands, built_in),
        _ => built_in(state, operands),
    }
}

type Conversion<'a> = dyn FnMut(&mut State<'_, '_>, Value) -> Result<Option<Value>, Error> + 'a;

/// Builds a list from the items of `input` for which `convert` returns a value.
fn collect(
    state: &mut State<'_, '_>,
    input: &Value,
    convert: &mut Conversion<'_>,
) -> Result<Value, Error> {
    let mut items = Vec::new();
    for item in input.try_iter()?.checked() {
        state.consume_fuel(1)?;
        items.extend(convert(state, item?)?);
    }
    Ok(items.into())
}

/// Follows a path such as `user.emails.0`. Without a path, returns the item.
fn attribute(item: Value, path: &Value) -> Value {
    let step = |value: Value, key: &Value| match value.kind() {
        ValueKind::Invalid => value,
        _ => value.get_item(key).unwrap_or_default(),
    };
    match path.as_str() {
        Some(path) => path.split('.').fold(item, |value, name| {
            step(
                value,
                &name
                    .parse::<usize>()
                    .map_or_else(|_| name.into(), Value::from),
            )
        }),
        None if is_null_or_missing(path) => item,
        None => step(item, &to_number(path)),
    }
}

fn map(state: &mut State<'_, '_>, input: &Value, arguments: &[Value]) -> Result<Value, Error> {
    let (positional, named): (&[Value], Kwargs) = from_args(arguments)?;
    let Some(name) = positional.first() else {
        let path: Value = named.get("attribute")?;
        let default: Value = named.get("default").unwrap_or_default();
        named.assert_all_used()?;
        return collect(state, input, &mut |_, item| {
            let attribute_value = attribute(item, &path);
            Ok(Some(
                if attribute_value.is_undefined() || is_null_or_missing(&path) {
                    default.clone()
                } else {
                    attribute_value
                },
            ))
        });
    };
    let name = checked_name(state, "filter", name)?;
    let mut operands = arguments.to_vec();
    collect(state, input, &mut |state, item| {
        operands[0] = item;
        let result = match apply(state, name, &operands) {
            // A named argument that the filter lacks is ignored.
            Err(_) if positional.len() < operands.len() => {
                apply(state, name, &operands[..positional.len()])
            }
            result => result,
        }?;
        let texts = [&operands[0], &result]
            .into_iter()
            .filter_map(Value::as_str);
        text::charge_bytes(state, texts.map(str::len).sum())?;
        state.consume_fuel(
            result
                .downcast_object_ref::<Vec<Value>>()
                .map_or(0, Vec::len) as u64
                / 2,
        )?;
        Ok(Some(result))
    })
}

/// Keeps the items for which a test of the value at `path` gives `wanted`. `test` holds the test's name and arguments.
fn select(
    state: &mut State<'_, '_>,
    input: &Value,
    path: &Value,
    test: &[Value],
    wanted: bool,
) -> Result<Value, Error> {
    let name = test.first().filter(|name| !is_null_or_missing(name));
    let name = name
        .map(|name| checked_name(state, "test", name))
        .transpose()?;
    let mut operands = test.to_vec();
    collect(state, input, &mut |state, item| {
        let mut value = attribute(item.clone(), path);
        if let Some(name) = name {
            text::charge_bytes(state, value.as_str().map_or(0, str::len))?;
            operands[0] = value;
            value = operators::perform_test(state, name, &operands)?;
        }
        Ok((value.is_true() == wanted).then_some(item))
    })
}

/// Checks that an argument names a `filter` or a `test`.
fn checked_name<'a>(
    state: &mut State<'_, '_>,
    kind: &str,
    name: &'a Value,
) -> Result<&'a str, Error> {
    let text = name.as_str().filter(|_| !is_absent(name));
    let text =
        text.ok_or_else(|| invalid_operation(format!("the name of a {kind} must be a string")))?;
    if !text.starts_with('#') && state.perform_test(kind, std::slice::from_ref(name))? {
        return Ok(text);
    }
    let kind = if kind == "test" {
        ErrorKind::UnknownTest
    } else {
        ErrorKind::UnknownFilter
    };
    Err(Error::new(kind, format!("`{text}`")))
}
