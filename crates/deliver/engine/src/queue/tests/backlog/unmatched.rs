//! Tests which events `unmatched = "skip"` leaves alone. All events have the type `hmac.paid`.

use super::*;

fn routes_for_type(kind: &str) -> Vec<Route> {
    vec![Route {
        kind: kind.into(),
        ..Route::all_to("a")
    }]
}

fn fleet(routes: Vec<Route>) -> Fleet {
    let mut fleet = Fleet::new([("a", ms(1))]);
    fleet.unmatched = Unmatched::Skip;
    fleet.first_routes = Some(routes);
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
        (routes_for_type("hmac.sent"), 0),
        (routes_for_type("*.sent"), 0),
        (routes_for_type("hookgate.*"), 1),
        (routes_for_type("stripe.*"), 1),
        (vec![other_source], 1),
        (Vec::new(), 1),
    ] {
        let fleet = fleet(routes.clone());
        fleet.run_scenario(async |_| sleep(seconds(1)).await).await;
        assert!(fleet.rig.queue.is_empty() && fleet.delivered_ids("a").is_empty());
        assert_eq!(fleet.rig.parked_totals().await.events, parked, "{routes:?}");
    }
}

/// Sends an event of the key `e` with the type `hmac.KIND`, which is also its id.
fn send_typed(fleet: &Fleet, kind: &str, sequence: u64) {
    let event = sample("e", kind, sequence).with("hmac.paid", &format!("hmac.{kind}"));
    fleet.rig.queue.send(event);
}

