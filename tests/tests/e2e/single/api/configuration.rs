//! Tests `[api]` together with the rest of the file: reloads and `check`.

use super::*;

#[tokio::test]
async fn a_reload_keeps_the_tenants_of_the_api_and_cannot_take_their_names_or_keys() {
    let application = Application::start().await;
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    assert!(
        site.reload(
            &gateway,
            &format!("{API_CONFIG}{}", application.tenant("filed", ""))
        )
        .await
    );
    send(&gateway, "filed", "a1").await;
    until_drained(&gateway).await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["filed a1", "acme a1"]).await;
    client.expect("PUT tenants/filed", json!({}), 409).await;

    assert!(
        !site
            .reload(
                &gateway,
                &format!("{API_CONFIG}{}", application.tenant("acme", ""))
            )
            .await
    );
    site.expect(
        "check",
        78,
        "tenants.acme: the management API also defines this tenant",
    )
    .await;
    let other_database_config = format!(
        "{API_CONFIG}database = 'main'\n[databases.main]\nurl = 'postgres://nobody@127.0.0.1:{}/none'\n",
        setup::port()
    );
    assert!(!site.reload(&gateway, &other_database_config).await);
    site.until_logged("the control store cannot move").await;
    site.write("new.key", "the second encryption key of the tests");
    let with_keys = |keys| API_CONFIG.replace("'file:encryption.key'", keys);
    assert!(!site.reload(&gateway, &with_keys("'file:new.key'")).await);
    site.expect("check", 78, "is missing, but encrypts tenants: 1")
        .await;

    assert!(
        site.reload(
            &gateway,
            &with_keys("'file:new.key', 'file:encryption.key'")
        )
        .await
    );
    site.expect("check", 0, "still encrypts tenants: 1").await;
    client
        .expect("POST encryption-keys/reencrypt", json!({}), 200)
        .await;
    assert!(site.reload(&gateway, &with_keys("'file:new.key'")).await);
    send(&gateway, "acme", "a2").await;
    application
        .assert_receives(&["filed a1", "acme a1", "acme a2"])
        .await;
}

