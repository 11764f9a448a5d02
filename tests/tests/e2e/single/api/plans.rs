//! Tests that `plan=none` prevents each change that destroys or reroutes events.

use super::*;

const ROUTE: &str = "PUT tenants/acme/routes/all";

async fn start(application: &Application) -> (SingleSite, Gateway) {
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", application).await;
    (site, gateway)
}

async fn send_until(gateway: &Gateway, state: &str) {
    send(gateway, "acme", "a1").await;
    let path = format!("tenants/acme/events?state={state}");
    until(&format!("the event is {state}"), async || {
        Client::for_gateway(gateway).get(&path).await["items"][0].is_object()
    })
    .await;
}

/// Asserts that a change needs a plan, and that its dry run has the warning.
async fn assert_needs_plan(client: Client, line: &str, body: Value, warning: &str) {
    let unconfirmed = format!("{line}?plan=none");
    client.expect(&unconfirmed, body.clone(), 412).await;
    let dry_run = format!("{line}?dry_run=true");
    let status = if line.ends_with("/new") { 201 } else { 200 };
    let response = client.expect(&dry_run, body, status).await;
    assert_contains(&response.to_string(), warning);
}

#[tokio::test]
async fn a_route_change_names_the_events_of_a_paused_tenant() {
    let application = Application::start().await;
    let (_site, gateway) = start(&application).await;
    let client = Client::for_gateway(&gateway);
    let paused = json!({ "state": "paused" });
    client.expect("PUT tenants/acme", paused, 200).await;
    send_until(&gateway, "waiting").await;

    let warning = "the new routes will also decide on 1 held event";
    for route in [
        json!({ "to": [] }),
        json!({ "to": ["app"], "type": "other" }),
        json!({ "to": ["app"], "when": "false" }),
    ] {
        assert_needs_plan(client, ROUTE, route, warning).await;
    }
    let skip = json!({ "unmatched": "skip" });
    assert_needs_plan(client, "PUT tenants/acme/routing", skip, warning).await;
    let unchanged = json!({ "to": ["app"] });
    let line = format!("{ROUTE}?plan=none");
    client.expect(&line, unchanged, 200).await;
}

#[tokio::test]
async fn a_route_change_names_the_backlog_that_it_moves() {
    let application = Application::start().await;
    let (_site, gateway) = start(&application).await;
    let client = Client::for_gateway(&gateway);
    let other = destination(&application);
    client.create("acme/destinations/other", other).await;
    let pause = "POST tenants/acme/destinations/app/pause";
    client.expect(pause, json!({}), 200).await;
    send_until(&gateway, "waiting").await;

    let warning = "will move to `other`";
    assert_needs_plan(client, ROUTE, json!({ "to": ["other"] }), warning).await;
}

#[tokio::test]
async fn a_route_that_drops_events_names_the_parked_ones() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    let (_site, gateway) = start(&application).await;
    let client = Client::for_gateway(&gateway);
    send_until(&gateway, "parked").await;

    let warning = "of 1 parked event, a retry will drop";
    for line in [ROUTE, "PUT tenants/acme/routes/new"] {
        assert_needs_plan(client, line, json!({ "to": [] }), warning).await;
    }
}

#[tokio::test]
async fn a_tenants_deletion_names_its_history() {
    let application = Application::start().await;
    let (_site, gateway) = start(&application).await;
    let client = Client::for_gateway(&gateway);
    send_until(&gateway, "delivered").await;

    let line = "DELETE tenants/acme?plan=none";
    client.expect(line, json!({}), 412).await;
}
