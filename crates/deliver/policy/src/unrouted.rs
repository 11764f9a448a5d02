//! The errors of events that are parked for lack of a route.
//!
//! The text lists the destinations that are owed the event.

use crate::failure_record::FailureRecord;
use crate::item::STILL_OWED_PREFIX;

/// The start of the error of a key whose destination has no route.
pub const WITHOUT_ROUTE_PREFIX: &str = "no route sends this source's events to";

/// The start of [`NO_ROUTE_ERROR`] in every release.
const NO_ROUTE_START: &str = "no route matches this event: ";

/// The error of an event that no route matches.
pub const NO_ROUTE_ERROR: &str =
    "no route matches this event: add a route that delivers or drops such events";

/// The error of a parked event that no route matches, although `unmatched = "skip"` now applies to it.
pub const NOT_SKIPPED_ERROR: &str = "no route matches this event: add a route that delivers or drops such events, or retry the key to skip them";

/// Returns the start of the error of an event that is owed to a destination without a route.
pub fn unrouted_message(destination: &str) -> String {
    format!("{WITHOUT_ROUTE_PREFIX} `{destination}` any more")
}

/// Returns the error of an event that is owed to a destination without a route, and to `others`.
pub fn unrouted_error(destination: &str, others: &[&str]) -> String {
    let mut error = unrouted_message(destination);
    if !others.is_empty() {
        error = format!(
            "{error}, and this one also waits for `{}`",
            others.join("`, `")
        );
    }
    error
        + ": the key continues when the routes return, or after `parked retry` with a route to a new destination or with \
        `to = []`"
}

impl FailureRecord {
    /// For a held event: returns whether routes have selected any for it.
    pub fn was_routed(&self) -> bool {
        !self.destination.is_empty()
    }

    /// Returns whether the event was parked for lack of a route.
    pub fn has_no_route(&self) -> bool {
        self.error.starts_with(NO_ROUTE_START)
    }

    /// Returns whether the event continues by itself when the routes of its destinations return.
    pub fn awaits_routes(&self) -> bool {
        self.error.starts_with(WITHOUT_ROUTE_PREFIX)
    }

    /// Returns the destinations that the error lists as being owed the event.
    pub fn owed_destinations(&self) -> Vec<&str> {
        let error_suffix = [WITHOUT_ROUTE_PREFIX, STILL_OWED_PREFIX]
            .iter()
            .find_map(|start| self.error.strip_prefix(start));
        let (list, _) = error_suffix
            .and_then(|error_suffix| error_suffix.split_once(": "))
            .unwrap_or_default();
        list.split('`').skip(1).step_by(2).collect()
    }

    /// Lists the destinations that are still owed the event after a retry has failed for another reason.
    pub fn keep_owed(&mut self, owed: &[&str]) {
        if !owed.is_empty() && !self.awaits_routes() {
            self.error = format!(
                "{STILL_OWED_PREFIX} `{}`: {}",
                owed.join("`, `"),
                self.error
            );
        }
    }
}
