//! Recognizes absent values, which are missing, null or blank.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use minijinja::value::{Enumerator, Object, ObjectRepr};
use minijinja::{Error, ErrorKind, Value};

thread_local! {
    /// Whether the template is printing the segments of a path.
    pub(crate) static IS_IN_PATH: Cell<bool> = const { Cell::new(false) };
}

/// Returns the result of a calculation that lacks an operand. Fails in a path, which would otherwise name another resource.
pub(crate) fn missing_operand_result<T>(result: T) -> Result<T, Error> {
    if IS_IN_PATH.get() {
        return Err(Error::new(
            ErrorKind::InvalidOperation,
            "a value in the path is missing or empty",
        ));
    }
    Ok(result)
}

/// A slice of null or of a missing value. It acts like an empty list, and prints like null.
#[derive(Debug)]
pub(crate) struct EmptySlice;

impl Object for EmptySlice {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(0)
    }

    fn render(self: &Arc<Self>, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }
}

pub(crate) fn is_null_or_missing(value: &Value) -> bool {
    value.is_none() || value.is_undefined() || value.downcast_object_ref::<EmptySlice>().is_some()
}

pub(crate) fn is_absent(value: &Value) -> bool {
    is_null_or_missing(value) || value.as_str().is_some_and(|text| text.trim().is_empty())
}
