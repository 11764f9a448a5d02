//! Tests that this build can take over the data of an earlier release's killed gateway and worker, with each parking
//! store.

use std::collections::BTreeSet;

use hookgate_tests::poll::until;
use hookgate_tests::worker::Destination;
use serde_json::{Value, json};

use super::deployment::{Deployment, Stores, event, read_json, release_directory};
use super::surface;

/// The directories of `tests/compatibility` that `record.rs` wrote.
const RELEASES: [&str; 3] = ["af32e6d", "75e5b73", "2cf7a97"];

/// Returns whether `now` contains everything in `before`. Objects may gain members, and the order of message attributes
/// is ignored.
fn is_superset(now: &Value, before: &Value) -> bool {
    match (now, before) {
        (Value::Object(now), Value::Object(before)) => {
            before.iter().all(
                |(name, before)| match (name.as_str(), now.get(name), before) {
                    ("attributes", Some(Value::Array(now)), Value::Array(before)) => {
                        before.iter().all(|attribute| now.contains(attribute))
                    }
                    (_, now, _) => now.is_some_and(|now| is_superset(now, before)),
                },
            )
        }
        (Value::Array(now), Value::Array(before)) => {
            now.len() == before.len() && now.iter().zip(before).all(|(a, b)| is_superset(a, b))
        }
        _ => now == before,
    }
}

#[track_caller]
pub fn assert_superset(now: &Value, before: &Value) {
    assert!(is_superset(now, before), "now: {now:#}\nbefore: {before:#}");
}

/// Checks that a destination receives exactly these events, in the order of each key. `ids` is sorted by key.
async fn assert_called(destination: &Destination, ids: &[&str]) {
    let have_arrived = || async { destination.calls() >= ids.len() };
    until(&format!("{ids:?} arrive"), have_arrived).await;
    let expected: Vec<_> = ids.iter().map(|id| event(id)).collect();
    let mut received_events = destination.accepted_events();
    received_events.sort_by_key(|event| event.split_once('-').map(|(key, _)| key.to_owned()));
    assert_eq!(received_events, expected);
}

async fn assert_upgrade_keeps_state(release: &str, store: Stores) -> Deployment {
    let state = read_json(&store.fixtures(release).join("state.json"));
    let deployment = Deployment::start(release, store).await;
    deployment.load_parking().await;
    deployment.migrate().await;
    for (id, first_response) in state["answers"].as_object().expect("answers") {
        let response = deployment.send(id).await;
        assert_eq!((response.status, response.duplicate), (200, true), "{id}");
        assert_eq!(
            response.body,
            first_response.as_str().expect("text"),
            "{id}"
        );
    }
    assert_superset(&json!(deployment.queued().await), &state["queued"]);
    assert_superset(&deployment.json("parked show").await, &state["parked"]);
    assert_superset(&deployment.json("parked audit").await, &state["audit"]);
    deployment.run("check --role worker", 0).await;

    // The events of the `queued` key are delivered. The queued event of the `parked` key is parked after the earlier
    // ones.
    let worker = deployment.worker().await;
    let is_empty = || async { deployment.queued().await.is_empty() };
    until("the queue is empty", is_empty).await;
    // If the release had the backlog on, a key is parked only for the destination that failed, and the ledger has got `parked-2`.
    let has_backlog = release != "af32e6d" && store != Stores::DynamoDb;
    let all_ids = ["parked-1", "parked-2", "parked-3", "queued-1", "queued-2"];
    let (before_replay, after_replay) = if has_backlog {
        (&all_ids[2..], &all_ids[2..])
    } else {
        (&all_ids[3..], &all_ids[1..])
    };
    assert_called(&deployment.ledger, before_replay).await;
    assert_called(&deployment.mailer, &["queued-1", "queued-2"]).await;

    // A replay repeats the request that failed, with the same idempotency key.
    deployment.mailer.reject(&event("parked-1"), 422);
    deployment.run("parked retry --all --wait", 1).await;
    assert_superset(&deployment.latest_request(), &state["request"]);

    // The old worker already delivered `parked-1` to the ledger, so the ledger must not get it again.
    deployment.mailer.recover();
    deployment.run("parked retry --all --wait", 0).await;
    assert_called(&deployment.ledger, after_replay).await;
    assert_called(&deployment.mailer, &all_ids).await;
    worker.kill().await.expect("it is killed");
    deployment
}

#[tokio::test]
async fn a_queue_and_a_parking_file_are_taken_over_intact() {
    for release in RELEASES {
        assert_upgrade_keeps_state(release, Stores::File).await;
    }
}

#[tokio::test]
async fn a_queue_and_a_parking_table_in_dynamodb_are_taken_over_intact() {
    for release in RELEASES {
        assert_upgrade_keeps_state(release, Stores::DynamoDb).await;
    }
}

