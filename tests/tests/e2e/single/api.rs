//! Tests tenants that the management API defines, in the real program. This file contains the shared setup.

mod accounts;
mod audit;
mod commands;
mod configuration;
mod console;
mod consumers;
mod develop;
mod fleet;
mod loops;
mod lost_control;
mod masking;
mod operations;
mod pending_replays;
mod permissions;
mod planned_commands;
mod plans;
mod plugins;
mod queues;
mod rates;
mod recover;
mod remote_commands;
mod retry_plans;
mod route_preview;
mod schema;
mod search;
mod selectors;
mod shared_store_faults;
mod silence;
mod states;
mod store_faults;
mod unmatched;

use std::net::SocketAddr;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::provider::Signed;
use serde_json::json;

use super::*;

const ADMIN_TOKEN: &str = "the-admin-token-of-the-tests";

/// The keys of `[api]`. More may be appended.
const API_CONFIG: &str = "[api]\nlisten = '127.0.0.1:0'\nadmin_token = 'file:admin.key'\nencryption_keys = ['file:encryption.key']\n";

/// Creates a site whose file starts with [`API_CONFIG`].
fn site_with(sections: &str) -> SingleSite {
    let site = SingleSite::new(&format!("{API_CONFIG}{sections}"));
    site.write("admin.key", ADMIN_TOKEN);
    site.write("encryption.key", "the first encryption key of the tests");
    site
}

/// Returns the keys that put the control store in PostgreSQL.
fn shared_store_config(url: &str) -> String {
    format!("database = 'main'\n[databases.main]\nurl = '{url}'\n")
}

/// Returns the keys that put all stores in PostgreSQL.
fn fleet_config(url: &str) -> String {
    let tables = ["store", "queue"]
        .map(|table| format!("[{table}]\nkind = 'postgres'\ndatabase = 'main'\n"));
    shared_store_config(url) + &tables.concat() + "[parking]\ndatabase = 'main'\n"
}

/// Returns the sections that send all events to the global destination `archive`.
fn global_destination_config(application: &Application) -> String {
    format!(
        "[destinations.archive]\nurl = '{}'\nallow_private = true\n[[routes]]\nto = ['archive']\n",
        application.url
    )
}

/// A client with the admin token.
#[derive(Clone, Copy)]
struct Client(SocketAddr);

impl Client {
    fn for_gateway(gateway: &Gateway) -> Self {
        Self(gateway.api.unwrap())
    }

    /// Sends a request such as `GET tenants`, expects a status, and returns the body.
    async fn expect(self, line: &str, body: Value, status: u16) -> Value {
        self.send(ADMIN_TOKEN, line, body.to_string().into(), status)
            .await
    }

    /// Like [`Self::expect`], with any token and any body.
    async fn send(self, token: &str, line: &str, body: Vec<u8>, status: u16) -> Value {
        let request = Signed::api(token, line, body);
        let response = Connection::to(self.0).send(&request).await;
        let body = serde_json::from_slice(&response.body).unwrap_or_default();
        assert_eq!(response.status, status, "{line}: {body}");
        body
    }

    async fn get(self, path: &str) -> Value {
        self.expect(&format!("GET {path}"), json!({}), 200).await
    }

    async fn create(self, path: &str, body: Value) -> Value {
        self.expect(&format!("PUT tenants/{path}"), body, 201).await
    }

    async fn set_state(self, tenant: &str, state: &str) {
        self.expect(
            &format!("PUT tenants/{tenant}"),
            json!({ "state": state }),
            200,
        )
        .await;
    }

    /// Waits until the first page of a tenant's parked keys has this many events, and no key is being retried.
    async fn until_parked(self, tenant: &str, events: u64) {
        until(&format!("{events} events are parked"), async || {
            let page = self.get(&format!("tenants/{tenant}/parked")).await;
            let keys = page["items"].as_array().unwrap();
            keys.iter().all(|key| key["retrying"] == false)
                && keys
                    .iter()
                    .filter_map(|key| key["count"].as_u64())
                    .sum::<u64>()
                    == events
        })
        .await;
    }

    /// Returns the options with which a command uses this API.
    fn as_options(self) -> String {
        format!("--api http://{} --token file:admin.key", self.0)
    }

    /// Creates a tenant whose source `orders` is routed to its destination `app`.
    async fn onboard(self, tenant: &str, application: &Application) {
        self.create(tenant, json!({})).await;
        self.create(
            &format!("{tenant}/destinations/app"),
            destination(application),
        )
        .await;
        self.create(&format!("{tenant}/routes/all"), json!({ "to": ["app"] }))
            .await;
        self.create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
    }
}

fn orders_source() -> Value {
    json!({
        "plugin": "hmac",
        "secrets": { "secret": [SECRET] },
        "options": { "header": "X-Orders-Signature", "id": "json:/id", "ordering_key": "json:/customer" },
    })
}

fn destination(application: &Application) -> Value {
    json!({ "url": application.url, "allow_private": true })
}

/// Sends an order, and returns the status.
async fn status(gateway: &Gateway, source: &str, secret: &str, id: &str) -> u16 {
    gateway
        .status_of(&setup::order(source, secret, id, &id[..1], ""))
        .await
}

