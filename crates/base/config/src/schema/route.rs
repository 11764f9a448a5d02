//! The keys of a route.

use serde::{Deserialize, Serialize};

#[cfg(feature = "api")]
use crate::schema::api::{ApiValue, Kind};

settings! {
    /// Routes select the destinations of an event. An event is delivered to the destinations of all matching routes. In a
    /// pattern, `*` matches any text.
    pub struct Route {
        /// A pattern for the tenant's name. Default `"*"`.
        pub tenant: Option<String>,
        /// A pattern for the source's name, or a list of patterns. `"OWNER/SOURCE"` matches the events of that URL, for all tenants
        /// of [a shared source](../guides/accounts.md). Default `"*"`.
        pub source: Option<Patterns>,
        api(Tenant, Patterns, "A pattern for the source's name, in which `*` matches any text, or a list. `OWNER/SOURCE` names a shared source."),
        /// A pattern for the event type, such as `"github.push"` or `"stripe.*"`, or a list. Only a pattern that starts with
        /// `hookgate.` matches [notifications](../guides/failures.md#notifications). Default `"*"`.
        pub r#type: Option<Patterns>,
        api(Tenant, Patterns, "A pattern for the event type, such as `stripe.*`, or a list. Only one that starts with `hookgate.` matches notifications."),
        /// A [filter](../guides/filters.md) that must be true for an event, such as `"body.ref == 'refs/heads/main'"`. Default:
        /// none.
        pub when: Option<String>,
        api(Tenant, String, "A filter that an event must pass, such as `body.ref == 'refs/heads/main'`."),
        /// The names of the destinations. Use an empty list to acknowledge and drop matching events. Required.
        pub to: Option<Vec<String>>,
        api(Tenant, Vec<String>, "The names of the tenant's destinations. An admin token may also name global ones. An empty list drops matching events.", schema(required = true, value_type = Vec<String>)),
    }

    /// Selects destinations for a tenant's events. An event is delivered to those of all matching routes.
    pub struct RouteSettings;
}

#[cfg(feature = "api")]
impl RouteSettings {
    /// Returns the names in `to`.
    pub fn destinations(&self) -> &[String] {
        self.to.as_deref().unwrap_or_default()
    }
}

/// One pattern, or a list of which any may match.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "api", derive(utoipa::ToSchema))]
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
    /// Returns all patterns.
    pub fn as_slice(&self) -> &[String] {
        match self {
            Self::One(pattern) => std::slice::from_ref(pattern),
            Self::List(patterns) => patterns,
        }
    }
}

/// The handling of an event whose source has a route, but whose type has none. `skip` records it as `filtered`, and `park`
/// parks its key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "api", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Unmatched {
    /// The event parks its key.
    Park,
    /// The event is recorded as filtered.
    #[default]
    Skip,
}

#[cfg(feature = "api")]
impl ApiValue for Patterns {
    const KIND: Kind = Kind::List(&Kind::Text);
}
