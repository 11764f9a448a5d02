//! Decides for a whole fleet whether a source is silent, and reports each change once.
//!
//! A source with `expect_every` has one record in the parking store, which gateways change with conditional writes. A change
//! between silent and not silent stays in the record until its incident has been written, so any gateway can finish the work of
//! one that dies in between.

use hookgate_backlog::ParkingError;
use hookgate_backlog::store::BacklogStore;
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::clock::wall_ms;
use serde::{Deserialize, Serialize};

use super::MAX_CLOCK_SKEW_MS;
use super::notification::{Notification, NotificationKind};
use super::source_records::SourceRecords;
use super::store::{Incident, IncidentStage};

/// How often a change starts again because another gateway was first.
const MAX_TRIES: usize = 8;

/// One gateway's knowledge of a source. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub struct Observation {
    /// The time of the latest event that this gateway has accepted, or 0.
    pub last_event_at: u64,
    /// The number of milliseconds without an event after which the source is silent.
    pub limit: u64,
    /// The current time.
    pub now: u64,
}

/// The state of a source in the fleet. Its JSON is part of the stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceActivity {
    /// The time of the latest event, or else the time from which the source has been watched.
    pub last_event_at: u64,
    /// Whether the source has been reported as silent.
    pub is_silent: bool,
    /// The start of the silence, and the time of the latest change of `is_silent`, until that change has its incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unreported: Option<(u64, u64)>,
}

impl SourceActivity {
    /// Returns the state that follows an observation. Without an earlier state, the time starts now.
    pub fn after(before: Option<Self>, observed: Observation) -> Self {
        let Observation { limit, now, .. } = observed;
        let (mut since, was_silent) = before.map_or((now, false), |before| {
            (before.last_event_at, before.is_silent)
        });
        if since > now + MAX_CLOCK_SKEW_MS {
            // The clock has been set back.
            since = now;
        }
        let last_event_at = since.max(observed.last_event_at);
        let is_silent = if was_silent {
            last_event_at == since
        } else {
            now.saturating_sub(last_event_at) >= limit
        };
        let started_at = if is_silent { last_event_at } else { since };
        Self {
            last_event_at,
            is_silent,
            unreported: (is_silent != was_silent).then_some((started_at, now)),
        }
    }
}

fn notification(
    (tenant, source): (&str, &str),
    is_silent: bool,
    (since, at): (u64, u64),
) -> Notification {
    Notification {
        kind: if is_silent {
            NotificationKind::Silent
        } else {
            NotificationKind::Resumed
        },
        owner: tenant.to_owned(),
        tenant: tenant.to_owned(),
        source: source.to_owned(),
        since,
        at,
        ..Notification::default()
    }
}

/// Leaves a notification for a worker to send, unless that has been done.
async fn report(
    store: &dyn BacklogStore,
    notification: &Notification,
) -> Result<bool, ParkingError> {
    let Notification {
        tenant,
        source,
        since,
        ..
    } = notification;
    let key = match notification.kind {
        NotificationKind::Silent => ReservedKey::SilenceStart(tenant, source, *since),
        _ => ReservedKey::SilenceEnd(tenant, source, *since),
    };
    let mut incident = Incident::read(store, &key.encode()).await?;
    if incident.state.is_some() {
        return Ok(true);
    }
    incident
        .write(IncidentStage::Pending, notification, notification.at)
        .await
}

/// Reports the change that a gateway has stored without its incident, if there is one.
async fn report_change(
    store: &dyn BacklogStore,
    source: (&str, &str),
    activity: Option<SourceActivity>,
) -> Result<bool, ParkingError> {
    match activity {
        Some(SourceActivity {
            is_silent,
            unreported: Some(times),
            ..
        }) => report(store, &notification(source, is_silent, times)).await,
        _ => Ok(true),
    }
}

/// Returns whether a notification ends a silence whose start has yet to be sent, perhaps by another worker.
pub(super) async fn is_start_unsent(
    store: &dyn BacklogStore,
    end: &Notification,
) -> Result<bool, ParkingError> {
    if end.kind != NotificationKind::Resumed {
        return Ok(false);
    }
    let key = ReservedKey::SilenceStart(&end.tenant, &end.source, end.since);
    let start = Incident::read(store, &key.encode()).await?;
    Ok(matches!(start.state, Some((IncidentStage::Pending, _))))
}

/// Adds a gateway's observation to the stored state, and returns the result. Returns `None` if other gateways kept changing it.
pub async fn record_activity(
    store: &dyn BacklogStore,
    (tenant, source): (&str, &str),
    observed: Observation,
) -> Result<Option<SourceActivity>, ParkingError> {
    let name = format!("{tenant}/{source}");
    for _ in 0..MAX_TRIES {
        let record = SourceRecords::of_activity(store).read(&name).await?;
        let old_activity = record.value;
        if !report_change(store, (tenant, source), old_activity).await? {
            continue;
        }
        let new_activity = SourceActivity::after(old_activity, observed);
        if old_activity == Some(new_activity)
            || (record.replace(Some(&new_activity)).await? && new_activity.unreported.is_none())
        {
            return Ok(Some(new_activity));
        }
    }
    Ok(None)
}

