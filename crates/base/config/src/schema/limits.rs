//! The keys of a tenant's limits.

use serde::Deserialize;

#[cfg(feature = "api")]
use crate::schema::api::NumberOrText;
use crate::units::{EventRate, Size, Time};

/// The processes to which a rate limit applies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LimitScope {
    /// Each process applies the whole limit.
    #[default]
    Process,
    /// The limit applies to all processes that share a parking store.
    Fleet,
}

settings! {
    /// The [limits of a tenant](../guides/limits.md). `[limits]` sets the defaults, and `[tenants.TENANT.limits]` overrides
    /// single keys.
    #[derive(Debug, Clone)]
    pub struct LimitsTable {
        /// How long [the history](../guides/history.md#retention-and-disk-space) keeps the tenant's events. Default:
        /// `history.retention`, which also applies.
        pub history_retention: Option<Time>,
        api(Admin, String, "How long the history keeps the tenant's events, such as `7days`. `history.retention` also applies."),
        /// Maximum rate of new events, as a number per second or as a string such as `"600/m"` or `"1000/h"`. Further events
        /// are spilled or get 429. Each gateway counts separately, unless `scope` is `"fleet"`. Default 0 (no limit).
        pub rate: Option<EventRate>,
        api(Admin, NumberOrText, "The maximum rate of new events, as a number per second or as a string such as `600/m`. It applies to each gateway, unless `limits.scope` is `fleet`."),
        /// The number of new events that are accepted at once after an idle period. Default: the number in `rate`, rounded
        /// up.
        pub burst: Option<u32>,
        api(Admin, u32, "The number of new events that are accepted at once after an idle period."),
        /// Maximum size of a request body. Larger requests get 413. Default: the source's `max_body`, which also applies.
        pub max_body: Option<Size>,
        api(Admin, String, "The maximum size of a request body, such as `256KiB`."),
        /// The number of events that are parked or in [the backlog](../guides/failures.md#the-backlog) from which new events are
        /// spilled or get 429. Default 1000000. 0 means no limit.
        pub max_backlog: Option<u64>,
        api(Admin, u32, "The number of waiting and parked events from which new events are spilled or get 429."),
        /// The total size of the tenant's backlog, parked events, large bodies and spill from which new events get 429. Default
        /// `"0B"` (no limit).
        pub max_stored: Option<Size>,
        api(Admin, String, "The total size of the backlog, parked events and payloads from which new events get 429, such as `10GiB`."),
        /// Maximum total size of the tenant's [spilled events](../guides/limits.md#the-spill), each of which counts as at least 4 KiB.
        /// Further events get 429. Default `"1GiB"`.
        pub max_spill: Option<Size>,
        api(Admin, String, "The maximum total size of the spilled events, such as `1GiB`."),
        /// `"process"` applies each `rate`, `burst` and `max_per_second` in every process separately. `"fleet"`
        /// [shares them](../guides/limits.md#rates-in-a-fleet) between the live processes. `max_concurrent` always applies to
        /// each worker. Only `[limits]` can have this key. Default `"process"`.
        pub scope: Option<LimitScope>,
    }

    /// A tenant's own limits. Those that are not set come from `[limits]`.
    pub struct Limits;
}
