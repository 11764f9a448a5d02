//! Tests `refetch` against a mock of the provider's API.

use std::collections::HashSet;
use std::sync::atomic::AtomicBool;

use super::*;

const GUIDE: &str = include_str!("../../../../docs/guides/filters.md");

/// Returns a site whose destination `app` fetches `/ID` from `api`.
async fn site_refetching_from(api: &MockServer, extra_config: &str) -> AppSite {
    let refetch = format!(
        "[destinations.app.refetch]\nurl = 'http://{}/{{{{ event.id }}}}'\nallow_private = true\n\
         breaker_rest = '200ms'\n{extra_config}",
        api.address
    );
    AppSite::new(&[QUICK_RETRIES, &destination_with_route("app", &refetch, "")]).await
}

#[tokio::test]
async fn the_guide_replaces_a_thin_event_of_stripe_with_the_full_event() {
    const FULL_EVENT: &str =
        r#"{"id":"evt_123","data":{"developer_message_summary":"1 invalid event"}}"#;
    let stripe = MockServer::start(|_| Some((200, FULL_EVENT.into())))
        .await
        .unwrap();
    let config = replace_guide_url(
        code_blocks(GUIDE, "toml")[3],
        "https://app.example.com/stripe",
        "app",
    );
    let local_url_config = format!("allow_private = true\nurl = \"http://{}", stripe.address);
    let site = AppSite::new(&[&replace_text(
        &config,
        "url = \"https://api.stripe.com",
        &local_url_config,
    )])
    .await;
    let mut command = site.command("serve");
    command
        .env("STRIPE_SECRET", SECRET)
        .env("STRIPE_AUTHORIZATION", "Bearer the-key-of-the-tests");
    let gateway = Gateway::launch(command, site.path()).await;
    let thin_event = code_blocks(GUIDE, "json")[2];
    accept(
        &gateway,
        &sign::stripe("acme/stripe", SECRET, sign::now(), thin_event),
    )
    .await;

    let delivered_request = until_received(&site, "app", 1).await.remove(0);
    assert_eq!(delivered_request.body, FULL_EVENT);
    assert_eq!(delivered_request.header("ce-id"), "evt_123");
    assert_eq!(
        delivered_request.header("ce-type"),
        "stripe.v1.billing.meter.error_report_triggered"
    );
    assert_eq!(delivered_request.header("authorization"), "");
    let fetches = stripe.requests();
    assert_eq!(fetches.len(), 1);
    assert_eq!(fetches[0].request_line(), "GET /v2/core/events/evt_123");
    assert_eq!(
        fetches[0].header("authorization"),
        "Bearer the-key-of-the-tests"
    );
    assert_ne!(fetches[0].header("stripe-version"), "");
}

#[tokio::test]
async fn an_item_keeps_its_idempotency_key_when_a_refetch_changes_the_list() {
    for options in ["{}", "{ id = '/id' }"] {
        let fetches = AtomicU16::new(0);
        let api = MockServer::start(move |_| {
            let ids = match fetches.fetch_add(1, Ordering::SeqCst) {
                0 => ["old", "stuck"].as_slice(),
                _ => &["new", "old", "old", "last"],
            };
            let items: Value = ids.iter().map(|id| json!({ "id": id })).collect();
            Some((200, items.to_string()))
        });
        let application = MockServer::start(|request| {
            let status = if request.body == r#"{"id":"stuck"}"# {
                503
            } else {
                200
            };
            Some((status, String::new()))
        });
        let (api, application) = (api.await.unwrap(), application.await.unwrap());
        let settings = format!(
            "transform = 'split'\ntransform_options = {options}\nrefetch = {{ url = 'http://{}/list', allow_private = true }}",
            api.address
        );
        let config = point_at_server(&application, &destination_with_route("app", &settings, ""));
        let site = AppSite::new(&[QUICK_RETRIES, &config]).await;
        let gateway = site.serve().await;
        send(&gateway, "a1", json!({})).await;
        send(&gateway, "a2", json!({})).await;
        until_within(STEP_TIMEOUT, "both events arrive", async || {
            application.requests().len() == 10
        })
        .await;

        // The requests are old and stuck, and then new, old, old and last for each event.
        let requests = application.requests();
        let mut keys: Vec<_> = requests
            .iter()
            .map(|request| request.header("idempotency-key"))
            .collect();
        assert_eq!(keys.remove(3), keys[0], "{options}");
        assert_eq!(
            keys.iter().collect::<HashSet<_>>().len(),
            9,
            "{options}: {keys:?}"
        );
    }
}

#[tokio::test]
async fn timeouts_open_the_breaker_of_the_refetch_and_events_wait() {
    const CIRCUIT_OPEN_METRIC: &str = "hookgate_worker_refetch_circuit_open{destination=\"app\"}";
    let should_respond = Arc::new(AtomicBool::new(false));
    let shared_flag = Arc::clone(&should_respond);
    let api = MockServer::start(move |_| {
        shared_flag
            .load(Ordering::SeqCst)
            .then(|| (200, "[]".into()))
    });
    let site = site_refetching_from(
        &api.await.unwrap(),
        "timeout = '500ms'\nbreaker_failures = 2",
    )
    .await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({ "n": 1 })).await;
    send(&gateway, "a2", json!({ "n": 2 })).await;
    gateway.until_metric(CIRCUIT_OPEN_METRIC, 1).await;
    assert!(requests(&site, "app").is_empty());

    should_respond.store(true, Ordering::SeqCst);
    assert_eq!(ids(&until_received(&site, "app", 2).await), ["a1", "a2"]);
    gateway.until_metric(CIRCUIT_OPEN_METRIC, 0).await;
}

#[tokio::test]
async fn a_missing_resource_is_retried_and_a_gone_or_large_one_parks_at_once() {
    let api = MockServer::start(|request| {
        Some(match request.head.uri.path() {
            "/missing" => (404, String::new()),
            "/gone" => (410, String::new()),
            "/large" => (200, "x".repeat(5000)),
            _ => (200, "[]".into()),
        })
    });
    let api = api.await.unwrap();
    let site = site_refetching_from(&api, "max_body = '4KiB'").await;
    site.edit("retry = {", "retry = { attempts = 3,");
    let gateway = site.serve().await;
    for (id, attempts) in [("missing", 3), ("gone", 1), ("large", 1)] {
        let requests_before = api.requests().len();
        send(&gateway, id, json!({ "id": id })).await;
        until_parked(&site, id, "the refetch failed:").await;
        assert_eq!(api.requests().len() - requests_before, attempts, "{id}");
    }
    // The API's 410 has not paused the destination.
    send(&gateway, "present", json!({})).await;
    assert_eq!(ids(&until_received(&site, "app", 1).await), ["present"]);
}

#[tokio::test]
async fn an_error_that_quotes_the_request_is_stored_without_its_credentials() {
    let api = MockServer::start(|request| {
        Some((
            400,
            format!("{} with {}", request.head.uri, request.header("x-key")),
        ))
    });
    let api = api.await.unwrap();
    let site = site_refetching_from(&api, "secret_headers.x-key = 'env:SECRET'").await;
    site.edit("event.id }}", "event.id }}?key=0123456789abcdef");
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({})).await;
    until_parked(&site, "a1", "/a1?key=*** with ***").await;
}