/// Ends any silence of the source `TENANT/SOURCE`, and removes its record. Its time starts again if it is ever watched again.
pub async fn forget_activity(store: &dyn BacklogStore, name: &str) -> Result<(), ParkingError> {
    let source = name.split_once('/').unwrap_or_default();
    loop {
        let record = SourceRecords::of_activity(store).read(name).await?;
        let activity = record.value;
        if !report_change(store, source, activity).await? {
            continue;
        }
        if let Some(SourceActivity {
            last_event_at,
            is_silent: true,
            ..
        }) = activity
        {
            let end = Notification {
                is_unwatched: true,
                ..notification(source, false, (last_event_at, wall_ms()))
            };
            report(store, &end).await?;
        }
        if record.replace(None).await? {
            return Ok(());
        }
    }
}

/// Returns the sources that have a record, as `TENANT/SOURCE`.
pub async fn watched_sources(store: &dyn BacklogStore) -> Result<Vec<String>, ParkingError> {
    SourceRecords::of_activity(store).sources().await
}

#[cfg(test)]
mod tests {
    use super::super::source_records::erase_tenant;
    use super::super::store::due_incidents;
    use super::*;
    use crate::processing::testing::processor;
    use crate::routing::Declaration;

    const HOUR: u64 = 3_600_000;
    const SOURCE: (&str, &str) = ("acme", "orders");

    fn observation(last_event_at: u64, now: u64) -> Observation {
        Observation {
            last_event_at: last_event_at * HOUR,
            limit: 10 * HOUR,
            now: now * HOUR,
        }
    }

    async fn is_silent(store: &dyn BacklogStore, last_event_at: u64, now: u64) -> bool {
        let recorded_activity = record_activity(store, SOURCE, observation(last_event_at, now));
        recorded_activity.await.unwrap().unwrap().is_silent
    }

    /// Returns the kind, the start and the time in hours of each incident, and removes it.
    async fn take_incidents(store: &dyn BacklogStore) -> Vec<(NotificationKind, u64, u64)> {
        let mut incidents = Vec::new();
        for (_, key) in due_incidents(store).await.unwrap() {
            let mut incident = Incident::read(store, &key).await.unwrap();
            let (_, notification) = incident.state.take().unwrap();
            incidents.push((
                notification.kind,
                notification.since / HOUR,
                notification.at / HOUR,
            ));
            incident.replace(None).await.unwrap();
        }
        incidents
    }

    #[tokio::test]
    async fn gateways_report_the_start_and_end_of_a_sources_silence_once() {
        let (work, _directory) = processor(Declaration::default());
        let worker = work.backlog_worker();
        let store = &*worker.runtime.backlog.store;
        assert!(!is_silent(store, 0, 100).await);
        assert!(!is_silent(store, 105, 106).await);
        // This gateway has had no event, or has restarted.
        assert!(!is_silent(store, 0, 114).await);
        assert_eq!(
            tokio::join!(is_silent(store, 0, 115), is_silent(store, 105, 115)),
            (true, true)
        );
        assert_eq!(
            take_incidents(store).await,
            [(NotificationKind::Silent, 105, 115)]
        );
        assert!(is_silent(store, 105, 200).await);
        assert_eq!(
            tokio::join!(is_silent(store, 201, 201), is_silent(store, 201, 201)),
            (false, false)
        );
        assert!(is_silent(store, 201, 211).await);
        let expected = [
            (NotificationKind::Resumed, 105, 201),
            (NotificationKind::Silent, 201, 211),
        ];
        assert_eq!(take_incidents(store).await, expected);
        erase_tenant(store, "acme").await.unwrap();
        assert!(!is_silent(store, 0, 500).await);
        assert_eq!(take_incidents(store).await, []);
    }

    #[tokio::test]
    async fn a_silence_recorded_by_a_crashed_gateway_is_reported_by_another() {
        let (work, _directory) = processor(Declaration::default());
        let worker = work.backlog_worker();
        let store = &*worker.runtime.backlog.store;
        let old_format_record = serde_json::json!({ "last_event_at": HOUR, "is_silent": true, "unreported": [HOUR, 11 * HOUR] });
        let record = SourceRecords::of_activity(store)
            .read("acme/orders")
            .await
            .unwrap();
        assert!(record.replace(Some(&old_format_record)).await.unwrap());
        assert!(!is_silent(store, 12, 12).await);
        let expected = [
            (NotificationKind::Silent, 1, 11),
            (NotificationKind::Resumed, 1, 12),
        ];
        assert_eq!(take_incidents(store).await, expected);
    }

    #[tokio::test]
    async fn silence_notifications_are_kept_in_order_while_the_workers_are_down() {
        let (work, _directory) = processor(Declaration::default());
        let worker = work.backlog_worker();
        let store = &*worker.runtime.backlog.store;
        for (last_event_at, now) in [(0, 1), (0, 11), (12, 12), (12, 22), (23, 23)] {
            is_silent(store, last_event_at, now).await;
        }
        let end = notification(SOURCE, false, (HOUR, 12 * HOUR));
        assert!(is_start_unsent(store, &end).await.unwrap());
        let incidents = take_incidents(store).await;
        let start_times: Vec<_> = incidents.iter().map(|(_, since, _)| *since).collect();
        assert_eq!(start_times, [1, 1, 12, 12]);
        assert!(!is_start_unsent(store, &end).await.unwrap());
    }

    #[test]
    fn a_clock_that_is_set_back_delays_a_silence_by_at_most_the_limit() {
        let mut activity = SourceActivity::after(None, observation(0, 1000));
        for (now, is_silent) in [(100, false), (109, false), (110, true)] {
            activity = SourceActivity::after(Some(activity), observation(0, now));
            assert_eq!(activity.is_silent, is_silent);
        }
    }
}
