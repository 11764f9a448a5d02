//! Tests when incidents begin and end.

use hookgate_backlog::key::NewEntry;
use hookgate_backlog::record::EntryRoute;
use hookgate_backlog::store::BacklogStore;
use hookgate_policy::failure_record::FailureRecord;

use super::notification::ReportedUsage;
use super::store::{report_limit, report_source};
use super::*;
use crate::processing::testing::processor;
use crate::routing::Declaration;

async fn stage(store: &dyn BacklogStore, key: &str) -> IncidentStage {
    Incident::read(store, key).await.unwrap().state.unwrap().0
}

#[tokio::test]
async fn a_paused_destination_is_not_reported_as_recovered() {
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker();
    let routing = work.routing.load_full();
    let store = &*worker.runtime.backlog.store;
    let key = ReservedKey::DestinationIncident("app").encode();
    let failure_notification = Notification {
        owner: SYSTEM_NAME.into(),
        at: wall_ms() - 2 * MIN_RECOVERY_DELAY_MS,
        ..Notification::default()
    };
    let mut incident = Incident::read(store, &key).await.unwrap();
    incident
        .write(
            IncidentStage::Open,
            &failure_notification,
            failure_notification.at,
        )
        .await
        .unwrap();

    let mut notifier = Notifier::new(&worker);
    let active_destination = routing.get("app").unwrap();
    active_destination
        .health
        .delivered(failure_notification.at + 1);
    active_destination.destination.breaker.pause();
    Box::pin(notifier.advance_incidents(&routing))
        .await
        .unwrap();
    assert_eq!(stage(store, &key).await, IncidentStage::Open);
    active_destination.destination.breaker.resume();
    Box::pin(notifier.advance_incidents(&routing))
        .await
        .unwrap();
    assert_eq!(stage(store, &key).await, IncidentStage::Reported);
}

#[tokio::test(start_paused = true)]
async fn a_rejecting_source_is_reported_again_only_after_its_incident_has_ended() {
    const INCIDENT_KEY: &str = "(source)acme/orders";
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker();
    let routing = work.routing.load_full();
    let store = &*worker.runtime.backlog.store;
    let report = |is_rejecting| report_source(store, "acme", "orders", is_rejecting);
    assert!(report(true).await.unwrap());
    Box::pin(Notifier::new(&worker).advance_incidents(&routing))
        .await
        .unwrap();

    // A restarted gateway does not know that the source has been reported.
    assert!(report(true).await.unwrap());
    assert_eq!(stage(store, INCIDENT_KEY).await, IncidentStage::Reported);

    assert!(report(false).await.unwrap());
    assert!(!report(true).await.unwrap());
    tokio::time::advance(Duration::from_millis(2 * MAX_FAILURE_GAP)).await;
    assert!(report(true).await.unwrap());
    assert_eq!(stage(store, INCIDENT_KEY).await, IncidentStage::Pending);
}

#[tokio::test(start_paused = true)]
async fn incidents_continue_after_the_clock_was_set_back() {
    for initial in [IncidentStage::Pending, IncidentStage::Open] {
        let (work, _directory) = processor(Declaration::default());
        let worker = work.backlog_worker();
        let routing = work.routing.load_full();
        let store = &*worker.runtime.backlog.store;
        let key = ReservedKey::DestinationIncident("app").encode();
        let health = &routing.get("app").unwrap().health;
        let failure = Notification {
            owner: SYSTEM_NAME.into(),
            at: wall_ms() + 40 * DAY,
            ..Notification::default()
        };
        health.delivered(failure.at - 1);
        health.failed(failure.at, None, false);
        let mut incident = Incident::read(store, &key).await.unwrap();
        incident.write(initial, &failure, failure.at).await.unwrap();

        let mut notifier = Notifier::new(&worker);
        Box::pin(notifier.adjust_to_clock_change(&routing))
            .await
            .unwrap();
        for expected in [IncidentStage::Open, IncidentStage::Reported] {
            tokio::time::advance(Duration::from_millis(2 * LEASE_MS)).await;
            if expected == IncidentStage::Reported {
                health.delivered(wall_ms());
            }
            Box::pin(notifier.advance_incidents(&routing))
                .await
                .unwrap();
            assert_eq!(stage(store, &key).await, expected);
        }
        assert!(health.failing_for(0, wall_ms()).is_none());
        let (_, recovery) = Incident::read(store, &key).await.unwrap().state.unwrap();
        assert!(recovery.at > failure.at);
    }
}

#[tokio::test]
async fn a_limit_is_reported_once() {
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker();
    let store = &*worker.runtime.backlog.store;
    for expected in [IncidentStage::Pending, IncidentStage::Reported] {
        let usage = ReportedUsage {
            limit: "max_stored".into(),
            used: 8,
            max: 10,
        };
        assert!(report_limit(store, "acme", usage, true).await.unwrap());
        assert_eq!(stage(store, "(limit)acme/max_stored").await, expected);
        Box::pin(Notifier::new(&worker).advance_incidents(&work.routing.load_full()))
            .await
            .unwrap();
    }
    assert_eq!(store.due("(incidents)", 9).await.unwrap().len(), 1);
}

#[tokio::test]
async fn only_the_notifications_about_a_deleted_tenant_are_erased() {
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker();
    let backlog = &worker.runtime.backlog;
    let mut group = String::new();
    for (at, tenant) in (1..).zip(["acme", "beta", "acme"]) {
        report_source(&*backlog.store, tenant, "orders", true)
            .await
            .unwrap();
        let notification = Notification {
            owner: SYSTEM_NAME.into(),
            tenant: tenant.into(),
            since: at,
            at,
            ..Notification::default()
        };
        let event = notification.event(None);
        event.group().clone_into(&mut group);
        for (name, reason) in [
            ("down", AddReason::Waiting(Duration::ZERO, None)),
            ("rejecting", AddReason::Failed(FailureRecord::default())),
        ] {
            let route = EntryRoute {
                tenant: SYSTEM_NAME.into(),
                ..EntryRoute::default()
            };
            let mut key = backlog.open(&group, name).await.unwrap();
            key.add(
                &mut NewEntry::sample(event.clone(), at, route, reason),
                None,
            )
            .await
            .unwrap();
        }
    }
    erasure::erase_notifications(backlog.store.clone(), "acme")
        .await
        .unwrap();
    assert_eq!(
        due_incidents(&*backlog.store).await.unwrap(),
        [(0, "(source)beta/orders".to_owned())]
    );
    for name in ["down", "rejecting"] {
        let remaining_entries = backlog
            .store
            .entries(&BacklogId::new(&group, name), "", 9)
            .await
            .unwrap();
        assert_eq!(remaining_entries.len(), 1);
        assert!(remaining_entries[0].entry.event.body.contains("beta"));
    }
}

#[test]
fn an_incident_of_an_earlier_release_is_sent_without_the_token_in_its_error() {
    let stored_notification = Notification {
        error: "500 from https://app.test/?token=hush".into(),
        ..Notification::default()
    };
    let body = stored_notification.event(None).body;
    assert!(
        body.contains("?token=***") && !body.contains("hush"),
        "{body}"
    );
}
