//! Keeps the digits of a number such as `1.10`, which MiniJinja's numbers would lose.
//!
//! Such a number passes through a template as a [`Decimal`], and is converted wherever it is compared or calculated with.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use minijinja::Value;
use minijinja::value::{Object, ObjectRepr};

#[derive(Debug)]
pub(crate) struct Decimal {
    pub digits: String,
    pub number: Value,
}

impl Decimal {
    /// Returns the number itself if it prints as `digits`.
    pub fn wrap(number: Value, digits: &str) -> Value {
        // A float keeps 15 digits, and prints without an exponent or a trailing zero.
        if digits.len() <= 15 && !digits.ends_with('0') && !digits.contains(['e', 'E']) {
            return number;
        }
        Value::from_object(Self {
            digits: digits.to_owned(),
            number,
        })
    }
}

impl Object for Decimal {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.number.is_true()
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.digits)
    }
}

// A filter such as `sort` reads fields of the body by itself, and MiniJinja passes no state to those reads.
thread_local! {
    static KEEPS_DIGITS: Cell<bool> = const { Cell::new(true) };
    static HAS_DECIMALS: Cell<bool> = const { Cell::new(false) };
}

/// Prepares this thread for rendering a template.
pub(crate) fn reset(keeps_digits: bool) {
    KEEPS_DIGITS.set(keeps_digits);
    HAS_DECIMALS.set(false);
}

/// Returns whether the template has read a decimal.
pub(crate) fn has_been_read() -> bool {
    HAS_DECIMALS.get()
}

/// Runs `call` while [`read`] returns numbers instead of decimals.
pub(crate) fn without_digits<T>(call: impl FnOnce() -> T) -> T {
    let kept_digits = KEEPS_DIGITS.replace(false);
    let result = call();
    KEEPS_DIGITS.set(kept_digits);
    result
}

/// Returns a parsed JSON value in the form that the current operation needs.
pub(crate) fn read(value: &Value) -> Value {
    match value.downcast_object_ref::<Decimal>() {
        Some(decimal) if !KEEPS_DIGITS.get() => return decimal.number.clone(),
        Some(_) => HAS_DECIMALS.set(true),
        None => {}
    }
    value.clone()
}

/// Converts a decimal, but not the decimals within a list or an object.
pub(crate) fn to_number(value: &Value) -> Value {
    value
        .downcast_object_ref::<Decimal>()
        .map_or(value, |decimal| &decimal.number)
        .clone()
}