#[tokio::test]
async fn a_queue_and_a_postgres_database_are_taken_over_intact_and_each_event_has_one_effect() {
    const ALL_EVENT_IDS: &str =
        "delivered-1 delivered-2 dropped-1 parked-1 parked-2 parked-3 queued-1 queued-2";
    for release in RELEASES {
        let deployment = assert_upgrade_keeps_state(release, Stores::Postgres).await;
        for ids in [
            "SELECT id FROM public.shipments",
            "SELECT id FROM hookgate.webhook_events",
            "SELECT convert_from(body, 'UTF8')::json->>'id' FROM hookgate.outbox",
        ] {
            let stored_ids = deployment
                .remote
                .database()
                .query(&format!("{ids} ORDER BY 1"))
                .await;
            assert_eq!(
                stored_ids.replace('\n', " "),
                ALL_EVENT_IDS,
                "{release}: {ids}"
            );
        }
    }
}

/// In the fixture, `waiting-1` is queued and owed to the mailer, and so is `unrouted-1`, which is parked.
async fn assert_owed_events_survive_the_loss_of_their_route(store: Stores) {
    const RELEASE: &str = "2cf7a97/backlog-off";
    const BOTH: &str = r#"to = ["ledger", "mailer"]"#;
    let deployment = Deployment::start(RELEASE, store).await;
    deployment.load_parking().await;
    deployment.run("check --role worker", 78).await;
    deployment.migrate().await;
    let state = read_json(&store.fixtures(RELEASE).join("state.json"));
    assert_superset(&deployment.json("parked show").await, &state["parked"]);

    let unused_route = "to = [\"ledger\"]\n[[routes]]\nsource = 'unused'\nto = ['mailer']";
    deployment.edit(BOTH, unused_route);
    let worker = deployment.worker().await;
    let are_both_parked = async || deployment.json("parked list").await["keys"][1].is_object();
    until("the event waits for its route", are_both_parked).await;
    assert_called(&deployment.ledger, &["waiting-2"]).await;
    assert_eq!(deployment.mailer.calls(), 0);
    worker.kill().await.expect("it is killed");

    deployment.edit(r#"to = ["ledger"]"#, BOTH);
    let _worker = deployment.worker().await;
    let is_done = async || deployment.json("parked list").await["keys"] == json!([]);
    until("both keys continue", is_done).await;
    until("the events arrive", async || deployment.mailer.calls() >= 3).await;
    let mut received = deployment.mailer.accepted_events();
    received.sort_by_key(|event| event.contains("waiting"));
    assert_eq!(
        received,
        [
            "/acme/returns unrouted-1",
            "/acme/returns unrouted-2",
            "/acme/orders waiting-1"
        ]
    );
}

#[tokio::test]
async fn events_that_waited_without_a_backlog_stay_owed_in_dynamodb() {
    assert_owed_events_survive_the_loss_of_their_route(Stores::DynamoDb).await;
}

#[tokio::test]
async fn events_that_waited_without_a_backlog_stay_owed_in_postgres() {
    assert_owed_events_survive_the_loss_of_their_route(Stores::Postgres).await;
}

/// `make upgrade-check` does this with real workers of 0.4.0.
#[tokio::test]
async fn migrate_changes_nothing_while_a_worker_uses_dynamodb_or_postgres() {
    for store in [Stores::DynamoDb, Stores::Postgres] {
        let deployment = Deployment::start("2cf7a97/backlog-off", store).await;
        deployment.load_parking().await;
        let output = deployment.run_migrate_beside_old_worker().await;
        assert_eq!(output.status.code(), Some(75), "{output:?}");
        assert!(output.stdout.is_empty(), "{output:?}");
        let output = deployment.run("parked list", 1).await;
        assert!(String::from_utf8_lossy(&output.stderr).contains("run `hookgate migrate`"));
        let output = deployment.run("migrate", 0).await;
        assert!(String::from_utf8_lossy(&output.stdout).contains("from version 1 to 2"));
    }
}

#[tokio::test]
async fn every_released_command_flag_metric_and_provider_still_exists() {
    for release in RELEASES {
        let released_surface = read_json(&release_directory(release).join("surface.json"));
        let released_surface: BTreeSet<String> =
            serde_json::from_value(released_surface).expect("names");
        let deployment = Deployment::start(release, Stores::File).await;
        let worker = deployment.worker().await;
        // Some metrics appear with the first delivery or failure.
        deployment.mailer.reject(&event("failing-1"), 422);
        assert_eq!(deployment.send("failing-1").await.status, 202);
        assert_eq!(deployment.send("new-1").await.status, 202);
        let metrics = || surface::metrics(&deployment.gateway, &worker);
        for name in released_surface.difference(&metrics().await) {
            if name.starts_with("metric ") && !surface::is_removed(name) {
                until(name, || async { metrics().await.contains(name) }).await;
            }
        }
        let now = surface::current_surface(&deployment.gateway, &worker).await;
        let removed_items: Vec<_> = released_surface
            .difference(&now)
            .filter(|name| !surface::is_removed(name))
            .collect();
        assert!(removed_items.is_empty(), "{release} had {removed_items:#?}");
    }
}