#[tokio::test]
async fn events_are_parked_if_the_file_loses_a_destination_that_a_route_of_the_api_names() {
    let archive = Application::start().await;
    let site = site_with(&format!(
        "[destinations.archive]\nurl = '{}'\nallow_private = true\n",
        archive.url
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    client
        .create("acme/routes/all", json!({ "to": ["archive"] }))
        .await;
    client.create("acme/sources/orders", orders_source()).await;
    send(&gateway, "acme", "a1").await;
    archive.assert_receives(&["acme a1"]).await;

    assert!(site.reload(&gateway, API_CONFIG).await);
    site.until_logged("there is no destination `archive`").await;
    send(&gateway, "acme", "b1").await;
    until("the event is parked", async || {
        site.run("parked list", 0).await.contains("acme.orders.b")
    })
    .await;
}

#[tokio::test]
async fn a_worker_that_a_reload_starts_knows_the_tenants_of_the_api() {
    let application = Application::start().await;
    let site = site_with("destinations = false\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (tenant, state) in [("held", "paused"), ("acme", "active")] {
        client.create(tenant, json!({ "state": state })).await;
        client
            .create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
        send(&gateway, tenant, "a1").await;
    }
    let catch_all_config = format!(
        "[destinations.all]\nurl = '{}'\nallow_private = true\n[[routes]]\nto = ['all']\n",
        application.url
    );
    assert!(
        site.reload(&gateway, &format!("{API_CONFIG}{catch_all_config}"))
            .await
    );
    gateway.until_dequeued().await;
    application.assert_receives(&["acme a1"]).await;
}

#[tokio::test]
async fn check_reports_each_mistake_in_the_api_section() {
    let site = site_with("");
    site.write("short.key", "short");
    site.expect("check", 0, "no problems").await;
    assert!(!site.path().join("control").exists());
    for (keys, code, expected) in [
        ("", 78, "api.encryption_keys: this key is required"),
        (
            "encryption_keys = ['file:short.key']",
            78,
            "the key has 5 characters, and needs at least 32",
        ),
        (
            "encryption_keys = ['file:encryption.key']\nadmin_token = 'file:short.key'",
            78,
            "api.admin_token",
        ),
        (
            "encryption_keys = ['file:encryption.key']\ndatabase = 'main'",
            78,
            "api.database: there is no such database",
        ),
        (
            "encryption_keys = ['file:encryption.key']\ntls_key = 'key.pem'",
            78,
            "`api.tls_certificate` must also be set",
        ),
        (
            "encryption_keys = ['file:encryption.key']\ningress_url = 'example.com'",
            78,
            "api.ingress_url",
        ),
        (
            "encryption_keys = ['file:encryption.key']\nlisten = '0.0.0.0:8082'",
            0,
            "without encryption",
        ),
    ] {
        site.configure(&format!("[api]\n{keys}\n"));
        site.expect("check --offline", code, expected).await;
    }
}

/// A key that the file gains must be added to the API, or to the keys that only the file has.
#[tokio::test]
async fn the_api_accepts_the_same_setting_keys_as_the_configuration_file() {
    const ONLY_IN_FILE: [&str; 7] = [
        "database",
        "function",
        "inbox",
        "first_sequence",
        "merge",
        "scope",
        "tenant",
    ];
    let schemas = &hookgate_api::openapi()["components"]["schemas"];
    let page = include_str!("../../../../../docs/reference/configuration.md");
    for (schema, heading) in [
        ("SourceSettings", "`[tenants.TENANT.sources.SOURCE]`"),
        ("Limits", "`[limits]`"),
        ("DestinationSettings", "`[destinations.NAME]`"),
        ("RouteSettings", "`[[routes]]`"),
    ] {
        let section = page.split_once(&format!("# {heading}\n")).unwrap().1;
        let rows = section.split("\n#").next().unwrap().lines();
        let keys = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
        let prefix = format!("## {}.", heading.trim_end_matches("]`"));
        let tables = section
            .lines()
            .filter_map(|line| line.strip_prefix(&prefix)?.strip_suffix("]`"));
        let keys = keys.chain(tables.filter(|_| schema == "SourceSettings"));
        let mut keys: Vec<_> = keys.filter(|key| !ONLY_IN_FILE.contains(key)).collect();
        let mut fields: Vec<_> = schemas[schema]["properties"]
            .as_object()
            .unwrap()
            .keys()
            .collect();
        keys.sort_unstable();
        fields.sort_unstable();
        assert_eq!(fields, keys, "{schema}");
    }
}

#[tokio::test]
async fn a_tenant_that_was_removed_from_the_file_is_purged_on_request() {
    let application = Application::start().await;
    let archive = Application::start().await;
    let global_config = format!("[history]\n{}", global_destination_config(&archive));
    let site = site_with(&(global_config.clone() + &application.tenant("filed", "")));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client
        .expect("POST destinations/archive/pause", json!({}), 200)
        .await;
    send(&gateway, "filed", "a1").await;
    assert_eq!(status(&gateway, "filed/orders", "wrong", "a2").await, 401);
    site.until_found("--state waiting", &["a1"]).await;
    assert!(
        site.reload(&gateway, &format!("{API_CONFIG}{global_config}"))
            .await
    );

    client.expect("PUT tenants/filed", json!({}), 409).await;
    client.expect("DELETE tenants/filed", json!({}), 202).await;
    client
        .expect("POST destinations/archive/resume", json!({}), 200)
        .await;
    until("the tenant is purged", async || {
        client.get("tenants/filed").await["state"] == "deleted"
    })
    .await;
    site.until_found("", &[]).await;
    assert_eq!(archive.mock.calls(), 0);
    for path in ["/metrics", "/rejects"] {
        let (status, text) = hookgate_tests::admin::get(gateway.admin, path).await;
        assert!(status == 200 && !text.contains("filed"), "{text}");
    }
}

#[tokio::test]
async fn a_search_says_that_the_tenants_own_retention_has_removed_events() {
    let application = Application::start().await;
    // A short retention of the whole history makes its maintenance frequent.
    let site = site_with(&format!(
        "[history]\nretention = '1m'\n{}\n[tenants.filed.limits]\nhistory_retention = '1s'\n",
        application.tenant("filed", "")
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    client
        .expect(
            "PUT tenants/acme/limits",
            json!({ "history_retention": "1s" }),
            200,
        )
        .await;
    for tenant in ["filed", "acme"] {
        send(&gateway, tenant, "a1").await;
    }
    for tenant in ["filed", "acme"] {
        until("the event has expired", async || {
            let page = client.get(&format!("tenants/{tenant}/events")).await;
            page["items"] == json!([]) && page["gaps"][0]["is_removed"] == true
        })
        .await;
    }
    let preview = client
        .expect(
            "POST tenants/acme/replays?dry_run=true",
            json!({ "filter": {} }),
            200,
        )
        .await;
    assert_contains(&preview["warnings"].to_string(), "have been removed");
    let not_found_error = client
        .expect("GET tenants/acme/deliveries/a1", json!({}), 404)
        .await;
    assert_contains(&not_found_error.to_string(), "have been removed");
    site.expect("history search --tenant filed", 0, "have been removed")
        .await;
}
