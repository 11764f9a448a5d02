//! Tests several processes that share a control store in PostgreSQL.

use hookgate_backends::postgres::Postgres;
use hookgate_tests::worker::Worker;

use super::*;

/// Creates tenants at one of two gateways, and sends an event to both as soon as the last `PUT` has returned.
async fn events_follow_their_sources_at_once(rounds: usize) {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    // The file's tenant makes the gateways compile the plugin before they start.
    let sites = [(); 2].map(|()| {
        site_with(&(shared_store_config(&database.url) + &application.tenant("filed", "")))
    });
    let gateways = [sites[0].serve().await, sites[1].serve().await];
    for round in 0..rounds {
        let tenant = format!("t{round}");
        Client::for_gateway(&gateways[round % 2])
            .onboard(&tenant, &application)
            .await;
        tokio::join!(
            send(&gateways[0], &tenant, "a"),
            send(&gateways[1], &tenant, "b")
        );
    }
    until_zero("the events arrive", async || {
        2 * rounds - application.mock.effects().len()
    })
    .await;
}

#[tokio::test]
async fn a_new_source_works_at_both_gateways_at_once() {
    events_follow_their_sources_at_once(50).await;
}

#[tokio::test]
#[ignore = "takes several minutes: `make chaos`"]
async fn a_thousand_new_sources_work_at_both_gateways_at_once() {
    events_follow_their_sources_at_once(1000).await;
}

#[tokio::test]
async fn running_and_restarted_gateways_accept_and_deliver_while_postgres_is_stopped() {
    let application = Application::start().await;
    let server = Postgres::start("", &[]).unwrap();
    let [site, new] = [(); 2].map(|()| site_with(&shared_store_config(&server.url("postgres"))));
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .onboard("acme", &application)
        .await;
    assert_eq!(status(&gateway, "acme/unknown", SECRET, "a").await, 404);
    server.crash().unwrap();

    until("the outage is noticed", async || {
        gateway
            .metric("hookgate_control_unreachable")
            .await
            .unwrap()
            == 1
    })
    .await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1"]).await;
    Client::for_gateway(&gateway)
        .expect("GET tenants", json!({}), 503)
        .await;
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    let without_snapshot = new.serve().await;
    send(&gateway, "acme", "a2").await;
    application.assert_receives(&["acme a1", "acme a2"]).await;
    assert_eq!(status(&gateway, "acme/unknown", SECRET, "a").await, 503);
    assert_eq!(
        status(&without_snapshot, "acme/orders", SECRET, "a").await,
        503
    );
    assert_eq!(status(&gateway, "Not/a-name", SECRET, "a").await, 404);
    let readiness = gateway.admin_page("/readyz").await;
    assert_contains(&readiness, "\"ready\":true");
    assert_contains(&readiness, "the control store cannot be read");
    site.expect("check", 0, "the control store cannot be used")
        .await;
}

#[tokio::test]
async fn a_worker_that_is_cut_off_delays_the_events_of_a_changed_tenant_and_delivers_the_others() {
    let old_application = Application::start().await;
    let new_application = Application::start().await;
    let other_app = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let role = &database.name;
    database
        .query(&format!("CREATE ROLE {role} LOGIN SUPERUSER"))
        .await;
    let sections = format!(
        "{}[queue.listen]\naddress = '127.0.0.1:{}'\naccess_keys.worker = 'file:admin.key'\n[worker]\nmax_in_flight = 10\nadmin_listen = '127.0.0.1:0'\n",
        shared_store_config("env:DATABASE"),
        setup::port()
    );
    let site = site_with(&sections);
    let serve_command = |name, url: &str| {
        let mut command = gateway::command(site.path());
        command.args(["serve", "--role", name]).env("DATABASE", url);
        command
    };
    let gateway = Gateway::launch(serve_command("gateway", &database.url), site.path()).await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &old_application).await;
    client.onboard("other", &other_app).await;
    let url = format!(
        "postgres://{role}@{}",
        database.url.split_once('@').unwrap().1
    );
    let _worker = Worker::spawn(serve_command("worker", &url), site.path())
        .await
        .unwrap();

    database.lock_out(role).await;
    client
        .create("acme/destinations/new", destination(&new_application))
        .await;
    client
        .expect("PUT tenants/acme/routes/all", json!({ "to": ["new"] }), 200)
        .await;
    // These are more events than the worker can hold in memory.
    let ids: Vec<_> = (0..30)
        .map(|n| format!("{}{n:02}", ["a", "b", "c"][n % 3]))
        .collect();
    for id in &ids[..27] {
        send(&gateway, "acme", id).await;
    }
    send(&gateway, "other", "x1").await;
    other_app.assert_receives(&["other x1"]).await;
    gateway.until_dequeued().await;
    assert_eq!(
        (old_application.mock.calls(), new_application.mock.calls()),
        (0, 0)
    );

    database.query(&format!("ALTER ROLE {role} LOGIN")).await;
    for id in &ids[27..] {
        send(&gateway, "acme", id).await;
    }
    until_zero("the events arrive", async || {
        ids.len() - new_application.mock.effects().len()
    })
    .await;
    for key in [" a", " b", " c"] {
        let mut received_events = new_application.mock.accepted_events();
        received_events.retain(|event| event.contains(key));
        assert!(
            received_events.is_sorted() && received_events.len() == 10,
            "{received_events:?}"
        );
    }
    assert_eq!(old_application.mock.calls(), 0);
}

#[tokio::test]
async fn a_machine_that_was_down_during_a_deletion_removes_its_own_data() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let [site, other] =
        [(); 2].map(|()| site_with(&(shared_store_config(&database.url) + "[history]\n")));
    // Only the control store is in this database, and it creates its own schema.
    assert_eq!(site.run("migrate", 0).await, "");
    let gateway = site.serve().await;
    let other_gateway = other.serve().await;
    let client = Client::for_gateway(&other_gateway);
    application.mock.reject("/acme/orders p1", 422);
    client.onboard("acme", &application).await;
    send(&gateway, "acme", "p1").await;
    site.until_found("--state parked", &["p1"]).await;
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();

    client.expect("DELETE tenants/acme", json!({}), 202).await;
    until("the job ends", async || {
        client.get("tenants/acme").await["state"] == "deleted"
    })
    .await;
    site.expect("parked list", 0, "acme.orders.p").await;
    let _gateway = site.serve().await;
    site.until_logged("the data of a deleted tenant has been removed")
        .await;
    assert!(!site.run("parked list", 0).await.contains("acme"));
    site.until_found("--tenant acme", &[]).await;
}
