//! Tests `hookgate routes test` and the API's preview. The browser tests cover an API tenant's filter and template.

use super::*;

fn record(site: &SingleSite, secret: &str, id: &str) {
    let order = setup::order("acme/orders", secret, id, "a", "");
    let headers: std::collections::BTreeMap<_, _> = order.headers.into_iter().collect();
    let recording = json!([{
        "provider": "hmac", "scheme": "hmac", "kind": "webhook", "expect": "valid", "timestamp_now": 1_700_000_000,
        "method": "POST", "hookgate_target": order.target, "headers": headers, "body": str::from_utf8(&order.body).unwrap(),
    }]);
    site.write("order.json", recording.to_string());
}

#[tokio::test]
async fn a_recorded_delivery_is_authenticated_filtered_and_rendered_but_not_sent() {
    const ROUTES_TEST_COMMAND: &str = "routes test order.json";
    let application = Application::start().await;
    let template =
        r#"template = { format = "text", body = "\u001b[2J{{ body.id }} at {{ event.time }}" }"#;
    let tenant = application.tenant("acme", template);
    let site = SingleSite::new(&format!("{tenant}when = \"body.id == 'a1'\"\n"));
    site.expect(ROUTES_TEST_COMMAND, 1, "order.json").await;
    record(&site, "another secret of the provider", "a1");
    site.expect(ROUTES_TEST_COMMAND, 1, "the plugin rejects it")
        .await;
    record(&site, SECRET, "a2");
    assert_eq!(
        site.json(ROUTES_TEST_COMMAND).await["routes"][0]["result"],
        "filtered"
    );

    record(&site, SECRET, "a1");
    let printed = site.run(ROUTES_TEST_COMMAND, 0).await;
    assert_contains(&printed, &format!("POST {}", application.url));
    assert_contains(&printed, "a1 at 2023-11-14");
    assert!(!printed.contains('\u{1b}'), "{printed:?}");

    site.configure(&application.tenant("acme", "template.path = '/{{ body.missing }}'"));
    site.expect(ROUTES_TEST_COMMAND, 1, "parked: the template failed")
        .await;
    site.configure(&format!("{tenant}type = 'hmac.other'\n"));
    site.expect(ROUTES_TEST_COMMAND, 0, "the event would be skipped")
        .await;
    assert_eq!(application.mock.calls(), 0);
}

#[tokio::test]
async fn a_tenant_previews_only_its_own_events_routes_and_destinations() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "[history]\n{}",
        global_destination_config(&application)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    client.create("other", json!({})).await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1", "acme a1"]).await;
    until("the history has the event", async || {
        let mut show_command = gateway::command(site.path());
        cli::run(show_command.args(["history", "show", "a1"]))
            .await
            .code
            == Some(0)
    })
    .await;
    let mut changed_destination = destination(&application);
    changed_destination["secret_headers"] = json!({ "x-key": "hush" });
    client
        .expect(
            "PUT tenants/acme/destinations/app",
            changed_destination,
            200,
        )
        .await;

    let line = "GET tenants/acme/deliveries/a1/preview";
    let token = json!({ "name": "acme", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let own_preview = client
        .send(token["secret"].as_str().unwrap(), line, Vec::new(), 200)
        .await;
    assert_eq!(own_preview["routes"][0]["name"], "all");
    for (preview, has_global) in [
        (own_preview, false),
        (client.expect(line, json!({}), 200).await, true),
        (site.json("routes test a1").await, true),
    ] {
        let text = preview.to_string();
        assert_contains(&text, "x-key: ***");
        assert_eq!(
            (text.contains("archive"), text.contains("hush")),
            (has_global, false),
            "{text}"
        );
    }
    client
        .expect(&line.replace("acme", "other"), json!({}), 404)
        .await;
    assert_eq!(application.mock.calls(), 2);
}

#[tokio::test]
async fn unsaved_settings_are_tried_on_the_tenants_recent_events() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "[history]\n{}",
        global_destination_config(&application)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (tenant, id) in [("acme", "a1"), ("other", "b1")] {
        client.onboard(tenant, &application).await;
        send(&gateway, tenant, id).await;
        site.until_found(&format!("--tenant {tenant}"), &[id]).await;
    }
    application.mock.until_calls(4).await;
    let token = json!({ "name": "acme", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let preview_with = async |object: &str, settings: Value| {
        let line = format!("POST tenants/acme/{object}/preview");
        let secret = token["secret"].as_str().unwrap();
        let body = settings.to_string().into_bytes();
        let mut preview_response = client.send(secret, &line, body, 200).await;
        let text = preview_response.to_string();
        assert!(
            !text.contains("archive") && !text.contains("hush"),
            "{text}"
        );
        assert_eq!(preview_response["items"].as_array().unwrap().len(), 1);
        preview_response["items"][0].take()
    };
    for (kind, result) in [("hmac.other", "skipped"), ("*", "matched")] {
        let preview = preview_with("routes/new", json!({ "type": kind, "to": ["app"] })).await;
        assert_eq!(preview["event"]["provider_id"], "a1");
        assert_eq!(preview["routes"].as_array().unwrap().len(), 1);
        assert_eq!(preview["routes"][0]["result"], result);
    }
    let settings =
        json!({ "url": "https://example.com/new", "secret_headers": { "x-key": "hush" } });
    let preview = preview_with("destinations/new", settings).await;
    let request = &preview["destination"]["requests"][0];
    assert_eq!(request["url"], "https://example.com/new");
    assert_contains(&request.to_string(), "x-key: ***");
    let stored = json!({ "url": "https://example.com/hush", "headers": { "x-team": "hush" }, "template": { "path": "/hush" } });
    client.create("acme/destinations/new", stored).await;
    let shown = json!({ "url": "https://example.com/***", "headers": { "x-team": "***" }, "template": { "path": "/***" } });
    let preview = preview_with("destinations/new", shown).await;
    assert_eq!(
        preview["destination"]["requests"][0]["url"],
        "https://example.com/***/***"
    );
    assert_eq!(application.mock.calls(), 4);
}
