//! Finds the events of parked keys that the current routes would drop or move during a retry, or after a skip.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use tokio::task::spawn_blocking;

use super::CONCURRENT_READS;
use super::report::{Rerouting, Row};
use crate::ParkingError;
use crate::cursor::EntryCursor;
use crate::record::{BacklogState, KeyRecord, PlacedEntry, destination_of};
use crate::view::ParkedView;

/// The maximum number of events that are examined for one key and destination.
const MAX_EXAMINED_EVENTS: u64 = 1000;

/// What a retry does with an event.
pub enum Decision {
    /// The event keeps its destination, or stays parked.
    Kept,
    /// These destinations get the event, or a copy of it. Without any, it is dropped.
    Rerouted(Vec<String>),
    /// The routes are invalid, or a filter needs the event's body from the payload store.
    Unknown,
}

impl Decision {
    fn add_to(self, rerouting: &mut Rerouting, event: &Event, from: Option<&str>) {
        match self {
            Self::Kept => {}
            Self::Rerouted(to) => rerouting.add(event, from, to),
            Self::Unknown => rerouting.unexamined += 1,
        }
    }
}

/// The decisions of a worker during a retry.
pub trait RetryRules: Send + Sync {
    /// Returns `false` if the record alone shows that all of its entries keep their destination.
    fn may_reroute(&self, record: &KeyRecord) -> bool;

    /// Decides on a parked event. `record` has the state that the command would give it.
    fn decide_entry<'a>(
        &'a self,
        record: &'a KeyRecord,
        entry: &'a PlacedEntry,
    ) -> BoxFuture<'a, Decision>;
}

/// Returns the rules for the named tenant, unless its routes cannot be read. It may block.
pub type TenantRules = Arc<dyn Fn(&str) -> Option<Arc<dyn RetryRules>> + Send + Sync>;

/// `skipped` is the position of the event that the command itself removes.
async fn examine_key(
    view: &ParkedView<'_>,
    key: &str,
    skipped: Option<&str>,
    rules: &dyn RetryRules,
) -> Result<Rerouting, ParkingError> {
    let parts = view.parts(key).await?;
    let mut rerouting = Rerouting::default();
    let store = Arc::clone(view.parking);
    for record in parts.records.into_iter().filter(|it| rules.may_reroute(it)) {
        let record = &KeyRecord {
            state: BacklogState::Retry,
            retried_at: skipped.is_none().then(wall_ms),
            ..record
        };
        let mut entries = EntryCursor::new(record);
        for _ in 0..MAX_EXAMINED_EVENTS {
            let Some(entry) = entries.next(&*store).await? else {
                break;
            };
            if skipped != Some(&entry.position) {
                let decision = rules.decide_entry(record, &entry).await;
                let failed = record.latest_failure(&entry).filter(|it| it.was_routed());
                let from = destination_of(&record.id.destination)
                    .or(failed.map(|failed| &*failed.destination));
                decision.add_to(&mut rerouting, &entry.entry.event, from);
            }
        }
        rerouting.unexamined += record.events.saturating_sub(MAX_EXAMINED_EVENTS);
    }
    Ok(rerouting)
}

/// Sets [`Row::rerouting`] in the rows whose keys are affected.
pub(super) async fn examine(
    view: &ParkedView<'_>,
    rows: &mut [Row],
    is_skip: bool,
    tenant_rules: &TenantRules,
) -> Result<(), ParkingError> {
    let mut rules = BTreeMap::new();
    for row in &*rows {
        if !rules.contains_key(row.tenant()) {
            let tenant = row.tenant().to_owned();
            let tenant_rules = Arc::clone(tenant_rules);
            let found = spawn_blocking(move || tenant_rules(&tenant)).await;
            rules.insert(row.tenant().to_owned(), found.ok().flatten());
        }
    }
    let rules = &rules;
    let reads = rows.iter_mut().map(|row| async move {
        let skipped = is_skip.then_some(&*row.sequence);
        let rerouting = match &rules[row.tenant()] {
            Some(rules) => examine_key(view, &row.key, skipped, &**rules).await?,
            None => Rerouting {
                events: Vec::new(),
                unexamined: row.events.saturating_sub(is_skip.into()),
            },
        };
        row.rerouting = Some(rerouting).filter(|found| *found != Rerouting::default());
        Ok(())
    });
    let reads = stream::iter(reads.collect::<Vec<_>>());
    reads.buffer_unordered(CONCURRENT_READS).try_collect().await
}
