//! Recognizes absent values, which are missing, null or blank.

use std::fmt;
use std::sync::Arc;

use minijinja::Value;
use minijinja::value::{Enumerator, Object, ObjectRepr};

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

/// Replaces null, which MiniJinja would convert to the text `None`.
pub(crate) fn or_empty_text(value: &Value) -> Value {
    if is_null_or_missing(value) {
        "".into()
    } else {
        value.clone()
    }
}
