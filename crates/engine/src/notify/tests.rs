//! Tests when incidents begin and end.

use hookgate_delivery::parking::backlog::store::BacklogStore;

use super::store::report_source;
use super::*;
use crate::routing::Declaration;
use crate::work::testing::processor;

async fn stage(store: &dyn BacklogStore, key: &str) -> IncidentStage {
    Incident::read(store, key).await.unwrap().state.unwrap().0
}

#[tokio::test]
async fn a_paused_destination_does_not_recover() {
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker().unwrap();
    let routing = work.routing.load_full();
    let store = &*worker.runtime.backlog.store;
    let key = ReservedKey::DestinationIncident("app").encode();
    let failure = Notification {
        owner: SYSTEM.into(),
        at: wall_ms() - 2 * MIN_RECOVERY_DELAY_MS,
        ..Notification::default()
    };
    let mut incident = Incident::read(store, &key).await.unwrap();
    incident
        .write(IncidentStage::Open, &failure, failure.at)
        .await
        .unwrap();

    let mut notifier = Notifier::new(&worker);
    let active = routing.get("app").unwrap();
    active.health.delivered(failure.at + 1);
    active.destination.breaker.pause();
    Box::pin(notifier.advance_incidents(&routing))
        .await
        .unwrap();
    assert_eq!(stage(store, &key).await, IncidentStage::Open);
    active.destination.breaker.resume();
    Box::pin(notifier.advance_incidents(&routing))
        .await
        .unwrap();
    assert_eq!(stage(store, &key).await, IncidentStage::Reported);
}

#[tokio::test(start_paused = true)]
async fn a_rejecting_source_is_reported_again_only_after_its_incident_has_ended() {
    const KEY: &str = "(source)acme/orders";
    let (work, _directory) = processor(Declaration::default());
    let worker = work.backlog_worker().unwrap();
    let routing = work.routing.load_full();
    let store = &*worker.runtime.backlog.store;
    let report = |is_rejecting| report_source(store, "acme", "orders", is_rejecting);
    assert!(report(true).await.unwrap());
    Box::pin(Notifier::new(&worker).advance_incidents(&routing))
        .await
        .unwrap();

    // A restarted gateway does not know that the source has been reported.
    assert!(report(true).await.unwrap());
    assert_eq!(stage(store, KEY).await, IncidentStage::Reported);

    assert!(report(false).await.unwrap());
    assert!(!report(true).await.unwrap());
    tokio::time::advance(Duration::from_millis(2 * MAX_GAP)).await;
    assert!(report(true).await.unwrap());
    assert_eq!(stage(store, KEY).await, IncidentStage::Pending);
}

#[tokio::test(start_paused = true)]
async fn incidents_continue_after_the_clock_was_set_back() {
    for initial in [IncidentStage::Pending, IncidentStage::Open] {
        let (work, _directory) = processor(Declaration::default());
        let worker = work.backlog_worker().unwrap();
        let routing = work.routing.load_full();
        let store = &*worker.runtime.backlog.store;
        let key = ReservedKey::DestinationIncident("app").encode();
        let health = &routing.get("app").unwrap().health;
        let failure = Notification {
            owner: SYSTEM.into(),
            at: wall_ms() + 40 * DAY,
            ..Notification::default()
        };
        health.delivered(failure.at - 1);
        health.failed(failure.at, None, false);
        let mut incident = Incident::read(store, &key).await.unwrap();
        incident.write(initial, &failure, failure.at).await.unwrap();

        let mut notifier = Notifier::new(&worker);
        Box::pin(notifier.follow_clock(&routing)).await.unwrap();
        for expected in [IncidentStage::Open, IncidentStage::Reported] {
            tokio::time::advance(Duration::from_millis(2 * LEASE)).await;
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
