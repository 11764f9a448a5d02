//! Tests events whose type has no route, and the diagnostics of routes.

use super::*;

/// Sends an order whose type is its id. All orders have the same key.
async fn send_typed(gateway: &Gateway, id: &str) {
    let order = setup::order("acme/orders", SECRET, id, "customer", id);
    gateway.assert_status(&order, 202).await;
}

/// Creates a tenant whose orders have types, and which subscribes to parked keys.
async fn onboard(client: Client, application: &Application, alerts: &Application) {
    client.onboard("acme", application).await;
    let mut source = orders_source();
    source["options"]["type"] = "json:/note".into();
    client
        .expect("PUT tenants/acme/sources/orders", source, 200)
        .await;
    client
        .create("acme/destinations/alerts", destination(alerts))
        .await;
    client
        .create(
            "acme/routes/alerts",
            json!({ "type": "hookgate.key.*", "to": ["alerts"] }),
        )
        .await;
}

#[tokio::test]
async fn a_tenant_that_parks_unrouted_types_is_notified_and_repairs_their_keys() {
    let application = Application::start().await;
    let alerts = Application::start().await;
    let operator = Application::start().await;
    let site = site_with(&format!(
        "[history]\n{}type = 'hookgate.*'\n",
        global_destination_config(&operator)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &application, &alerts).await;
    let token = json!({ "name": "acme", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let call_as_tenant = async |line: &str, body: Value| {
        let line = line.replace(' ', " tenants/acme/");
        client
            .send(
                token["secret"].as_str().unwrap(),
                &line,
                body.to_string().into(),
                200,
            )
            .await
    };
    let apply_to_parked = async |action: &str| {
        call_as_tenant("POST parked", json!({ "action": action, "filter": {} })).await
    };

    let route = call_as_tenant(
        "PUT routes/all",
        json!({ "type": ["hmac.paid", "hmac.sent"], "to": ["app"] }),
    )
    .await;
    assert_eq!(route["warnings"], json!([]));
    call_as_tenant("PUT routing", json!({ "unmatched": "park" })).await;
    send_typed(&gateway, "ping").await;
    send_typed(&gateway, "paid").await;
    until(
        "the tenant sees the key, and both are notified",
        async || {
            call_as_tenant("GET parked", json!({})).await["items"][0]["count"] == 2
                && alerts.mock.calls() > 0
                && operator.mock.calls() > 0
        },
    )
    .await;
    for action in ["drop", "skip", "stop"] {
        assert_eq!(
            apply_to_parked(action).await["items"],
            json!([]),
            "{action}"
        );
    }

    let routing = call_as_tenant("PUT routing", json!({})).await;
    assert_eq!(routing["defaults"]["unmatched"], "skip");
    assert_eq!(routing["warnings"], json!([]));
    apply_to_parked("retry").await;
    application.assert_receives(&["acme paid"]).await;
    send_typed(&gateway, "viewed").await;
    gateway.until_dequeued().await;
    client.set_state("acme", "paused").await;
    send_typed(&gateway, "held").await;
    send_typed(&gateway, "sent").await;
    gateway.until_dequeued().await;
    client.set_state("acme", "active").await;
    application
        .assert_receives(&["acme paid", "acme sent"])
        .await;
    until("the other types are filtered", async || {
        let events = call_as_tenant("GET events?state=filtered", json!({})).await;
        events["items"].as_array().unwrap().len() == 3
    })
    .await;
    assert_eq!(
        call_as_tenant("GET deliveries/ping/preview", json!({})).await["skipped"],
        true
    );
    assert_eq!([alerts.mock.calls(), operator.mock.calls()], [1, 1]);
}

#[tokio::test]
async fn the_operators_gauges_leave_out_the_keys_that_a_tenant_can_retry() {
    let application = Application::start().await;
    let file_tenant = setup::orders_source("file", "orders", "SECRET");
    let site = site_with(&format!(
        "{file_tenant}{}tenant = 'global'\n",
        global_destination_config(&application)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    for tenant in ["unrouted", "global"] {
        client.create(tenant, json!({})).await;
        client
            .create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
    }
    for (tenant, events) in [("acme", 1), ("unrouted", 2), ("global", 4), ("file", 8)] {
        application
            .mock
            .reject(&format!("/{tenant}/orders a0"), 422);
        for number in 0..events {
            send(&gateway, tenant, &format!("a{number}")).await;
        }
    }
    gateway
        .until_metric("hookgate_worker_parked_events", 15)
        .await;
    gateway
        .until_metric("hookgate_worker_operator_parked_events", 12)
        .await;
    gateway
        .until_metric("hookgate_worker_operator_parked_keys", 2)
        .await;
}

#[tokio::test]
async fn the_api_rejects_a_filter_that_always_fails_and_warns_of_a_constant_one() {
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &Application::start().await).await;
    for (filter, status, message) in [
        ("body.note.startswith()", 422, "fails for every event"),
        ("{'id': 1}", 200, "\"field\":\"when\""),
    ] {
        let route = json!({ "when": filter, "to": ["app"] });
        let response = client
            .expect("PUT tenants/acme/routes/all?dry_run=true", route, status)
            .await;
        assert_contains(&response.to_string(), message);
    }
}

#[tokio::test]
async fn a_route_that_has_just_been_saved_applies_before_an_event_is_skipped() {
    let application = Application::start().await;
    let tenant = application
        .tenant("acme", "")
        .replace("options.id", "options.type = 'json:/note'\noptions.id");
    let sections = |types: &str| format!("{tenant}type = [{types}]\n");
    let mut site = SingleSite::new("");
    site.head = site.head.replace("watch = '0s'", "watch = '1h'");
    site.configure(&sections("'hmac.paid'"));
    let gateway = site.serve().await;
    send_typed(&gateway, "ping").await;
    send_typed(&gateway, "paid").await;
    application.assert_receives(&["acme paid"]).await;
    site.configure(&sections("'hmac.paid', 'hmac.sent'"));
    send_typed(&gateway, "sent").await;
    application
        .assert_receives(&["acme paid", "acme sent"])
        .await;
}

#[tokio::test]
async fn an_unmatched_event_waits_while_the_file_is_invalid_or_partly_written() {
    let application = Application::start().await;
    let tenant = application
        .tenant("acme", "")
        .replace("options.id", "options.type = 'json:/note'\noptions.id");
    let paid_route = format!("{tenant}type = 'hmac.paid'\n");
    let mut site = SingleSite::new("");
    site.head = site.head.replace("watch = '0s'", "watch = '50ms'");
    site.configure(&paid_route);
    // No change settles, so only SIGHUP applies one.
    let timers = ("FAILPOINT_TIMERS", "reload-settle=3600000");
    let gateway = Gateway::serve(site.path(), &[ENVIRONMENT[0], timers]).await;
    let with_route = |kind: &str| {
        format!("{paid_route}[[tenants.acme.routes]]\ntype = 'hmac.{kind}'\nto = ['app']\n")
    };
    site.configure(&format!("{paid_route}# More routes follow.\n"));
    send_typed(&gateway, "sent").await;
    gateway.until_metric("hookgate_worker_in_flight", 1).await;
    assert!(site.reload(&gateway, &with_route("sent")).await);
    application.assert_receives(&["acme sent"]).await;
    assert_eq!(gateway.reload_count("taken").await, 1);
    gateway.stop().await;

    let gateway = site.serve().await;
    assert!(!site.reload(&gateway, &(with_route("viewed") + "[")).await);
    for id in ["viewed", "ping", "paid"] {
        send_typed(&gateway, id).await;
    }
    gateway.until_dequeued().await;
    site.configure(&with_route("viewed"));
    application
        .assert_receives(&["acme sent", "acme viewed", "acme paid"])
        .await;
}
