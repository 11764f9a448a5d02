//! Tests shared sources, whose events belong to the tenants of their accounts. This file has the setup and the bindings.

mod before_binding;
mod check;
mod fleet;
mod limits;
mod model;
mod operator;
mod selection;
mod undecided;

use hookgate_tests::sign;

use super::*;
use crate::develop::Running;

/// The owner `platform` with the shared source `github`. More keys of the source may be appended.
const OWNER_CONFIG: &str = "[tenants.platform.sources.github]\nplugin = 'github'\nsecrets.secret = ['env:SECRET']\naccount = 'auto'\n";

const STORES_CONFIG: &str = "[history]\n[payloads]\ndirectory = 'payloads'\n";

/// Returns the section that binds an account in the file.
fn binding_config(tenant: &str, account: u32) -> String {
    format!("[tenants.{tenant}.accounts]\n'platform/github' = [{account}]\n")
}

fn path(tenant: &str, account: u32) -> String {
    format!("tenants/{tenant}/accounts/platform/github/{account}")
}

fn github_request(source: &str, id: &str, body: String) -> Signed {
    let signature = format!(
        "sha256={}",
        sign::hmac_sha256_hex(SECRET, &[body.as_bytes()])
    );
    let headers = [
        ("x-github-event", "push"),
        ("x-github-delivery", id),
        ("x-hub-signature-256", &signature),
        ("ce-hookgateaccount", "forged"),
    ];
    Signed::post(source, &headers, body)
}

/// Returns an event of an installation, which is also its ordering key.
fn event(account: u32, id: &str) -> Signed {
    let body = json!({ "installation": { "id": account }, "event": id });
    github_request("platform/github", id, body.to_string())
}

/// Returns the events that an application has received, as `/TENANT/SOURCE ID`.
fn received(application: &Application) -> Vec<String> {
    let received_events = application.mock.accepted_events().into_iter();
    received_events
        .map(|event| event.split('~').next().unwrap().to_owned())
        .collect()
}

/// Sends an event, and returns how the application has received it.
async fn deliver(gateway: &Gateway, application: &Application, event: &Signed) -> String {
    let calls_before = application.mock.calls();
    gateway.assert_status(event, 202).await;
    application.mock.until_calls(calls_before + 1).await;
    received(application).pop().unwrap()
}

impl Client {
    async fn bind(self, tenant: &str, account: u32) -> Value {
        self.expect(&format!("PUT {}", path(tenant, account)), json!({}), 201)
            .await
    }

    /// Creates a tenant that has only an account.
    async fn create_with_account(self, tenant: &str, account: u32) {
        self.create(tenant, json!({})).await;
        self.bind(tenant, account).await;
    }

    /// Waits until a tenant's history has exactly these events, newest first.
    async fn until_history(self, tenant: &str, expected: &[&str]) {
        until(&format!("{tenant} has {expected:?}"), async || {
            let page = self.get(&format!("events?tenant={tenant}")).await;
            let events = page["items"].as_array().unwrap().iter();
            events.map(|event| &event["provider_id"]).eq(expected)
        })
        .await;
    }
}

