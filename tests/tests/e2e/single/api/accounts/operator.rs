//! The operator's own application behind a shared source.

use super::*;

const SIGNATURE: &str = "x-hub-signature-256";

/// Returns the headers of an application's latest request that have GitHub's signature as their value.
fn signed_headers(application: &Application) -> Vec<String> {
    let (headers, _) = application.mock.latest_request().unwrap();
    let signed = headers
        .iter()
        .filter(|(_, value)| value.as_bytes().starts_with(b"sha256="));
    let mut names: Vec<_> = signed.map(|(name, _)| name.to_string()).collect();
    names.sort();
    names
}

#[tokio::test]
async fn a_bound_accounts_signature_reaches_the_operator_and_never_the_tenant() {
    const COPY: &str = "{{ headers.x_hub_signature_256 or 'none' }}";
    const IS_SIGNED: &str = "body.event and headers.x_hub_signature_256";
    let [global, own] = [Application::start().await, Application::start().await];
    let site = site_with(&format!(
        "{STORES_CONFIG}{OWNER_CONFIG}keep_signature = true\n\
         [destinations.handler]\nurl = '{}'\nallow_private = true\nrequest = 'original'\n\
         template.headers.x-copy = \"{COPY}\"\n\
         [[routes]]\nwhen = '{IS_SIGNED}'\nto = ['handler']\n",
        global.url
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create_with_account("acme", 1).await;
    let mut settings = destination(&own);
    settings["template"] = json!({ "headers": { "x-copy": COPY } });
    client.create("acme/destinations/app", settings).await;
    let route = json!({ "when": format!("not ({IS_SIGNED})"), "to": ["app"] });
    client.create("acme/routes/all", route).await;
    let assert_delivered = async |calls| {
        global.mock.until_calls(calls).await;
        own.mock.until_calls(calls).await;
        assert_eq!(signed_headers(&global), ["x-copy", SIGNATURE]);
        assert_eq!(signed_headers(&own), [""; 0]);
    };

    gateway.assert_status(&event(1, "a"), 202).await;
    assert_delivered(1).await;

    client.set_state("acme", "paused").await;
    gateway.assert_status(&event(1, "b"), 202).await;
    gateway.until_dequeued().await;
    client.set_state("acme", "active").await;
    assert_delivered(2).await;

    client.until_history("acme", &["b", "a"]).await;
    let job = json!({ "filter": { "id": "a" } });
    client.expect("POST tenants/acme/replays", job, 201).await;
    assert_delivered(3).await;

    let token = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let token = token["secret"].as_str().unwrap();
    for (path, hidden) in [
        ("events?requests=true", "sha256="),
        ("deliveries/a", "sha256="),
        ("deliveries/a/message", "sha256="),
        ("deliveries/a/preview", "x-hub-signature-256:"),
    ] {
        let line = format!("GET tenants/acme/{path}");
        let shown = client.send(token, &line, Vec::new(), 200).await.to_string();
        assert_contains(&shown, "x-github-event");
        assert!(!shown.contains(hidden), "{path}: {shown}");
    }
}

/// Returns the sections of a global destination with a route for one source.
fn handler_config(name: &str, application: &Application, source: &str) -> String {
    format!(
        "[destinations.{name}]\nurl = '{}'\nallow_private = true\n[[routes]]\nsource = '{source}'\nto = ['{name}']\n",
        application.url
    )
}

fn github_source() -> Value {
    json!({ "plugin": "github", "secrets": { "secret": [SECRET] } })
}

fn own_event(tenant: &str, id: &str) -> Signed {
    let body = json!({ "event": id }).to_string();
    github_request(&format!("{tenant}/github"), id, body)
}

#[tokio::test]
async fn a_route_for_owner_and_source_matches_exactly_the_events_of_that_url() {
    let [global, own] = [Application::start().await, Application::start().await];
    let site = site_with(&format!(
        "{STORES_CONFIG}{OWNER_CONFIG}{}{}[[routes]]\nsource = 'other/github'\nto = []\n",
        setup::github_source("other", "SECRET"),
        handler_config("handler", &global, "platform/github"),
    ));
    site.expect("check --offline", 0, "no problems").await;
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create_with_account("acme", 1).await;
    client
        .create("acme/destinations/app", destination(&own))
        .await;
    let route = json!({ "source": "platform/github", "to": ["app"] });
    let route = client.create("acme/routes/shared", route).await;
    assert_eq!(route["warnings"], json!([]));

    gateway.assert_status(&own_event("other", "a"), 202).await;
    for (event, expected) in [
        (event(1, "b"), "/acme/platform_github b"),
        (event(2, "c"), "/platform/github c"),
        (own_event("platform", "d"), "/platform/github d"),
    ] {
        assert_eq!(deliver(&gateway, &global, &event).await, expected);
        let (headers, _) = global.mock.latest_request().unwrap();
        assert_eq!(
            headers["ce-hookgatetenant"].to_str().ok(),
            expected.split('/').nth(1)
        );
    }
    own.mock.until_calls(1).await;
    until_drained(&gateway).await;
    assert_eq!(received(&own), ["/acme/platform_github b"]);
    assert_eq!(global.mock.calls(), 3);
}

#[tokio::test]
async fn a_source_that_a_tenant_token_could_change_does_not_feed_the_route_of_a_shared_source() {
    for is_owner_in_file in [true, false] {
        let handler = Application::start().await;
        let owner = if is_owner_in_file { OWNER_CONFIG } else { "" };
        let site = site_with(&format!(
            "{STORES_CONFIG}{owner}{}{}",
            setup::github_source("filed", "SECRET"),
            handler_config("handler", &handler, "github"),
        ));
        let gateway = site.serve().await;
        let client = Client::for_gateway(&gateway);
        if !is_owner_in_file {
            let mut shared = github_source();
            shared["account"] = "auto".into();
            client.create("platform", json!({})).await;
            client.create("platform/sources/github", shared).await;
        }
        client.create("managed", json!({})).await;
        let mut admin_only = github_source();
        admin_only["max_body"] = "64KiB".into();
        client.create("managed/sources/github", admin_only).await;
        // A change that does not build the source again must not affect it.
        client
            .create("managed/sources/orders", orders_source())
            .await;
        client.create_with_account("acme", 1).await;
        let created = client.create("acme/sources/github", github_source()).await;
        assert_contains(&created["warnings"].to_string(), "no route matches");

        // The second event is routed after its source has been deleted.
        let until_parked = async |count: u64| {
            until("the tenant's events are parked", async || {
                let parked = client.get("tenants/acme/parked").await;
                let keys = parked["items"].as_array().unwrap().iter();
                keys.filter_map(|key| key["count"].as_u64()).sum::<u64>() == count
            })
            .await;
        };
        gateway.assert_status(&own_event("acme", "a"), 202).await;
        until_parked(1).await;
        client.set_state("acme", "paused").await;
        gateway.assert_status(&own_event("acme", "b"), 202).await;
        client
            .expect("DELETE tenants/acme/sources/github", json!({}), 204)
            .await;
        client.set_state("acme", "active").await;
        until_parked(2).await;
        client.until_history("acme", &["b", "a"]).await;
        site.expect(
            "routes test a --tenant acme",
            1,
            "a tenant token could change `acme/github`",
        )
        .await;

        for (event, expected) in [
            (event(1, "c"), "/acme/platform_github c"),
            (event(2, "d"), "/platform/github d"),
            (own_event("filed", "e"), "/filed/github e"),
            (own_event("managed", "f"), "/managed/github f"),
        ] {
            assert_eq!(deliver(&gateway, &handler, &event).await, expected);
        }
        assert_eq!(handler.mock.calls(), 4);
    }
}

#[tokio::test]
async fn a_worker_that_cannot_read_the_owner_keeps_a_namesake_from_the_shared_sources_route() {
    let handler = Application::start().await;
    let config = format!(
        "{STORES_CONFIG}{}",
        handler_config("handler", &handler, "github")
    );
    let site = site_with(&config);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("platform", json!({})).await;
    let mut shared = github_source();
    shared["account"] = "auto".into();
    client.create("platform/sources/github", shared).await;
    gateway.stop().await;

    site.write("encryption.key", "another encryption key of the tests");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("later", json!({})).await;
    client.create("later/sources/github", github_source()).await;
    gateway.assert_status(&own_event("later", "a"), 202).await;
    until("the event is parked", async || {
        assert_eq!(handler.mock.calls(), 0);
        client.get("tenants/later/parked").await["items"] != json!([])
    })
    .await;
}

#[tokio::test]
async fn without_a_worker_in_the_file_a_namesake_cannot_be_created() {
    let site = site_with(&format!("destinations = false\n{OWNER_CONFIG}"));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    let rejection = client
        .expect("PUT tenants/acme/sources/github", github_source(), 422)
        .await;
    assert_contains(
        &rejection.to_string(),
        "a shared source is also named `github`",
    );
    client
        .create("acme/sources/repositories", github_source())
        .await;
}

#[tokio::test]
async fn without_a_worker_in_the_file_an_earlier_namesake_is_unavailable_until_it_is_the_only_one()
{
    let site = site_with(STORES_CONFIG);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    let mut shared = github_source();
    shared["account"] = "auto".into();
    client.create("acme", json!({})).await;
    client.create("acme/sources/github", github_source()).await;
    client.create("platform", json!({})).await;
    client
        .create("platform/sources/github", shared.clone())
        .await;
    gateway.stop().await;

    site.edit("[api]\n", "[api]\ndestinations = false\n");
    site.expect("check", 78, "`acme/github` responds with 503")
        .await;
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    gateway.assert_status(&own_event("acme", "a"), 503).await;
    gateway
        .assert_status(&own_event("platform", "b"), 202)
        .await;
    let put = "PUT tenants/platform/sources/github";
    client.expect(put, github_source(), 200).await;
    until("the source is available", async || {
        gateway.status_of(&own_event("acme", "a")).await == 202
    })
    .await;
    let rejection = client.expect(put, shared, 409).await;
    assert_contains(&rejection.to_string(), "could mistake `acme/github`");
}
