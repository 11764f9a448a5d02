//! The limits of a tenant.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NumberOrText;

/// A tenant's own limits. Those that are not set come from `[limits]`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Limits {
    /// The maximum rate of new events per gateway, as a number per second or as a string such as `600/m`.
    pub rate: Option<NumberOrText>,
    /// The number of new events that are accepted at once after an idle period.
    pub burst: Option<u32>,
    /// The maximum size of a request body, such as `256KiB`.
    pub max_body: Option<String>,
    /// The number of events in the backlog from which new events get 429.
    pub max_backlog: Option<u32>,
    /// The maximum total size of the spilled events, such as `1GiB`.
    pub max_spill: Option<String>,
}
