//! Reads from the backlog's records why an event waits, and when the next attempt is due.

use hookgate_api::{Timestamp, Wait, WaitReason, WaitingEvent};
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord};
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::store::BacklogStore;
use hookgate_history::held_backlog;

fn is_leased(record: &KeyRecord, now: u64) -> bool {
    record.lease.is_some_and(|lease| lease.until > now)
}

/// Returns the time for which a key's next attempt is scheduled. Under a lease, `due` may be the end of that lease instead.
fn scheduled_attempt_time(record: &KeyRecord, now: u64) -> Option<Timestamp> {
    (record.is_waiting() && !is_leased(record, now) && record.due > now)
        .then_some(Timestamp(record.due))
}

/// Returns the time of a destination's next attempt, unless a key is due already or the store fails.
pub(super) async fn next_attempt(
    store: &dyn BacklogStore,
    destination: &str,
    now: u64,
) -> Option<Timestamp> {
    let (_, key) = store.due(destination, 1).await.ok()?.pop()?;
    let id = BacklogId::new(&key, destination);
    scheduled_attempt_time(&store.record(&id).await.ok()??, now)
}

/// Returns why an entry of `record` waits, or `None` if that entry is the parked one. `pause` is the pause that applies.
fn reason_in_backlog(
    record: &KeyRecord,
    is_first: bool,
    pause: Option<WaitReason>,
    now: u64,
) -> Option<WaitReason> {
    if record.state == BacklogState::Parked {
        (!is_first).then_some(WaitReason::BehindParked)
    } else if pause.is_some() {
        pause
    } else if !is_first {
        Some(WaitReason::BehindEarlier)
    } else if is_leased(record, now) {
        Some(WaitReason::InFlight)
    } else if record.failure_at(&record.first).is_some() {
        Some(WaitReason::Retry)
    } else {
        Some(WaitReason::Backlog)
    }
}

pub(super) async fn wait_reasons(
    store: &dyn BacklogStore,
    event: &WaitingEvent,
    now: u64,
) -> Result<Vec<Wait>, ParkingError> {
    let settings = BacklogSettings::read(store).await?;
    let is_paused = |name: &str| settings.pause(name).since.is_some();
    let records = store.records(&event.group).await?;
    let mut waits = Vec::new();
    for destination in &event.destinations {
        let name = destination.as_deref();
        // Workers store a tenant's pause as that of its held backlog.
        let pause = if is_paused(&held_backlog(&event.tenant)) {
            Some(WaitReason::TenantPaused)
        } else {
            name.is_some_and(is_paused)
                .then_some(WaitReason::DestinationPaused)
        };
        let record = records
            .iter()
            .find(|record| name == Some(record.id.destination.as_str()));
        let reason = if let Some(record) = record {
            let first = store.entries(&record.id, &record.first, 1).await?.pop();
            let is_first = first
                .is_some_and(|first| first.entry.event.idempotency_key() == event.idempotency_key);
            reason_in_backlog(record, is_first, pause, now)
        } else {
            let held = records.iter().find(|record| record.is_held());
            Some(match held.map(|record| record.state) {
                Some(BacklogState::Parked) => WaitReason::BehindParked,
                Some(_) => pause.unwrap_or(WaitReason::BehindEarlier),
                None => pause.unwrap_or(WaitReason::Queued),
            })
        };
        waits.extend(reason.map(|reason| {
            Wait {
                destination: destination.clone(),
                reason,
                until: record
                    .filter(|_| pause.is_none())
                    .and_then(|record| scheduled_attempt_time(record, now)),
            }
        }));
    }
    Ok(waits)
}

#[cfg(test)]
mod tests {
    use hookgate_backlog::record::LeaseRecord;
    use hookgate_policy::failure_record::FailureRecord;

    use super::*;

    #[test]
    fn only_a_waiting_key_without_a_lease_has_a_scheduled_attempt() {
        let mut record = KeyRecord {
            due: 20,
            ..KeyRecord::default()
        };
        let reason_and_time = |record: &KeyRecord, now| {
            (
                reason_in_backlog(record, true, None, now),
                scheduled_attempt_time(record, now),
            )
        };
        assert_eq!(
            reason_and_time(&record, 30),
            (Some(WaitReason::Backlog), None)
        );
        record.failure = Some((String::new(), FailureRecord::default().into()));
        let retry = (Some(WaitReason::Retry), Some(Timestamp(20)));
        assert_eq!(reason_and_time(&record, 10), retry);
        record.lease = Some(LeaseRecord {
            worker: 1,
            token: 1,
            until: 20,
        });
        assert_eq!(
            reason_and_time(&record, 10),
            (Some(WaitReason::InFlight), None)
        );
        record.state = BacklogState::Parked;
        assert_eq!(reason_and_time(&record, 10), (None, None));
    }
}
