//! The id or text that a search has in addition to its other conditions.

use std::collections::BTreeMap;

/// A value that a person searches for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SearchTerm {
    /// The id or the text.
    pub value: String,
    /// Whether the value is only text. Otherwise it is first looked up as an id or an ordering key, and can name a tenant.
    pub is_text: bool,
    /// The display names of the tenants, by their names.
    pub display_names: BTreeMap<String, String>,
}
