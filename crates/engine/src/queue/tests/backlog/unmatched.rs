//! Tests which events `unmatched = "skip"` leaves alone. All events have the type `hmac.paid`.

use super::*;

fn routes_for_type(kind: &str) -> Vec<Route> {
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
        (routes_for_type("hmac.sent"), 0),
        (routes_for_type("*.sent"), 0),
        (routes_for_type("hookgate.*"), 1),
        (routes_for_type("stripe.*"), 1),
        (vec![other_source], 1),
        (Vec::new(), 1),
    ] {
        let fleet = fleet(routes.clone(), true);
        fleet.run_scenario(async |_| sleep(seconds(1)).await).await;
        assert!(fleet.rig.queue.is_empty() && fleet.delivered_ids("a").is_empty());
        assert_eq!(fleet.rig.parked_totals().await.events, parked, "{routes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_undelivered_event_survives_a_narrowed_route_and_retries() {
    for has_backlog in [true, false] {
        for failure in [
            Failure::unavailable("down"),
            Failure::Permanent("no".into()),
        ] {
            let fleet = fleet(routes_for_type("*"), has_backlog);
            fleet.destinations["a"].fail("e0", failure.clone(), u32::MAX);
            let scenario = async |work: &Processor<_, _>| {
                for kind in ["hmac.sent", "hmac.sent", "*"] {
                    sleep(seconds(10)).await;
                    fleet.reload(work, routes_for_type(kind));
                    run_command(&*fleet.rig.parking, CommandKind::Retry, None).await;
                }
                fleet.destinations["a"].clear_failures();
                sleep(seconds(120)).await;
            };
            fleet.run_scenario(scenario).await;
            assert_eq!(
                fleet.delivered_ids("a"),
                ["e0"],
                "{has_backlog} {failure:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_event_that_has_reached_a_destination_is_not_skipped() {
    let fleet = fleet(routes_for_type("hmac.sent"), true);
    let key = fleet.rig.queue.state().waiting[0]
        .idempotency_key()
        .to_owned();
    fleet
        .rig
        .parking
        .progress(&key, &["b".into()])
        .await
        .unwrap();
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert_eq!(fleet.rig.parked_totals().await.events, 1);
}

#[tokio::test(start_paused = true)]
async fn an_event_that_waited_in_the_queue_outlasts_a_restart_with_a_narrowed_route() {
    let mut fleet = fleet(routes_for_type("*"), false);
    fleet.fail("a", &["e0"]);
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    fleet.destinations["a"].clear_failures();
    fleet.rig.queue.state().waiting[0].receives = 2;
    fleet.rig.stop = CancellationToken::new();
    fleet.first_routes = Some(routes_for_type("hmac.sent"));
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert_eq!(fleet.delivered_ids("a"), ["e0"]);
}

#[tokio::test(start_paused = true)]
async fn without_the_control_store_an_event_is_skipped_only_by_the_settings_it_arrived_under() {
    for (known_version, is_skipped) in [(None, false), (Some(4), false), (Some(5), true)] {
        let fleet = fleet(routes_for_type("hmac.sent"), true);
        let event = fleet.rig.queue.state().waiting.remove(0);
        let scenario = async |work: &Processor<_, _>| {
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