#[tokio::test]
async fn a_tenant_is_onboarded_changed_and_kept_across_a_crash() {
    let first_application = Application::start().await;
    let second_application = Application::start().await;
    let site = site_with("[worker]\nvisibility = '3s'\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a0").await, 404);
    client.onboard("acme", &first_application).await;
    let source = client.get("tenants/acme/sources/orders").await;
    assert_eq!(
        source["url"],
        format!("http://{}/in/acme/orders", gateway.ingress)
    );
    send(&gateway, "acme", "a1").await;
    first_application.assert_receives(&["acme a1"]).await;

    let mut changed_settings = destination(&second_application);
    changed_settings["secret_headers"] = json!({ "x-key": "the key of the application" });
    client
        .expect("PUT tenants/acme/destinations/app", changed_settings, 200)
        .await;
    let rotation = json!({ "value": "the next secret of the provider", "overlap": "1h" });
    client
        .expect(
            "PUT tenants/acme/sources/orders/secrets/secret",
            rotation,
            200,
        )
        .await;
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    for (secret, id, expected) in [
        (SECRET, "a2", 202),
        ("the next secret of the provider", "a3", 202),
        ("another", "a4", 401),
    ] {
        assert_eq!(status(&gateway, "acme/orders", secret, id).await, expected);
    }
    second_application
        .assert_receives(&["acme a2", "acme a3"])
        .await;
    assert_eq!(
        second_application.mock.latest_request().unwrap().0["x-key"],
        "the key of the application"
    );
    site.expect("status", 0, "acme/orders").await;
    site.expect(
        "backup copy",
        0,
        "control: 1 tenant, without the encryption keys",
    )
    .await;

    Client::for_gateway(&gateway)
        .expect("DELETE tenants/acme/sources/orders", json!({}), 204)
        .await;
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a5").await, 404);
    assert!(
        !gateway
            .admin_page("/metrics")
            .await
            .contains("hookgate_deliveries_total{tenant=\"acme\"")
    );
    for secret in [SECRET, ADMIN_TOKEN, "the key of the application"] {
        assert!(!site.log().contains(secret));
    }
}

#[tokio::test]
async fn api_errors_have_the_same_text_as_check() {
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    for (path, body, section) in [
        (
            "sources/x",
            json!({ "plugin": "githb" }),
            "sources.x.plugin = 'githb'",
        ),
        (
            "sources/x",
            json!({ "plugin": "github" }),
            "sources.x.plugin = 'github'",
        ),
        (
            "sources/x",
            json!({ "plugin": "github", "max_age": "5" }),
            "sources.x = { plugin = 'github', max_age = '5' }",
        ),
        (
            "sources/x",
            json!({ "plugin": "github", "ordering": "keys" }),
            "sources.x = { plugin = 'github', ordering = 'keys' }",
        ),
        (
            "sources/X",
            json!({ "plugin": "github" }),
            "sources.X.plugin = 'github'",
        ),
        (
            "destinations/x",
            json!({ "url": "ftp://a" }),
            "destinations.x.url = 'ftp://a'",
        ),
        (
            "routes/x",
            json!({ "to": ["nowhere"] }),
            "routes = [{ to = ['nowhere'] }]",
        ),
        ("limits", json!({ "burst": 0 }), "limits.burst = 0"),
    ] {
        let error = client
            .expect(&format!("PUT tenants/acme/{path}"), body, 422)
            .await;
        site.configure(&format!("[tenants.acme]\n{section}\n"));
        let report: Value =
            serde_json::from_str(&site.run("check --offline --json", 78).await).unwrap();
        let is_same = |problem: &Value| {
            error["detail"]
                .as_str()
                .unwrap()
                .ends_with(problem["what"].as_str().unwrap())
                && error["hint"] == problem["hint"]
        };
        assert!(
            report["problems"].as_array().unwrap().iter().any(is_same),
            "{error}\n{report}"
        );
    }
    client.expect("PUT tenants/Acme", json!({}), 422).await;
    let weak_secret_error = client
        .expect(
            "PUT tenants/acme/sources/x",
            json!({ "plugin": "github", "secrets": { "secret": ["hush"] } }),
            422,
        )
        .await;
    assert!(
        weak_secret_error["detail"]
            .as_str()
            .unwrap()
            .starts_with("secrets.secret: the secret cannot be a key"),
        "{weak_secret_error}"
    );
    let unrouted_source = client.create("acme/sources/orders", orders_source()).await;
    assert_contains(
        &unrouted_source["warnings"].to_string(),
        "no route matches this source",
    );
}

#[tokio::test]
async fn the_catalogue_has_enough_to_create_a_source_and_limits_apply() {
    let site = site_with(
        "destinations = false\ningress_url = 'https://hooks.example.com/'\n[limits]\nmax_body = '1KiB'\n",
    );
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    assert!(
        client.get("providers").await["items"]
            .as_array()
            .unwrap()
            .len()
            > 200
    );
    let provider = client.get("providers/linear").await;
    let name = provider["secrets"][0]["name"].as_str().unwrap();
    client.create("acme", json!({})).await;
    let source = client
        .create(
            "acme/sources/linear",
            json!({ "plugin": "linear", "secrets": { name: [SECRET] } }),
        )
        .await;
    assert_eq!(source["url"], "https://hooks.example.com/in/acme/linear");
    assert_eq!(status(&gateway, "acme/linear", SECRET, "a").await, 401);
    client
        .expect("PUT tenants/acme/routes/all", json!({ "to": [] }), 409)
        .await;

    client.create("acme/sources/orders", orders_source()).await;
    client
        .expect("PUT tenants/acme/limits", json!({ "rate": "1/h" }), 200)
        .await;
    assert_eq!(
        status(&gateway, "acme/orders", SECRET, &"a".repeat(2000)).await,
        413
    );
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a1").await, 202);
    // Changes must not refill the quota, even if they leave no source.
    client
        .expect("DELETE tenants/acme/sources/orders", json!({}), 204)
        .await;
    client
        .expect("DELETE tenants/acme/sources/linear", json!({}), 204)
        .await;
    client.create("acme/sources/orders", orders_source()).await;
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a2").await, 429);
    assert_eq!(gateway.queued_events().await.len(), 1);
}
