//! The times at which tenants have switched queues, as the parking store records them.
//!
//! A control store that is restored to before a move makes the gateways forget the tenant's epoch. Without this record, new
//! events would then be placed before the stored ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::ParkingError;
use hookgate_delivery::parking::backlog::store::BacklogStore;
use hookgate_message::queue_epoch;

use crate::routing::moves::QueueMoves;

/// The prefix of the setting with a tenant's times, which are separated by commas.
const SETTING_PREFIX: &str = "switches:";

/// The number of times that are kept for each tenant. Only events in a queue need any but the latest.
const MAX_SWITCH_TIMES: usize = 8;

/// Each tenant's times in ascending order, in milliseconds since the Unix epoch.
#[derive(Default)]
pub(crate) struct QueueSwitches(ArcSwap<BTreeMap<String, Vec<u64>>>);

impl QueueSwitches {
    /// Replaces the times with those in the store's settings.
    pub fn load(&self, settings: Option<&BTreeMap<String, String>>) {
        let parse = |(name, value): (&String, &String)| {
            let times = value.split(',').filter_map(|time| time.parse().ok());
            Some((
                name.strip_prefix(SETTING_PREFIX)?.to_owned(),
                times.collect(),
            ))
        };
        self.0.store(Arc::new(
            settings.into_iter().flatten().filter_map(parse).collect(),
        ));
    }

    /// Adds a switch to the store, unless it has that one or a later one.
    pub async fn record(
        &self,
        store: &dyn BacklogStore,
        tenant: &str,
        at: u64,
    ) -> Result<(), ParkingError> {
        let mut times = self.0.load().get(tenant).cloned().unwrap_or_default();
        if times.last() >= Some(&at) {
            return Ok(());
        }
        times.push(at);
        let kept_times: Vec<_> = times[times.len().saturating_sub(MAX_SWITCH_TIMES)..]
            .iter()
            .map(u64::to_string)
            .collect();
        store
            .put_setting(&format!("{SETTING_PREFIX}{tenant}"), &kept_times.join(","))
            .await
    }

    /// Places an event after those of a switch if it was accepted after that switch, but does not have its epoch.
    ///
    /// The switch of an unfinished move is exempt. The gateways know its epoch, so an event without it is an earlier one,
    /// even if the clock has since been set back.
    pub fn reposition(&self, event: &mut Event, moves: &QueueMoves) {
        let switch_times = self.0.load();
        if switch_times.is_empty() {
            return;
        }
        let tenant = event.source().trim_start_matches('/').split('/').next();
        let Some((tenant, times)) = tenant.and_then(|tenant| switch_times.get_key_value(tenant))
        else {
            return;
        };
        let unfinished = moves.unfinished_epoch(tenant);
        let epoch = queue_epoch(&event.message).unwrap_or(0);
        let later_switches = times.iter().rev().take_while(|at| **at > epoch);
        let mut missed_switches = later_switches.filter(|at| Some(**at) != unfinished);
        if let Some(at) = missed_switches.find(|at| event.received_at() > Some(**at)) {
            event.set_epoch(at + 1);
        }
    }
}
