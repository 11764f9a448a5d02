//! Converts absent values and decimals for the operations of MiniJinja, which accept neither.

use minijinja::value::{DynObject, Kwargs, Tuple, ValueKind};
use minijinja::{Error, ErrorKind, State, Value};

use crate::absent::{is_absent, missing_operand_result};
use crate::arguments::map_argument;
use crate::decimal::{self, Decimal};
use crate::group::ItemGroup;
use crate::json::{Container, JsonText, MAX_DEPTH};

/// Returns whether other data could have avoided the error.
fn depends_on_data(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::InvalidOperation | ErrorKind::UndefinedError
    )
}

/// Runs `call` so that no absent operand makes it fail.
///
/// After a failure, the call is repeated with absent operands as missing ones, and with the result of `tojson` as a string. If
/// it fails again, its result is missing. A wrong type remains a failure, because a false filter would drop the event.
pub(crate) fn call_tolerating_absent(
    operands: &[Value],
    call: &mut dyn FnMut(&[Value]) -> Result<Value, Error>,
) -> Result<Value, Error> {
    let error = match call(operands) {
        Err(error) if depends_on_data(&error) => error,
        result => return result,
    };
    let mut has_json = false;
    let mut has_absent = false;
    let mut replace = |value: &Value| match value.downcast_object_ref() {
        Some(JsonText(text)) if text.parse::<f64>().is_err() => {
            has_json = true;
            text.into()
        }
        _ if is_absent(value) => {
            has_absent = true;
            Value::UNDEFINED
        }
        _ => value.clone(),
    };
    let replaced: Vec<_> = operands
        .iter()
        .map(|operand| map_argument(operand, &mut replace))
        .collect();
    if !has_absent && !has_json {
        return Err(error);
    }
    match call(&replaced) {
        Err(error) if has_absent && depends_on_data(&error) => {
            missing_operand_result(Value::UNDEFINED)
        }
        result => result,
    }
}

/// Runs `call` so that it sees only MiniJinja's numbers, at any depth of its operands.
pub(crate) fn with_numbers(
    state: &mut State<'_, '_>,
    operands: &[Value],
    call: impl FnOnce(&mut State<'_, '_>, &[Value]) -> Result<Value, Error>,
) -> Result<Value, Error> {
    decimal::without_digits(|| {
        let converted = convert_all(state, operands, 0)?;
        call(state, converted.as_deref().unwrap_or(operands))
    })
}

/// Returns `None` if the values contain no decimal.
fn convert_all(
    state: &State<'_, '_>,
    values: &[Value],
    depth: usize,
) -> Result<Option<Vec<Value>>, Error> {
    let mut converted = None;
    if decimal::has_been_read() && depth < MAX_DEPTH {
        for (index, value) in values.iter().enumerate() {
            if let Some(value) = convert(state, value, depth)? {
                converted.get_or_insert_with(|| values.to_vec())[index] = value;
            }
        }
    }
    Ok(converted)
}

fn convert(state: &State<'_, '_>, value: &Value, depth: usize) -> Result<Option<Value>, Error> {
    if let Some(decimal) = value.downcast_object_ref::<Decimal>() {
        return Ok(Some(decimal.number.clone()));
    }
    // A part of the body converts its entries when they are read.
    let object = value
        .as_object()
        .filter(|_| value.downcast_object_ref::<Container>().is_none());
    let mut keys = Vec::new();
    let mut items = Vec::new();
    for (key, item) in object
        .and_then(DynObject::try_iter_pairs)
        .into_iter()
        .flatten()
    {
        state.consume_fuel(1)?;
        keys.push(key);
        items.push(item);
    }
    Ok(
        convert_all(state, &items, depth + 1)?.map(|items| match value.kind() {
            _ if value.is_kwargs() => keys
                .iter()
                .map(Value::to_string)
                .zip(items)
                .collect::<Kwargs>()
                .into(),
            _ if value.downcast_object_ref::<ItemGroup>().is_some() => {
                Value::from_object(ItemGroup(items))
            }
            _ if value.is_tuple() => Tuple::from(items).into(),
            ValueKind::Map => Value::from_pairs(keys.into_iter().zip(items)),
            _ => items.into(),
        }),
    )
}
