//! Tests pausing, disabling and deleting a tenant.

use super::*;

#[tokio::test]
async fn the_events_of_a_paused_or_disabled_tenant_wait_and_delay_nobody_else() {
    let own_app = Application::start().await;
    let other_app = Application::start().await;
    let archive = Application::start().await;
    let site = site_with(&global_destination_config(&archive));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &own_app).await;
    client.onboard("other", &other_app).await;
    client.set_state("acme", "paused").await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    gateway.until_dequeued().await;
    client.set_state("acme", "disabled").await;
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a3").await, 404);
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    send(&gateway, "other", "b1").await;
    other_app.assert_receives(&["other b1"]).await;
    archive.assert_receives(&["other b1"]).await;
    assert_eq!(own_app.mock.calls(), 0);
    Client::for_gateway(&gateway)
        .set_state("acme", "active")
        .await;
    send(&gateway, "acme", "a4").await;
    own_app
        .assert_receives(&["acme a1", "acme a2", "acme a4"])
        .await;
    archive
        .assert_receives(&["other b1", "acme a1", "acme a2", "acme a4"])
        .await;
}

#[tokio::test]
async fn deleting_a_tenant_removes_its_parked_events_backlog_and_history_and_nothing_else() {
    let application = Application::start().await;
    let archive = Application::start().await;
    let site = site_with(&format!(
        "[history]\n{}",
        global_destination_config(&archive)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for tenant in ["acme", "acme-2"] {
        application
            .mock
            .reject(&format!("/{tenant}/orders p1"), 422);
        client.onboard(tenant, &application).await;
        send(&gateway, tenant, "p1").await;
        until_drained(&gateway).await;
    }
    client.set_state("acme", "paused").await;
    send(&gateway, "acme", "w1").await;
    gateway.until_dequeued().await;
    site.run("destinations pause acme/app", 0).await;
    site.expect("parked list", 0, "acme.orders.p").await;
    site.until_found("--tenant acme", &["p1", "w1"]).await;

    assert_eq!(
        client.expect("DELETE tenants/acme", json!({}), 202).await["state"],
        "deleting"
    );
    assert_eq!(status(&gateway, "acme/orders", SECRET, "w2").await, 404);
    until("the job ends", async || {
        client.get("tenants/acme").await["state"] == "deleted"
    })
    .await;
    until("only the other tenant has a parked key", async || {
        let parked = site.run("parked list", 0).await;
        parked.contains("acme-2.orders.p") && !parked.contains("acme.orders")
    })
    .await;
    site.until_found("--tenant acme-2", &["p1"]).await;
    site.until_found("--tenant acme", &[]).await;
    assert_eq!(
        gateway.admin_page("/destinations").await,
        "acme-2/app  active\narchive  active\n"
    );
    archive.assert_receives(&["acme p1", "acme-2 p1"]).await;
    client.expect("PUT tenants/acme", json!({}), 409).await;
}

#[tokio::test]
async fn the_queued_events_of_a_deleted_tenant_are_discarded() {
    let application = Application::start().await;
    let archive = Application::start().await;
    let site = site_with(&global_destination_config(&archive));
    let mut command = gateway::command(site.path());
    command.args(["serve", "--role", "gateway"]);
    let gateway = Gateway::launch(command, site.path()).await;
    for tenant in ["acme", "other"] {
        Client::for_gateway(&gateway)
            .onboard(tenant, &application)
            .await;
        send(&gateway, tenant, "a1").await;
    }
    Client::for_gateway(&gateway)
        .expect("DELETE tenants/acme", json!({}), 202)
        .await;
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    until_drained(&gateway).await;
    application.assert_receives(&["other a1"]).await;
    archive.assert_receives(&["other a1"]).await;
    assert!(!site.run("parked list", 0).await.contains("acme"));
}

#[tokio::test]
async fn time_spent_paused_does_not_count_toward_max_age() {
    let application = Application::start().await;
    let max_age = std::time::Duration::from_secs(20);
    let mut site = site_with("");
    site.head += "max_age = '20s'\n";
    site.configure(API_CONFIG);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    application.mock.reject("/acme/orders a1", 503);
    client.onboard("acme", &application).await;
    send(&gateway, "acme", "a1").await;
    gateway.until_dequeued().await;
    client.set_state("acme", "paused").await;
    tokio::time::sleep(max_age).await;

    let failures = || site.log().matches("an attempt failed").count();
    let failures_before = failures();
    client.set_state("acme", "active").await;
    until("another attempt fails", async || {
        failures() > failures_before
    })
    .await;
    application.mock.recover();
    application.assert_receives(&["acme a1"]).await;
}

#[tokio::test]
async fn a_timeline_says_why_its_event_waits() {
    let application = Application::start().await;
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    let assert_wait_reasons = async |id: &str, expected: Value| {
        send(&gateway, "acme", id).await;
        site.until_found(&format!("--id {id}"), &[id]).await;
        let path = format!("tenants/acme/deliveries/{id}");
        until(&format!("{id} has {expected}"), async || {
            client.get(&path).await["waiting"] == expected
        })
        .await;
    };
    let wait_reason =
        |destination: &str, reason: &str| json!([{ "destination": destination, "reason": reason }]);
    application.mock.reject("/acme/orders p1", 422);
    assert_wait_reasons("p1", Value::Null).await;
    assert_wait_reasons("p2", wait_reason("acme/app", "behind-parked")).await;
    let pause = "POST tenants/acme/destinations/app/pause";
    client.expect(pause, json!({}), 200).await;
    assert_wait_reasons("a1", wait_reason("acme/app", "destination-paused")).await;
    client.set_state("acme", "paused").await;
    assert_wait_reasons("b1", wait_reason("acme/(held)", "tenant-paused")).await;
}
