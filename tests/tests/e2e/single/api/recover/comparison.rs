//! Tests the comparison of a provider's webhook with the routes, and the places that show a recovery's problems.

use super::*;

const METRIC: &str = r#"hookgate_webhook_missing_types{tenant="acme",source="github"}"#;
const DRY_RUN: &str = "sources recover acme/github --since 1h --dry-run";

/// Returns the missing types that a dry run finds.
async fn missing_types(site: &SingleSite, source: &str) -> Value {
    let command = format!("sources recover {source} --since 1h --dry-run");
    Site::json(site, &command).await["comparison"]["missing_types"].take()
}

/// Returns a page of a tenant's portal.
async fn portal_page(client: Client, tenant: &str, path: &str) -> String {
    let line = format!("POST tenants/{tenant}/portal-links");
    let link = client.expect(&line, json!({ "user": "ann" }), 201).await;
    crate::readme::portal_page(client.0, tenant, &link.to_string(), path).await
}

#[tokio::test]
async fn a_missing_type_is_reported_until_the_webhook_has_it() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let routes = "[[tenants.acme.routes]]\ntype = ['github.issues.opened', 'github.push']\nto = ['archive']\n\
                  [[tenants.acme.routes]]\ntype = 'github.star.*'\nto = []\n";
    let site = site_for(
        &application,
        &(source("github", &provider, GITHUB_WEBHOOK_CONFIG) + routes),
    );
    provider.records().settings = Some(json!({ "active": true, "events": ["issues"] }));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    gateway.until_metric(METRIC, 1).await;
    let warning = "which routes name: github.push";
    site.until_logged(warning).await;
    site.expect(DRY_RUN, 0, warning).await;
    assert_contains(&client.get("recovery-problems").await.to_string(), warning);

    provider.records().settings = None;
    provider.add_attempt("a", 502, 600, false);
    let output = site.run(DRY_RUN, 0).await;
    for text in [
        "1 would be recovered",
        "cannot be compared with the routes",
        warning,
    ] {
        assert_contains(&output, text);
    }

    provider.records().settings = Some(json!({ "active": true, "events": ["issues", "push"] }));
    gateway.until_metric(METRIC, 0).await;
    assert!(!site.run(DRY_RUN, 0).await.contains("warning"));
    assert_eq!(client.get("recovery-problems").await["items"], json!([]));
}

#[tokio::test]
async fn a_disabled_github_webhook_fails_the_run_and_is_listed_until_recovery_is_removed() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("github", &provider, GITHUB_WEBHOOK_CONFIG),
    );
    provider.records().settings = Some(json!({ "active": false, "events": ["*"] }));
    let gateway = site.serve().await;
    let failing = METRIC.replace("webhook_missing_types", "recovery_failing");
    gateway.until_metric(&failing, 1).await;
    site.expect(DRY_RUN, 1, "the webhook is disabled").await;
    let list =
        async || Client::for_gateway(&gateway).get("recovery-problems").await["items"].take();
    assert_contains(&list().await.to_string(), "the webhook is disabled");
    let config = site.read("hookgate.toml");
    let (without_recovery, _) = config
        .split_once("[tenants.acme.sources.github.recover]")
        .unwrap();
    site.rewrite(without_recovery);
    gateway.signal(Signal::HUP).unwrap();
    until("the problem is gone", async || list().await == json!([])).await;
}

#[tokio::test]
async fn only_the_routes_that_no_other_webhook_can_feed_are_compared() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let source = source("github", &provider, "app_id = 'Iv1.app'");
    let sections = source.replace("plugin =", "account = 'auto'\nplugin =")
        + "[tenants.other.sources.github]\nplugin = 'github'\nsecrets.secret = ['env:SECRET']\n\
           [tenants.bound.accounts]\n'acme/github' = ['1']\n";
    let routes = [
        ("routes", "*", "fork"),
        ("routes", "github", "gollum"),
        ("routes", "acme/github", "push"),
        ("tenants.acme.routes", "*", "create"),
        ("tenants.bound.routes", "acme/github", "delete"),
        ("tenants.other.routes", "*", "public"),
    ]
    .map(|(table, source, event)| {
        format!("[[{table}]]\nsource = '{source}'\ntype = 'github.{event}'\nto = ['archive']\n")
    });
    let site = site_for(&application, &(sections + &routes.concat()));
    let key = data_encoding::BASE64_MIME.encode(APP_KEY);
    site.write(
        "provider.key",
        format!("-----BEGIN PRIVATE KEY-----\n{key}-----END PRIVATE KEY-----\n"),
    );
    provider.records().settings = Some(json!({ "events": [] }));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("customer", json!({})).await;
    let route = json!({ "source": "acme/github", "type": "github.status", "to": ["archive"] });
    client.create("customer/routes/status", route).await;
    assert_eq!(
        missing_types(&site, "acme/github").await,
        json!(["github.create", "github.delete", "github.push"])
    );
    client
        .create("customer/accounts/acme/github/2", json!({}))
        .await;
    assert_eq!(
        missing_types(&site, "acme/github").await[3],
        "github.status"
    );
}

#[tokio::test]
async fn a_tenant_of_the_api_sees_only_its_own_problems_in_the_console() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(&application, "");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for tenant in ["acme", "other"] {
        client.create(tenant, json!({})).await;
    }
    let recover = json!({ "credential": TOKEN, "webhook": "we_1", "api_url": provider.url, "allow_private": true, "every": "1s" });
    let settings =
        json!({ "plugin": "stripe", "secrets": { "secret": [SECRET] }, "recover": recover });
    client.create("acme/sources/stripe", settings).await;
    let route = json!({ "type": ["stripe.invoice.*", "stripe.charge.failed"], "to": ["archive"] });
    client.create("acme/routes/payments", route).await;
    assert_eq!(
        missing_types(&site, "acme/stripe").await,
        json!(["stripe.charge.failed"])
    );
    assert_contains(
        &portal_page(client, "acme", "/sources/stripe").await,
        "routes name: stripe.charge.failed",
    );

    provider.records().is_revoked = true;
    until_scheduled(&gateway, "stripe", |run| run["error"].is_string()).await;
    gateway
        .until_metric(
            r#"hookgate_recovery_failing{tenant="acme",source="stripe"}"#,
            1,
        )
        .await;
    let overview = portal_page(client, "acme", "").await;
    for text in ["Recovery reports", "401", "stripe.charge.failed"] {
        assert_contains(&overview, text);
    }
    assert!(
        !portal_page(client, "other", "")
            .await
            .contains("Recovery reports")
    );

    provider.records().is_revoked = false;
    client
        .expect("DELETE tenants/acme/routes/payments", json!({}), 204)
        .await;
    assert_eq!(missing_types(&site, "acme/stripe").await, json!([]));
}
