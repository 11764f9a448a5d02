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
