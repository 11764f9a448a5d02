//! Tests which events `unmatched = "skip"` leaves alone. All events have the type `hmac.paid`.

use super::*;

fn only(kind: &str) -> Vec<Route> {
    vec![Route {
        kind: kind.into(),
        ..Route::all_to("a")
    }]
}

fn fleet(routes: Vec<Route>, has_backlog: bool) -> Fleet {
    let mut fleet = Fleet::new([("a", ms(1))]);
    fleet.unmatched = Unmatched::Skip;
    fleet.first_routes = Some(routes);
    fleet.rig.has_backlog = has_backlog;
    fleet.send("acme", "e", "e0");
    fleet
}

#[tokio::test(start_paused = true)]
async fn an_event_is_skipped_only_if_its_source_has_a_route() {
    let other_source = Route {
        source: "other".into(),
        ..Route::all_to("a")
    };
    for (routes, parked) in [
        (only("hmac.sent"), 0),
        (only("*.sent"), 0),
        (only("hookgate.*"), 1),
        (only("stripe.*"), 1),
        (vec![other_source], 1),
        (Vec::new(), 1),
    ] {
        let fleet = fleet(routes.clone(), true);
        fleet.during(async |_| sleep(seconds(1)).await).await;
        assert!(fleet.rig.queue.is_empty() && fleet.seen("a").is_empty());
        assert_eq!(fleet.rig.amount().await.events, parked, "{routes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_that_is_owed_outlasts_a_narrowed_route_and_retries() {
    for has_backlog in [true, false] {
        for failure in [
            Failure::unavailable("down"),
            Failure::Permanent("no".into()),
        ] {
            let fleet = fleet(only("*"), has_backlog);
            fleet.destinations["a"].fail("e0", failure.clone(), u32::MAX);
            let story = async |work: &Processor<_, _>| {
                for kind in ["hmac.sent", "hmac.sent", "*"] {
                    sleep(seconds(10)).await;
                    fleet.reload(work, only(kind));
                    asked(&*fleet.rig.parking, CommandKind::Retry, None).await;
                }
                fleet.destinations["a"].heal();
                sleep(seconds(120)).await;
            };
            fleet.during(story).await;
            assert_eq!(fleet.seen("a"), ["e0"], "{has_backlog} {failure:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_event_that_has_reached_a_destination_or_failed_there_is_not_skipped() {
    const AGE: &str = r#"{"destination": "a", "first_at": 1, "age_ms": 1}"#;
    for (prefix, record, delivered, parked) in [("", "b", 0, 1), ("failing:", AGE, 1, 0)] {
        let fleet = fleet(only("hmac.sent"), false);
        let key = {
            let event = &mut fleet.rig.queue.state().waiting[0];
            event.receives = 2;
            format!("{prefix}{}", event.known_by())
        };
        fleet
            .rig
            .parking
            .progress(&key, &[record.into()])
            .await
            .unwrap();
        fleet.during(async |_| sleep(seconds(5)).await).await;
        assert_eq!(
            (fleet.seen("a").len(), fleet.rig.amount().await.events),
            (delivered, parked)
        );
    }
}