#[tokio::test]
async fn an_event_belongs_to_the_tenant_of_its_account_and_otherwise_to_the_owner() {
    let application = Application::start().await;
    let route = global_destination_config(&application) + "source = 'github'\n[history]\n";
    let site = site_with(&format!(
        "{route}{OWNER_CONFIG}keep_signature = true\n{}",
        binding_config("filed", 1)
    ));
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .create_with_account("acme", 2)
        .await;
    let no_account = github_request("platform/github", "d", "{}".into());
    for (event, expected, headers) in [
        (
            event(1, "a"),
            "/filed/platform_github a",
            Some(("filed", "1")),
        ),
        (
            event(2, "b"),
            "/acme/platform_github b",
            Some(("acme", "2")),
        ),
        (event(3, "c"), "/platform/github c", Some(("platform", "3"))),
        (no_account, "/platform/github d", None),
    ] {
        assert_eq!(deliver(&gateway, &application, &event).await, expected);
        let (got, _) = application.mock.latest_request().unwrap();
        let text = |name| Some(got.get(name)?.to_str().unwrap());
        assert_eq!(
            text("ce-hookgatetenant").zip(text("ce-hookgateaccount")),
            headers
        );
        assert_eq!(
            got.get_all("ce-hookgateaccount").iter().count(),
            headers.iter().count()
        );
        assert!(got.contains_key("x-hub-signature-256"));
        assert_eq!(text("ce-hookgatetenant"), expected.split('/').nth(1));
    }
    for (account, count) in [("bound", 2), ("unbound", 1), ("none", 1)] {
        let labels = format!(r#"tenant="platform",source="github",account="{account}""#);
        gateway
            .assert_metric(&format!("hookgate_account_events_total{{{labels}}}"), count)
            .await;
    }
    Client::for_gateway(&gateway)
        .until_history("acme", &["b"])
        .await;
    let preview = site.run("routes test b --tenant acme", 0).await;
    assert_contains(&preview, "ce-hookgateaccount: 2");
}

#[tokio::test]
async fn a_retry_after_a_change_of_binding_is_a_duplicate_and_a_redelivery_has_the_new_tenants_group()
 {
    let site = site_with(&format!("destinations = false\n{OWNER_CONFIG}"));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    gateway.assert_status(&event(1, "a"), 202).await;
    client.create_with_account("acme", 1).await;
    gateway.assert_status(&event(1, "a"), 200).await;
    gateway.assert_status(&event(1, "b"), 202).await;
    let id = gateway.queued_events().await[0]["attributes"]["ce-id"].clone();
    site.run(
        &format!(
            "claims forget acme/platform_github/{}",
            id.as_str().unwrap()
        ),
        0,
    )
    .await;
    gateway.assert_status(&event(1, "a"), 202).await;
    client
        .expect(&format!("DELETE {}", path("acme", 1)), json!({}), 204)
        .await;
    gateway.assert_status(&event(1, "b"), 200).await;
    gateway.assert_status(&event(1, "c"), 202).await;
    let queued = gateway.queued_events().await;
    let groups: Vec<_> = queued.iter().map(|event| &event["group_id"]).collect();
    let [owners, tenants] = ["platform.github.1", "acme.platform_github.1"];
    assert_eq!(groups, [owners, tenants, tenants, owners]);
}

#[tokio::test]
async fn a_tenants_source_named_like_a_shared_source_has_separate_routes_and_events() {
    let [own, shared] = [Application::start().await, Application::start().await];
    let site = site_with(OWNER_CONFIG);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    assert_contains(
        &client.bind("acme", 1).await["warnings"].to_string(),
        "no route matches",
    );
    let source = json!({ "plugin": "github", "secrets": { "secret": [SECRET] } });
    client.create("acme/sources/github", source).await;
    for (name, source, application) in [
        ("own", "github", &own),
        ("shared", "platform_github", &shared),
    ] {
        client
            .create(
                &format!("acme/destinations/{name}"),
                destination(application),
            )
            .await;
        let route = json!({ "source": source, "to": [name] });
        let route = client.create(&format!("acme/routes/{name}"), route).await;
        assert_eq!(route["warnings"], json!([]));
    }
    let direct_request = github_request(
        "acme/github",
        "a",
        String::from_utf8_lossy(&event(1, "a").body).into(),
    );
    assert_eq!(
        deliver(&gateway, &shared, &event(1, "a")).await,
        "/acme/platform_github a"
    );
    assert_eq!(
        deliver(&gateway, &own, &direct_request).await,
        "/acme/github a"
    );
    until_drained(&gateway).await;
    assert_eq!([own.mock.calls(), shared.mock.calls()], [1, 1]);
    gateway
        .assert_status(
            &github_request("acme/platform_github", "b", "{}".into()),
            404,
        )
        .await;
}

#[tokio::test]
async fn an_account_has_one_tenant_and_only_an_admin_binds_it() {
    let file = format!(
        "{OWNER_CONFIG}{}{}",
        setup::github_source("plain", "SECRET"),
        binding_config("filed", 1)
    );
    let site = site_with(&file);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create_with_account("acme", 2).await;
    client.create("beta", json!({})).await;
    for (path, status, detail) in [
        (path("acme", 2), 200, ""),
        (path("beta", 1), 409, "bound to the tenant `filed`"),
        (path("beta", 2), 409, "bound to the tenant `acme`"),
        (path("filed", 3), 409, "read-only"),
        (path("nobody", 3), 404, "tenant"),
        (
            "tenants/beta/accounts/plain/github/3".into(),
            409,
            "not shared",
        ),
        (
            "tenants/beta/accounts/platform/gitlab/3".into(),
            404,
            "source",
        ),
        (
            "tenants/beta/accounts/platform/github/a%0Ab".into(),
            422,
            "one line",
        ),
    ] {
        let response = client
            .expect(&format!("PUT {path}"), json!({}), status)
            .await;
        assert_contains(response["detail"].as_str().unwrap_or_default(), detail);
    }
    let token = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let shared_source =
        json!({ "plugin": "github", "secrets": { "secret": [SECRET] }, "account": "auto" });
    for (line, body, status) in [
        ("GET tenants/acme/accounts".into(), json!({}), 200),
        (format!("PUT {}", path("acme", 3)), json!({}), 403),
        (format!("DELETE {}", path("acme", 2)), json!({}), 403),
        (format!("POST {}/replay", path("acme", 2)), json!({}), 403),
        ("GET unbound-accounts".into(), json!({}), 403),
        ("GET tenants/filed/accounts".into(), json!({}), 404),
        ("GET tenants/platform/rejections".into(), json!({}), 404),
        (
            "GET tenants/acme/sources/platform_github".into(),
            json!({}),
            404,
        ),
        ("PUT tenants/acme/sources/own".into(), shared_source, 403),
    ] {
        let token = token["secret"].as_str().unwrap();
        client
            .send(token, &line, body.to_string().into(), status)
            .await;
    }
    let conflicting_config = format!("{API_CONFIG}{file}{}", binding_config("late", 2));
    assert!(!site.reload(&gateway, &conflicting_config).await);
    site.expect(
        "check",
        78,
        "has bound the account \"2\" to the tenant `acme`",
    )
    .await;
}

#[tokio::test]
async fn bindings_outlast_a_reload_and_a_crash() {
    let application = Application::start().await;
    let file = format!("{}{OWNER_CONFIG}", global_destination_config(&application));
    let site = site_with(&(file.clone() + &binding_config("filed", 1)));
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .create_with_account("acme", 2)
        .await;
    assert!(
        site.reload(
            &gateway,
            &format!("{API_CONFIG}{file}{}", binding_config("other", 1))
        )
        .await
    );
    assert_eq!(
        deliver(&gateway, &application, &event(1, "a")).await,
        "/other/platform_github a"
    );
    assert_eq!(
        deliver(&gateway, &application, &event(2, "b")).await,
        "/acme/platform_github b"
    );
    until_drained(&gateway).await;
    gateway.kill().await.unwrap();
    let gateway = site.serve().await;
    assert_eq!(
        deliver(&gateway, &application, &event(2, "c")).await,
        "/acme/platform_github c"
    );
}

#[tokio::test]
async fn accounts_are_exported_and_moved_by_applying_a_file() {
    let site = site_with(OWNER_CONFIG);
    site.edit(
        "listen = '127.0.0.1:0'",
        &format!("listen = '127.0.0.1:{}'", setup::port()),
    );
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create_with_account("zeta", 1).await;
    client
        .create("zeta/accounts/platform/github/a%2Fb%26c", json!({}))
        .await;
    let first_page = client.get("tenants/zeta/accounts?limit=1").await;
    assert_eq!(first_page["next"], "platform/github/1");
    let next_page = client
        .get("tenants/zeta/accounts?after=platform/github/1")
        .await;
    assert_eq!(next_page["items"][0]["account"], "a/b&c");
    let exported = site.run("tenants export", 0).await;
    assert_contains(&exported, r#""platform/github" = ["1", "a/b&c"]"#);
    site.write("tenants.toml", &exported);
    site.expect("tenants apply tenants.toml", 0, "no changes")
        .await;
    site.write(
        "tenants.toml",
        exported.replace(r#""1", "#, "") + &binding_config("acme", 1),
    );
    site.expect("tenants apply tenants.toml --prune", 0, "applied 3 changes")
        .await;
    site.expect("accounts list acme", 0, "platform/github  1 ")
        .await;
    site.expect(
        "accounts unbind zeta platform/github a/b&c",
        0,
        "is unbound",
    )
    .await;
    site.expect("accounts list zeta", 0, "0 accounts").await;
}

#[tokio::test]
async fn a_tenants_event_clears_the_shared_sources_failing_state_and_is_shown_by_listen() {
    let application = Application::start().await;
    let file = format!(
        "{STORES_CONFIG}{}{OWNER_CONFIG}{}",
        global_destination_config(&application),
        binding_config("acme", 1)
    );
    let site = develop::site_with_fixed_ports(&file);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    let (mut listen, _) = Running::start(site.path(), "listen acme/platform_github").await;
    let until_failing = async |is_failing: bool| {
        until("the source's health changes", async || {
            client.get("tenants/platform/health").await["sources"][0]["failing"] == is_failing
        })
        .await;
    };
    let mut forged_event = event(1, "a");
    forged_event.body = "{}".into();
    gateway.assert_status(&forged_event, 401).await;
    until_failing(true).await;
    gateway.assert_status(&event(1, "a"), 202).await;
    assert_contains(&listen.next_line().await, "  acme/platform_github  ");
    until_failing(false).await;
}
