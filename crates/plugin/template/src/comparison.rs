//! Compares text with numbers, because forms and many providers send amounts as text.

use std::cmp::Ordering;

use minijinja::value::ValueKind;
use minijinja::{Error, State, Value};

use crate::decimal::to_number;

/// Longer text is not a number.
const MAX_NUMBER_BYTES: usize = 100;

/// Parses a decimal number such as `-5.00`, `007` or `1e3`.
fn parse_number(text: &str) -> Option<Value> {
    let text = Some(text)
        .filter(|text| text.len() <= MAX_NUMBER_BYTES)?
        .trim();
    // Integers keep all of their digits, also before a fraction of zero.
    let integer = match text.split_once('.') {
        Some((integer, fraction)) if fraction.bytes().all(|digit| digit == b'0') => integer,
        _ => text,
    };
    let float = || text.parse::<f64>().ok().filter(|number| number.is_finite());
    integer
        .parse::<i128>()
        .ok()
        .map(Value::from)
        .or_else(|| float().map(Value::from))
}

fn is_numeric(value: &Value) -> bool {
    to_number(value).is_number() || value.as_str().and_then(parse_number).is_some()
}

/// Returns the order of a text and a number, which is `Some(None)` if the text is not a number. Returns `None` for other types.
#[expect(
    clippy::option_option,
    reason = "the inner option is that of a partial order"
)]
fn order(left: &Value, right: &Value) -> Option<Option<Ordering>> {
    let compare = |text: &Value, number: &Value| {
        let text = text.as_str()?;
        let number = Some(to_number(number)).filter(Value::is_number)?;
        Some(parse_number(text).map(|parsed| parsed.cmp(&number)))
    };
    compare(left, right).or_else(|| Some(compare(right, left)?.map(Ordering::reverse)))
}

/// Performs the test `name` if it compares text with a number, and returns `None` otherwise.
pub(crate) fn with_text(
    state: &State<'_, '_>,
    name: &str,
    left: &Value,
    right: &Value,
) -> Result<Option<bool>, Error> {
    let holds = match name {
        "eq" | "equalto" | "==" => Ordering::is_eq,
        "ne" | "!=" => return Ok(order(left, right).map(|order| order.is_none_or(Ordering::is_ne))),
        "lt" | "lessthan" | "<" => Ordering::is_lt,
        "le" | "<=" => Ordering::is_le,
        "gt" | "greaterthan" | ">" => Ordering::is_gt,
        "ge" | ">=" => Ordering::is_ge,
        "in" if right.kind() == ValueKind::Seq && is_numeric(left) => {
            state.consume_fuel(right.len().unwrap_or(0) as u64 / 2)?;
            let is_equal = |item: Value| order(left, &item) == Some(Some(Ordering::Equal));
            return Ok(right.try_iter()?.any(is_equal).then_some(true));
        }
        _ => return Ok(None),
    };
    Ok(order(left, right).map(|order| order.is_some_and(holds)))
}
