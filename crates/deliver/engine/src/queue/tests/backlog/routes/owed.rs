//! Tests events that a worker without a backlog has left owed to the destinations `a` and `b`.

use hookgate_backlog::testing::try_hold;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::unrouted::unrouted_error;

use super::*;

fn set_mode(work: &Processor<Effects>, mode: TenantMode) {
    work.routing
        .refresh
        .get_or_init(|| Box::new(|_| Box::pin(async { true })));
    let tenant = empty_tenant(1, mode);
    work.replace_tenant("a+b", Some(tenant));
}

/// Stores the first of two events of one key as `place` says: `queued`, `dead` in the dead-letter queue, or `parked`.
async fn store_owed_event(fleet: &Fleet, place: &str) {
    for id in numbered_ids("e", 2) {
        fleet.send("a+b", "e", &id);
    }
    let mut event = fleet.rig.queue.state().waiting.remove(0);
    event.receives = 2;
    let parking = &fleet.rig.parking;
    if place == "parked" {
        let failed = FailureRecord {
            error: unrouted_error("a", &["b"]),
            destination: "a".into(),
            ..FailureRecord::default()
        };
        return try_hold(parking, event, Some(failed), 0).await.unwrap();
    }
    let record_key = format!("owed:{}", event.idempotency_key());
    parking
        .write_progress(&record_key, &["a".into(), "b".into()])
        .await
        .unwrap();
    if place == "dead" {
        fleet.rig.queue.state().waiting.clear();
        fleet.rig.dead.send(event);
    } else {
        fleet.rig.queue.state().waiting.insert(0, event);
    }
}

/// `steps` begins with the place of the owed event and the first routes. A further step is routes, `retry`, `none` for no routes,
/// `drop` for `to = []`, or `continued` if a worker with other routes lets the key continue. `pause` and `resume`
/// concern the tenant, and `reject` makes `b` fail once. Returns the events of `a`, `b` and `c`, and the number of parked events.
async fn run_steps(steps: &str) -> ([String; 3], u64) {
    let names = ["a", "b", "c"];
    let mut fleet = Fleet::new(names.map(|name| (name, ms(1))));
    let routes = |step| match step {
        "none" => Vec::new(),
        "drop" => route_all_to(""),
        names => route_all_to(names),
    };
    let mut steps = steps.split_whitespace();
    store_owed_event(&fleet, steps.next().unwrap()).await;
    fleet.first_routes = steps.next().map(routes);
    fleet
        .run_scenario(async |work| {
            sleep(seconds(10)).await;
            for step in steps {
                match step {
                    "retry" => {
                        drop(run_command(&fleet.rig.parking, CommandKind::Retry, None).await);
                    }
                    "continued" => {
                        let backlog = &work.backlog.backlog;
                        let mut key = backlog.open("e", "a+b/(held)").await.unwrap();
                        key.resume_held(|_| true).await.unwrap();
                    }
                    "pause" => set_mode(work, TenantMode::Hold),
                    "resume" => set_mode(work, TenantMode::Deliver),
                    "reject" => {
                        fleet.destinations["b"].fail("e0", Failure::Permanent("no".into()), 1);
                    }
                    names => fleet.reload(work, routes(names)),
                }
                sleep(seconds(10)).await;
            }
        })
        .await;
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
    for steps in [
        "parked b a+b",
        "parked none a+b",
        "parked none a a+b",
        "parked none b a+b",
    ] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_after_a_route_was_removed_skips_no_destination() {
    assert_outcome("parked b retry", ["", "", ""], 2).await;
    for steps in ["parked b retry a+b", "parked none retry a+b"] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_retry_reroutes_or_drops_an_event_that_lost_its_route() {
    assert_outcome("parked b b+c", ["", "", ""], 2).await;
    assert_outcome("parked b b+c retry", ["", "e0 e1", "e0 e1"], 0).await;
    assert_outcome("parked none c a+c", ["", "", ""], 2).await;
    assert_outcome("parked b drop", ["", "", ""], 2).await;
    assert_outcome("parked b drop retry", ["", "", ""], 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_automatic_retry_drops_no_event_after_the_routes_change() {
    assert_outcome("parked b drop continued", ["", "", ""], 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_retry_while_the_tenant_is_paused_skips_no_destination() {
    for steps in [
        "parked b pause retry resume a+b",
        "parked b pause a+b b resume a+b",
    ] {
        assert_outcome(steps, ["e0 e1", "e0 e1", ""], 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_retry_parks_the_key_only_at_the_destination_that_failed() {
    assert_outcome("parked none reject a+b", ["e0 e1", "", ""], 2).await;
    assert_outcome(
        "parked none reject a+b a retry a+b",
        ["e0 e1", "e0 e1", ""],
        0,
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_queued_event_stays_owed_to_a_destination_that_has_lost_its_route() {
    assert_outcome("queued a+b", ["e0 e1", "e0 e1", ""], 0).await;
    assert_outcome("queued b", ["", "e0 e1", ""], 1).await;
    assert_outcome("queued b a+b", ["e0", "e0 e1", ""], 0).await;
    assert_outcome("queued drop a+b", ["e0", "e0", ""], 0).await;
    assert_outcome("dead b a+b retry", ["e0", "e0", ""], 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_queued_event_is_copied_to_a_destination_that_may_have_replaced_its_own() {
    assert_outcome("queued b+c", ["", "e0 e1", "e0 e1"], 1).await;
    assert_outcome("queued b+c retry", ["", "e0 e1", "e0 e1"], 0).await;
}
