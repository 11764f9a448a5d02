//! The settings of a route.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Selects destinations for a tenant's events. An event is delivered to those of all matching routes.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RouteSettings {
    /// A pattern for the source's name, in which `*` matches any text.
    pub source: Option<String>,
    /// A pattern for the event type, such as `stripe.*`. Only one that starts with `hookgate.` matches notifications.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// A filter that an event must pass, such as `body.ref == 'refs/heads/main'`.
    pub when: Option<String>,
    /// The names of the tenant's destinations. An admin token may also name global ones. An empty list drops matching
    /// events.
    #[schema(required = true, value_type = Vec<String>)]
    pub to: Option<Vec<String>>,
}

impl RouteSettings {
    /// The fields that a tenant token may set and see.
    pub const TENANT_FIELDS: &[&str] = &["source", "type", "when", "to"];

    pub fn destinations(&self) -> &[String] {
        self.to.as_deref().unwrap_or_default()
    }
}
