//! Records the fixtures of a new release with that release's own binaries. See `tests/compatibility/README.md`.

use hookgate_tests::poll::until;
use serde_json::{Map, json};

use super::deployment::{Deployment, Stores, event, release_directory, write_json};
use super::{single, surface};

/// The application's function in PostgreSQL. It has no unique key, so a repeated call would show as a second row.
const APPLICATION_SQL: &str = "
    CREATE TABLE shipments (id text);
    CREATE FUNCTION ship(event hookgate.webhook_events) RETURNS void LANGUAGE sql AS $$
        INSERT INTO public.shipments VALUES (event.id);
        INSERT INTO hookgate.outbox (destination, key, effect, type, body)
            VALUES ('carrier', event.key, event.effect, 'shipped', event.body);
    $$";

/// Leaves one key in each state: `delivered`, `parked` after the first of two destinations, `dropped`, and `queued`.
async fn record(release: &str, store: Stores) {
    let state = store.fixtures(release).join("state.json");
    // Existing fixtures are never replaced.
    if state.exists() {
        return;
    }
    let deployment = Deployment::start(release, store).await;
    if store != Stores::File {
        deployment.run("migrate", 0).await;
    }
    if store == Stores::Postgres {
        deployment.remote.database().query(APPLICATION_SQL).await;
    }
    let mut responses = Map::new();
    let mut send = async |ids: &[&str]| {
        for &id in ids {
            let response = deployment.send(id).await;
            assert_eq!(response.status, 202);
            responses.insert(id.into(), String::from_utf8_lossy(&response.body).into());
        }
    };
    let is_empty = || async { deployment.queued().await.is_empty() };
    deployment.mailer.reject(&event("dropped-1"), 422);
    deployment.mailer.reject(&event("parked-1"), 422);

    let worker = deployment.worker().await;
    send(&["delivered-1", "dropped-1", "delivered-2"]).await;
    until("the queue is empty", is_empty).await;
    send(&["parked-1", "parked-2"]).await;
    until("the queue is empty", is_empty).await;
    let drop = "parked drop --key acme.orders.dropped --who operator --reason unwanted";
    deployment.run(drop, 0).await;
    if store == Stores::File {
        let surface = surface::current_surface(&deployment.gateway, &worker).await;
        write_json(
            &release_directory(release).join("surface.json"),
            &json!(surface),
        );
    }
    worker.kill().await.expect("it is killed");
    deployment.save_parking().await;

    send(&["queued-1", "parked-3", "queued-2"]).await;
    let recorded_state = json!({
        "answers": responses,
        "queued": deployment.queued().await,
        "parked": deployment.json("parked show").await,
        "audit": deployment.json("parked audit").await,
        "request": deployment.latest_request(),
    });
    write_json(&state, &recorded_state);
    deployment.kill_and_save_data().await;
}

#[tokio::test]
#[ignore = "writes the fixtures of the release that RELEASE names"]
async fn the_fixtures_of_a_new_release_are_recorded() {
    let release = std::env::var("RELEASE").expect("RELEASE names a directory of fixtures");
    for store in [Stores::File, Stores::DynamoDb, Stores::Postgres] {
        record(&release, store).await;
    }
    for store in [
        Stores::File,
        Stores::Postgres,
        Stores::Fleet,
        Stores::Aws,
        Stores::Redis,
    ] {
        single::record(&release, store).await;
    }
}
