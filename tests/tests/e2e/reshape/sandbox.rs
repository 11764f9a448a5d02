//! Tests the filters and templates of the API's tenants. There is one test, because compiling the engine is slow.

use hookgate_tests::provider::Connection;

use super::*;

const ADMIN_TOKEN: &str = "the-admin-token-of-these-tests-0123456789";
const API_CONFIG: &str = "api = { listen = '127.0.0.1:0', admin_token = 'file:admin.key', encryption_keys = ['file:encryption.key'] }";

/// Templates that exceed a limit. Without limits, `doubling` would build 256 MiB and succeed.
const HOSTILE_TEMPLATES: [(&str, &str); 4] = [
    (
        "endless",
        "{% for a in range(9999) %}{% for b in range(9999) %}{% for c in range(9999) %}\
                 {% endfor %}{% endfor %}{% endfor %}0",
    ),
    (
        "huge",
        "\"{% for a in range(9999) %}{{ body.note }}{% endfor %}\"",
    ),
    (
        "doubling",
        "{% set ns = namespace(s='x') %}{% for a in range(28) %}{% set ns.s = ns.s ~ ns.s %}{% endfor %}0",
    ),
    (
        "recursive",
        "{% macro again() %}{{ again() }}{% endmacro %}{{ again() }}",
    ),
];

/// Sends a request such as `GET tenants`, expects success, and returns the body.
async fn call(gateway: &Gateway, token: &str, line: &str, body: Value) -> Value {
    let request = Signed::api(token, line, body.to_string());
    let response = Connection::to(gateway.api.unwrap()).send(&request).await;
    assert!(response.is_success(), "{line}: {response:?}");
    serde_json::from_slice(&response.body).unwrap()
}

/// Creates a tenant with a destination for each template. It gets the orders whose customer is its name.
async fn onboard(site: &AppSite, gateway: &Gateway, tenant: &str, templates: &[(&str, &str)]) {
    let put = format!("PUT tenants/{tenant}");
    call(gateway, ADMIN_TOKEN, &put, json!({})).await;
    let token = json!({ "name": tenant, "role": "tenant", "tenant": tenant });
    let token = call(gateway, ADMIN_TOKEN, "POST tokens", token).await;
    let token = token["secret"].as_str().unwrap();
    for (name, template) in templates {
        // A tenant token cannot name a loopback address, so an admin replaces the placeholder before a route exists.
        let line = format!("{put}/destinations/{name}");
        let mut destination =
            json!({ "url": "https://app.invalid/", "template": { "body": template } });
        call(gateway, token, &line, destination.clone()).await;
        destination["url"] = json!(format!("{}{name}", site.url()));
        destination["allow_private"] = json!(true);
        call(gateway, ADMIN_TOKEN, &line, destination).await;
        let route = json!({ "to": [name], "when": format!("body.customer == '{name}'") });
        call(gateway, token, &format!("{put}/routes/{name}"), route).await;
    }
    let source = json!({
        "plugin": "hmac",
        "secrets": { "secret": [SECRET] },
        "options": { "header": "X-Orders-Signature", "id": "json:/id", "ordering_key": "json:/customer" },
    });
    call(gateway, token, &format!("{put}/sources/orders"), source).await;
}

#[tokio::test]
async fn a_tenants_hostile_templates_park_its_events_while_another_tenant_is_served() {
    let site = AppSite::new(&[API_CONFIG, HISTORY_CONFIG]).await;
    site.write("encryption.key", "the first encryption key of the tests");
    site.write("admin.key", ADMIN_TOKEN);
    let gateway = site.serve().await;
    let greeting =
        r#"{"text": "{{ event.tenant }} has {{ body.id }}", "note": {{ headers.x_note }}}"#;
    onboard(&site, &gateway, "calm", &[("app", greeting)]).await;
    onboard(&site, &gateway, "wild", &HOSTILE_TEMPLATES).await;
    let note = "x".repeat(1000);
    let order =
        |source: &str, id: &str, customer: &str| setup::order(source, SECRET, id, customer, &note);

    accept(&gateway, &order("calm/orders", "o1", "other")).await;
    let mut order_with_note = order("calm/orders", "o2", "app");
    order_with_note
        .headers
        .push(("x-note".into(), "urgent".into()));
    accept(&gateway, &order_with_note).await;
    assert_eq!(
        bodies(&until_received(&site, "app", 1).await),
        [json!({ "text": "calm has o2", "note": "urgent" })]
    );
    until_recorded(&site, "o1", "calm/app", "filtered").await;

    for (index, (name, _)) in HOSTILE_TEMPLATES.into_iter().enumerate() {
        accept(&gateway, &order("wild/orders", name, name)).await;
        accept(&gateway, &order("calm/orders", &format!("p{index}"), "app")).await;
        until_received(&site, "app", index + 2).await;
    }
    for (name, _) in HOSTILE_TEMPLATES {
        until_parked(&site, name, "the template failed:").await;
        until_parked(&site, name, "limit").await;
    }
    assert_eq!(
        ids(&site.application.requests()),
        ["o2", "p0", "p1", "p2", "p3"]
    );
}
