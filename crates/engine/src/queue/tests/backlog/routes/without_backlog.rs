//! Tests routes that are deleted while an event waits in a worker without a backlog.

use super::*;
use crate::processing::without_backlog::unrouted::{ParkingCauses, resume_keys};

fn set_mode(work: &Processor<Effects, FileParking>, mode: TenantMode) {
    work.routing
        .refresh
        .get_or_init(|| Box::new(|_| Box::pin(async { true })));
    let tenant = empty_tenant(1, mode);
    work.replace_tenant("a+b", Some(tenant));
}

/// Sends two events of one key to `a` and `b`. While the first waits for `a`, takes `steps`: routes, `retry`, `none` for no
/// routes, `drop` for `to = []`, or `returns` for routes that last only until the key is marked for retry.
/// `enable` turns the backlog on, `pause` and `resume` concern the tenant, `reject` makes `b` fail once, and `fail` stops `c`.
/// `restart` starts another worker with the routes that follow. Destinations recover after the last worker's first step.
/// Returns the events of `a`, `b` and `c`, and the number of parked events.
async fn run_steps(steps: &str) -> ([String; 3], u64) {
    let names = ["a", "b", "c"];
    let mut fleet = Fleet::new(names.map(|name| (name, ms(1))));
    fleet.rig.has_backlog = steps.contains("enable");
    let store = fleet.rig.parking.backlog().unwrap().0;
    store.put_setting(ENABLED_SETTING, "false").await.unwrap();
    fleet.fail("a", &["e0"]);
    for id in numbered_ids("e", 2) {
        fleet.send("a+b", "e", &id);
    }
    let runs: Vec<_> = steps.split("restart").collect();
    for (index, run) in runs.iter().enumerate() {
        let mut steps = run.split_whitespace();
        let is_last = index + 1 == runs.len();
        if index > 0 {
            fleet.rig.queue.state().waiting[0].receives = 2;
            fleet.rig.stop = CancellationToken::new();
            fleet.first_routes = steps.next().map(route_all_to);
        }
        fleet
            .run_scenario(async |work| {
                sleep(seconds(10)).await;
                for step in steps {
                    match step {
                        "retry" => {
                            drop(run_command(&*fleet.rig.parking, CommandKind::Retry, None).await);
                        }
                        "returns" => {
                            fleet.reload(work, route_all_to("a+b"));
                            let keys = vec![("e".to_owned(), 0)];
                            resume_keys(work, keys, &mut ParkingCauses::default())
                                .await
                                .unwrap();
                            continue;
                        }
                        "enable" => store.put_setting(ENABLED_SETTING, "true").await.unwrap(),
                        "pause" => set_mode(work, TenantMode::Hold),
                        "resume" => set_mode(work, TenantMode::Deliver),
                        "reject" => {
                            fleet.destinations["b"].fail("e0", Failure::Permanent("no".into()), 1);
                        }
                        "fail" => fleet.fail("c", &["e0"]),
                        "none" => fleet.reload(work, Vec::new()),
                        "drop" => fleet.reload(work, route_all_to("")),
                        names => fleet.reload(work, route_all_to(names)),
                    }
                    if is_last {
                        fleet.destinations["a"].clear_failures();
                        fleet.destinations["c"].clear_failures();
                    }
                    sleep(seconds(10)).await;
                }
            })
            .await;
    }
    let delivered_ids = names.map(|name| fleet.delivered_ids(name).join(" "));
    (delivered_ids, fleet.rig.parked_totals().await.events)
}

async fn assert_outcome(steps: &str, seen: [&str; 3], parked: u64) {
    assert_eq!(
        run_steps(steps).await,
        (seen.map(str::to_owned), parked),
        "{steps}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_parked_key_resumes_when_its_routes_are_restored() {
    for steps in ["b a+b", "none a+b", "none a a+b", "none b a+b"] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_after_a_route_was_removed_skips_no_destination() {
    assert_outcome("b retry", ["", "", ""], 2).await;
    for steps in ["b retry a+b", "none retry a+b"] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_retry_reroutes_or_drops_an_event_that_lost_its_route() {
    assert_outcome("b b+c", ["", "", ""], 2).await;
    assert_outcome("b b+c retry", ["", "e0 e1", "e0 e1"], 0).await;
    assert_outcome("none c a+c", ["", "", ""], 2).await;
    assert_outcome("b drop", ["", "", ""], 2).await;
    assert_outcome("b drop retry", ["", "", ""], 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_automatic_retry_drops_no_event_after_the_routes_change() {
    assert_outcome("b returns drop", ["", "", ""], 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_retry_while_the_tenant_is_paused_skips_no_destination() {
    for steps in [
        "b enable pause retry resume a+b",
        "b enable pause a+b b resume a+b",
    ] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_retry_keeps_the_destinations_and_waits_for_an_operator() {
    assert_outcome("none reject a+b", ["e0", "", ""], 2).await;
    assert_outcome("none reject a+b a retry a+b", ["e0 e1", "e0 e1", ""], 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_with_fewer_routes_skips_no_destination() {
    assert_outcome("restart b", ["", "", ""], 2).await;
    for steps in [
        "restart b a+b",
        "restart a a+b",
        "restart a+b restart b a+b",
    ] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_reroutes_a_waiting_event_to_the_replacement_destination() {
    assert_outcome("restart b+c", ["", "e0 e1", "e0 e1"], 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_respects_the_route_changes_of_earlier_reloads() {
    assert_outcome("a+b+c restart b+c", ["", "", ""], 2).await;
    assert_outcome("fail b+c restart b b+c", ["", "e0 e1", "e0 e1"], 0).await;
}
