//! The value of a route's `source` or `type`.

use hookgate_engine::routing::route::LIST_SEPARATOR;
use serde::Deserialize;

/// One pattern, or a list of which any may match.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "the value must be a string or a list of strings"
)]
pub enum Patterns {
    /// A string.
    One(String),
    /// A list.
    List(Vec<String>),
}

impl Patterns {
    /// Returns the form that a route stores.
    pub(crate) fn joined(&self) -> String {
        match self {
            Self::One(pattern) => pattern.clone(),
            Self::List(patterns) => patterns.join(&LIST_SEPARATOR.to_string()),
        }
    }
}
