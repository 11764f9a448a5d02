//! The times at which tenants have switched queues, as the parking store records them.
//!
//! A control store that is restored to before a move makes the gateways forget the tenant's epoch. Without this record, new
//! events would then be placed before the stored ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hookgate_backlog::ParkingError;
use hookgate_backlog::store::BacklogStore;
use hookgate_message::queue_epoch;
use hookgate_policy::event::Event;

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
    pub fn load(&self, settings: &BTreeMap<String, String>) {
        let parse = |(name, value): (&String, &String)| {
            let times = value.split(',').filter_map(|time| time.parse().ok());
            Some((
                name.strip_prefix(SETTING_PREFIX)?.to_owned(),
                times.collect(),
            ))
        };
        self.0
            .store(Arc::new(settings.iter().filter_map(parse).collect()));
    }

    /// Adds a switch to the store, unless it has that one or a later one.
    pub async fn record(
        &self,
        store: &dyn BacklogStore,
        tenant: &str,
        at: u64,
    ) -> Result<(), ParkingError> {
        let mut switch_times = self.0.load().get(tenant).cloned().unwrap_or_default();
        if switch_times.last() >= Some(&at) {
            return Ok(());
        }
        switch_times.push(at);
        let kept_times: Vec<_> = switch_times
            [switch_times.len().saturating_sub(MAX_SWITCH_TIMES)..]
            .iter()
            .map(u64::to_string)
            .collect();
        store
            .put_setting(&format!("{SETTING_PREFIX}{tenant}"), &kept_times.join(","))
            .await
    }

    /// Places an event after those of a switch if it was accepted after that switch, but does not have its epoch.
    ///
    /// An earlier event looks the same if the clock was set back before the switch. A switch is therefore exempt while its
    /// move waits for the previous queue, provided that `refresh` confirms that the control store still has the move.
    pub async fn reposition(
        &self,
        event: &mut Event,
        moves: &QueueMoves,
        refresh: impl AsyncFnOnce(String) -> bool,
    ) {
        let Some(mut missed) = self.missed_switch(event, None) else {
            return;
        };
        let tenant = tenant_of(event);
        let is_waiting = || moves.waiting_epoch(tenant) == Some(missed);
        if is_waiting() && refresh(tenant.to_owned()).await && is_waiting() {
            let Some(earlier) = self.missed_switch(event, Some(missed)) else {
                return;
            };
            missed = earlier;
        }
        event.set_epoch(missed + 1);
    }

    /// Returns the latest switch, other than `exempt`, after which an event was accepted without its epoch.
    fn missed_switch(&self, event: &Event, exempt: Option<u64>) -> Option<u64> {
        let switch_times = self.0.load();
        if switch_times.is_empty() {
            return None;
        }
        let times = switch_times.get(tenant_of(event))?.iter().rev().copied();
        let epoch = queue_epoch(&event.message).unwrap_or(0);
        times
            .take_while(|at| *at > epoch)
            .find(|at| Some(*at) != exempt && event.received_at() > Some(*at))
    }
}

fn tenant_of(event: &Event) -> &str {
    let mut segments = event.source().trim_start_matches('/').split('/');
    segments.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use hookgate_config::schema::{QueueAssignment, QueuePeriod};
    use hookgate_policy::testing::sample;

    use super::*;

    #[tokio::test]
    async fn an_event_without_the_epoch_precedes_a_move_only_if_the_control_store_confirms_it() {
        let switches = QueueSwitches::default();
        switches.load(&[("switches:acme".into(), "1000".into())].into());
        let assignment = QueueAssignment {
            current: QueuePeriod {
                queue: Some("separate".into()),
                since: 1000,
            },
            previous: Some(QueuePeriod {
                queue: None,
                since: 0,
            }),
        };
        let original_event = sample("acme.orders.1", "1", 1).received(2000);
        for (is_reachable, stored, is_repositioned) in [
            (true, Some(&assignment), false),
            (true, None, true),
            (false, Some(&assignment), true),
        ] {
            let moves = QueueMoves::default();
            moves.assign("acme", Some(&assignment));
            let refresh = async |tenant: String| {
                moves.assign(&tenant, stored);
                is_reachable
            };
            let mut event = original_event.clone();
            switches.reposition(&mut event, &moves, refresh).await;
            assert_eq!(event.sequence > original_event.sequence, is_repositioned);
        }
    }
}