#[tokio::test(start_paused = true)]
async fn an_unrouted_key_continues_in_order_until_an_event_would_be_skipped() {
    let fleet = fleet(Vec::new());
    for (kind, sequence) in [("sent", 101), ("ping", 102), ("last", 103)] {
        send_typed(&fleet, kind, sequence);
    }
    let parking = &fleet.rig.parking;
    let scenario = async |work: &Processor<_>| {
        let mut routes = Vec::new();
        for (kind, delivered, parked) in [
            ("hmac.sent", "", 4),
            ("hmac.last", "", 4),
            ("hmac.paid", "e0 sent", 2),
        ] {
            sleep(seconds(5)).await;
            routes.extend(routes_for_type(kind));
            fleet.reload(work, routes.clone());
            sleep(seconds(30)).await;
            assert_eq!(fleet.delivered_ids("a").join(" "), delivered, "{kind}");
            assert_eq!(fleet.rig.parked_totals().await.events, parked, "{kind}");
        }
        let row = run_command(parking, CommandKind::List, None)
            .await
            .keys
            .remove(0);
        assert_eq!(
            (&*row.first, row.destination.as_deref()),
            ("ping", Some(""))
        );
        assert!(row.parked_at.is_empty() && row.error.unwrap().ends_with("to skip them"));
        run_command(parking, CommandKind::Retry, None).await;
        sleep(seconds(10)).await;
    };
    fleet.run_scenario(scenario).await;
    assert_eq!(fleet.delivered_ids("a"), ["e0", "sent", "last"]);
    assert_eq!(fleet.rig.parked_totals().await.events, 0);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_an_unreadable_message_has_parked_waits_for_an_operator() {
    let fleet = fleet(routes_for_type("*"));
    let unreadable = sample("e", "foreign", 101).with("\"v\":1", "\"v\":\"none\"");
    fleet.rig.queue.send(unreadable);
    send_typed(&fleet, "sent", 102);
    let scenario = async |work: &Processor<_>| {
        sleep(seconds(5)).await;
        fleet.reload(work, routes_for_type("hmac.*"));
        sleep(seconds(30)).await;
        assert_eq!(fleet.rig.parked_totals().await.events, 2);
        run_command(&fleet.rig.parking, CommandKind::Skip, None).await;
        sleep(seconds(10)).await;
    };
    fleet.run_scenario(scenario).await;
    assert_eq!(fleet.delivered_ids("a"), ["e0", "sent"]);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_message_counts_against_the_limits_of_its_tenant() {
    let fleet = fleet(routes_for_type("*"));
    let unreadable = sample("e", "foreign", 101).with("\"v\":1", "\"v\":\"none\"");
    fleet.rig.queue.send(unreadable);
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    let usage = Arc::clone(&fleet.rig.parking).usage().await.unwrap();
    assert_eq!(usage.0["acme"].parked_events, 1);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_message_is_parked_although_another_key_has_its_deduplication_id() {
    let fleet = fleet(routes_for_type("*"));
    let foreign = |key| {
        let mut message = sample(key, "same", 0).message;
        (message.deduplication_id, message.attributes) = ("same".into(), Vec::new());
        Event::new(message, String::new(), "7", 1)
    };
    // The first one has been parked, and its message has yet to be deleted.
    let parking = &fleet.rig.parking;
    let progress = ["/(held)".to_owned()];
    (parking
        .write_progress(foreign("f").idempotency_key(), &progress)
        .await)
        .unwrap();
    fleet.rig.queue.send(foreign("g"));
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert!(parking.parked_keys().key("g").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn an_undelivered_event_survives_a_narrowed_route_and_retries() {
    for failure in [
        Failure::unavailable("down"),
        Failure::Permanent("no".into()),
    ] {
        let fleet = fleet(routes_for_type("*"));
        fleet.destinations["a"].fail("e0", failure.clone(), u32::MAX);
        let scenario = async |work: &Processor<_>| {
            for kind in ["hmac.sent", "hmac.sent", "*"] {
                sleep(seconds(10)).await;
                fleet.reload(work, routes_for_type(kind));
                run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            }
            fleet.destinations["a"].clear_failures();
            sleep(seconds(120)).await;
        };
        fleet.run_scenario(scenario).await;
        assert_eq!(fleet.delivered_ids("a"), ["e0"], "{failure:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_event_that_has_reached_a_destination_is_not_skipped() {
    let fleet = fleet(routes_for_type("hmac.sent"));
    let key = fleet.rig.queue.state().waiting[0]
        .idempotency_key()
        .to_owned();
    fleet
        .rig
        .parking
        .write_progress(&key, &["b".into()])
        .await
        .unwrap();
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert_eq!(fleet.rig.parked_totals().await.events, 1);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_event_outlasts_a_restart_with_a_narrowed_route() {
    let mut fleet = fleet(routes_for_type("*"));
    fleet.fail("a", &["e0"]);
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    fleet.destinations["a"].clear_failures();
    fleet.rig.stop = CancellationToken::new();
    fleet.first_routes = Some(routes_for_type("hmac.sent"));
    fleet.run_scenario(async |_| sleep(seconds(60)).await).await;
    assert_eq!(fleet.delivered_ids("a"), ["e0"]);
}

#[tokio::test(start_paused = true)]
async fn without_the_control_store_an_event_is_skipped_only_by_the_settings_it_arrived_under() {
    for (known_version, is_skipped) in [(None, false), (Some(4), false), (Some(5), true)] {
        let fleet = fleet(routes_for_type("hmac.sent"));
        let event = fleet.rig.queue.state().waiting.remove(0);
        let scenario = async |work: &Processor<_>| {
            if let Some(version) = known_version {
                work.routing
                    .refresh
                    .get_or_init(|| Box::new(|_| Box::pin(async { false })));
                let tenant = empty_tenant(version, TenantMode::Deliver);
                work.replace_tenant("acme", Some(tenant));
            }
            fleet
                .rig
                .queue
                .send(event.with("\"generation\"", "\"tenant_version\":5,\"generation\""));
            sleep(seconds(30)).await;
            let metrics = work.telemetry.encode();
            assert_eq!(
                metrics.contains("outcome=\"filtered\"} 1"),
                is_skipped,
                "{known_version:?}"
            );
        };
        fleet.run_scenario(scenario).await;
    }
}

#[test]
fn a_deleted_api_tenant_does_not_override_a_file_tenant_with_the_same_name() {
    let mut index = RouteIndex::new(routes_for_type("hmac.sent"));
    index
        .unmatched
        .tenants
        .entry("acme".into())
        .or_default()
        .unmatched = Some(Unmatched::Park);
    let deleted_tenant = empty_tenant(1, TenantMode::Discard);
    let routing = Routing::<Effects>::new([].into(), BTreeMap::new(), index, Backoff::default())
        .with_tenant("acme", Some(deleted_tenant));
    let skips = ["acme", "other"].map(|tenant| routing.should_skip(tenant, "orders", "hmac.paid"));
    assert_eq!(skips, [false, true]);
}
