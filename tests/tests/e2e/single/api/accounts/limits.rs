//! Tests that the limits and the state of one tenant cause no error at the shared URL.

use super::*;

#[tokio::test]
async fn a_tenant_over_its_rate_has_a_spill_of_its_own_that_outlasts_a_crash() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "{STORES_CONFIG}{}{OWNER_CONFIG}",
        global_destination_config(&application)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create_with_account("acme", 1).await;
    client.create_with_account("beta", 2).await;
    let limits = json!({ "rate": "1/h", "max_spill": "8KiB", "max_body": "1B" });
    client.expect("PUT tenants/acme/limits", limits, 200).await;
    deliver(&gateway, &application, &event(1, "a")).await;
    for (id, status) in [("b", 202), ("c", 202), ("d", 429)] {
        gateway.assert_status(&event(1, id), status).await;
    }
    assert_eq!(
        deliver(&gateway, &application, &event(2, "e")).await,
        "/beta/platform_github e"
    );
    assert_eq!(
        deliver(&gateway, &application, &event(3, "f")).await,
        "/platform/github f"
    );
    until("the owner has the rejection", async || {
        let rejections = client.get("tenants/platform/rejections").await;
        rejections
            .to_string()
            .contains("belongs to the tenant `acme`")
    })
    .await;
    assert_eq!(
        client.get("tenants/acme/rejections").await["items"],
        json!([])
    );
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client
        .expect("PUT tenants/acme/limits", json!({}), 200)
        .await;
    application.mock.until_calls(5).await;
    assert_eq!(
        received(&application)[3..],
        ["/acme/platform_github b", "/acme/platform_github c"]
    );
    assert_eq!(
        application.mock.latest_request().unwrap().0["ce-hookgateaccount"],
        "1"
    );
    gateway.until_metric("hookgate_spill_events", 0).await;
    client
        .expect(&format!("DELETE {}", path("acme", 1)), json!({}), 204)
        .await;
    gateway.assert_status(&event(1, "b"), 200).await;
}

#[tokio::test]
async fn without_a_spill_only_the_tenant_over_its_rate_gets_429_and_a_reload_refills_nothing() {
    let file = format!(
        "[limits]\nrate = '1/h'\n{OWNER_CONFIG}overload = 'reject'\n{}{}{}overload = 'reject'\n",
        binding_config("acme", 1),
        binding_config("beta", 2),
        setup::github_source("beta", "SECRET"),
    );
    let site = SingleSite::new(&file);
    let gateway = site.serve().await;
    for (account, id, status) in [
        (3, "a", 202),
        (3, "b", 429),
        (1, "c", 202),
        (1, "d", 429),
        (2, "e", 202),
    ] {
        gateway.assert_status(&event(account, id), status).await;
    }
    gateway
        .assert_status(&github_request("beta/github", "f", "{}".into()), 429)
        .await;
    assert!(site.reload(&gateway, &file).await);
    gateway.assert_status(&event(1, "d"), 429).await;
    gateway.assert_status(&event(1, "c"), 200).await;
}

#[tokio::test]
async fn the_events_of_a_paused_or_disabled_tenant_wait_for_it() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "{}{OWNER_CONFIG}",
        global_destination_config(&application)
    ));
    events_wait_while_stopped(&site.serve().await, &application).await;
}

pub(super) async fn events_wait_while_stopped(gateway: &Gateway, application: &Application) {
    let client = Client::for_gateway(gateway);
    client.create_with_account("stopped", 7).await;
    let calls_before = application.mock.calls();
    for state in ["paused", "disabled"] {
        client.set_state("stopped", state).await;
        gateway.assert_status(&event(7, state), 202).await;
        let other_event = event(8, &format!("while-{state}"));
        assert_contains(
            &deliver(gateway, application, &other_event).await,
            "/platform/github",
        );
    }
    assert_eq!(application.mock.calls(), calls_before + 2);
    client.set_state("stopped", "active").await;
    application.mock.until_calls(calls_before + 4).await;
    let expected = [
        "/stopped/platform_github paused",
        "/stopped/platform_github disabled",
    ];
    assert_eq!(received(application)[calls_before + 2..], expected);
}

#[tokio::test]
async fn a_tenant_over_max_stored_spills() {
    let limits = "[tenants.acme.limits]\nmax_stored = '1KiB'\nrate = '1/h'\n";
    let site = site_with(&format!(
        "{STORES_CONFIG}{OWNER_CONFIG}{}{limits}",
        binding_config("acme", 1)
    ));
    let gateway = site.serve().await;
    for id in ["a", "b", "c"] {
        gateway.assert_status(&event(1, id), 202).await;
    }
    gateway.until_metric("hookgate_spill_events", 2).await;
}
