//! The settings of a route, and those of all routes of a tenant.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One pattern, or a list of which any may match.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "the value must be a string or a list of strings"
)]
pub(crate) enum Patterns {
    One(String),
    List(Vec<String>),
}

/// The handling of an event whose source has a route, but whose type has none. `skip` records it as `filtered`, and `park`
/// parks its key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Unmatched {
    Park,
    Skip,
}

/// The settings for all routes of a tenant.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RoutingSettings {
    pub unmatched: Option<Unmatched>,
}

/// Selects destinations for a tenant's events. An event is delivered to those of all matching routes.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RouteSettings {
    /// A pattern for the source's name, in which `*` matches any text, or a list.
    pub source: Option<Patterns>,
    /// A pattern for the event type, such as `stripe.*`, or a list. Only one that starts with `hookgate.` matches notifications.
    #[serde(rename = "type")]
    pub kind: Option<Patterns>,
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
