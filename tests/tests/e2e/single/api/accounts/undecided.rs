//! Tests a machine that cannot read a tenant, so that the tenant's events are undecided.

use super::*;

/// Binds the account 1 to `acme`, and then replaces the encryption key.
async fn site_with_unreadable_tenant(application: &Application, source_keys: &str) -> SingleSite {
    let route = global_destination_config(application);
    let filed = binding_config("filed", 2);
    let site = site_with(&format!(
        "{STORES_CONFIG}{route}{filed}{OWNER_CONFIG}{source_keys}"
    ));
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .create_with_account("acme", 1)
        .await;
    gateway.stop().await;
    site.write("first.key", site.read("encryption.key"));
    site.write("encryption.key", "another encryption key of the tests");
    site
}

#[tokio::test]
async fn the_events_of_a_tenant_whose_key_is_missing_wait_in_the_spill_across_a_crash() {
    let application = Application::start().await;
    let site = site_with_unreadable_tenant(&application, "").await;
    let gateway = site.serve().await;
    for id in ["a", "b"] {
        gateway.assert_status(&event(1, id), 202).await;
    }
    assert_eq!(
        deliver(&gateway, &application, &event(2, "c")).await,
        "/filed/platform_github c"
    );
    assert_eq!(
        deliver(&gateway, &application, &event(3, "d")).await,
        "/platform/github d"
    );
    let labels = r#"tenant="platform",source="github",account="undecided""#;
    gateway
        .assert_metric(&format!("hookgate_account_events_total{{{labels}}}"), 2)
        .await;
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();

    site.write("encryption.key", site.read("first.key"));
    let gateway = site.serve().await;
    gateway.assert_status(&event(1, "e"), 202).await;
    application.mock.until_calls(5).await;
    assert_eq!(
        received(&application)[2..],
        ["a", "b", "e"].map(|id| format!("/acme/platform_github {id}"))
    );
}

#[tokio::test]
async fn without_a_spill_an_undecided_event_is_rejected_for_now() {
    let application = Application::start().await;
    let site = site_with_unreadable_tenant(&application, "overload = 'reject'\n").await;
    let gateway = site.serve().await;
    gateway.assert_status(&event(1, "a"), 503).await;
    site.until_logged("the account's tenant is not known").await;
}

#[tokio::test]
async fn deleting_an_unreadable_tenant_erases_its_accounts_events() {
    let application = Application::start().await;
    let site = site_with_unreadable_tenant(&application, "").await;
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    gateway.assert_status(&event(1, "a"), 202).await;
    client.expect("DELETE tenants/acme", json!({}), 202).await;
    client.create_with_account("next", 1).await;
    assert_eq!(
        deliver(&gateway, &application, &event(1, "b")).await,
        "/next/platform_github b"
    );
    let replay = format!("POST {}/replay?dry_run=true", path("next", 1));
    assert_eq!(client.expect(&replay, json!({}), 200).await["events"], 0);
    until("the deletion ends", async || {
        client.get("tenants/acme").await["state"] == "deleted"
    })
    .await;
    for tenant in ["platform", "acme"] {
        client.until_history(tenant, &[]).await;
    }
    assert_eq!(application.mock.calls(), 1);
}
