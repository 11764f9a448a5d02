//! Tests the built-in transforms, and the path from `plugin new --transform` to a live reload.

use hookgate_tests::cli;
use hookgate_tests::poll::until;

use super::*;

const GUIDE: &str = include_str!("../../../../docs/guides/filters.md");

#[tokio::test]
async fn redact_replaces_the_guides_fields_and_parks_a_body_that_it_cannot_read() {
    let config = replace_guide_url(
        code_blocks(GUIDE, "toml")[1],
        "https://analytics.example.com/events",
        "app",
    );
    let site = AppSite::new(&[HISTORY_CONFIG, &config]).await;
    let gateway = site.serve().await;
    let body = |text: &str| json!({ "user": { "Email": text }, "data": [{ "card": text }], "card": "kept" });
    send(&gateway, "a1", body("confidential")).await;
    assert_eq!(
        bodies(&until_received(&site, "app", 1).await),
        [body("[redacted]")]
    );
    site.until_prints("history show a1", "confidential").await;

    accept(
        &gateway,
        &with_header(
            event("a2", b"email: confidential"),
            "content-type",
            "text/plain",
        ),
    )
    .await;
    until_parked(&site, "a2", "the transform failed:").await;
    assert_eq!(requests(&site, "app").len(), 1);

    site.write("example.json", code_blocks(GUIDE, "json")[1]);
    site.run("plugin test redact --examples example.json").await;
}

#[tokio::test]
async fn redact_masks_the_removed_values_in_the_attributes_the_headers_and_the_url() {
    let redact = "transform = 'redact'\ntransform_options.fields = ['from', 'email']";
    let site = AppSite::new(&[&destination_with_route("app", redact, "")]).await;
    let gateway = site.serve().await;
    let body = json!({ "from": 15_551_234_567_u64, "email": { "work": "ann@example.com" }, "text": "kept" });
    let mut request = json_event("a-15551234567", &body);
    for (name, value) in [
        ("X-Key", "15551234567"),
        ("X-Sender", "Ann <Ann@example.com>"),
        ("X-Other", "kept"),
    ] {
        request = with_header(request, name, value);
    }
    request.target += "/15551234567/kept?to=ann%40example.com&email=bob%40example.com&other=kept";
    accept(&gateway, &request).await;

    let delivered = until_received(&site, "app", 1).await.remove(0);
    let whole_request = format!("{:?} {:?}", delivered.head, delivered.body).to_lowercase();
    for value in ["15551234567", "ann", "bob"] {
        let is_sent = whole_request
            .split(|c: char| !c.is_alphanumeric())
            .any(|word| word == value);
        assert!(!is_sent, "{value}: {whole_request}");
    }
    assert_eq!(delivered.header("ce-subject"), "[redacted]");
    assert_eq!(delivered.header("x-other"), "kept");
    assert!(delivered.header("ce-hookgatepath").ends_with("/kept"));
    assert!(
        delivered
            .header("ce-hookgatequery")
            .ends_with("&other=kept")
    );
}

#[tokio::test]
async fn split_resumes_at_the_failed_item_after_a_retry_a_kill_and_parking() {
    let stage = Arc::new(AtomicU16::new(0));
    let shared_stage = Arc::clone(&stage);
    let server = MockServer::start(move |request| {
        let status = match (
            shared_stage.load(Ordering::SeqCst),
            request.header("ce-id").as_str(),
        ) {
            (0, "i1") => 503,
            (1, "i2") => 422,
            _ => 200,
        };
        Some((status, String::new()))
    });
    let server = server.await.unwrap();
    let config = replace_guide_url(
        code_blocks(GUIDE, "toml")[2],
        "https://app.example.com/events",
        "app",
    );
    let site = AppSite::new(&[
        QUICK_RETRIES,
        HISTORY_CONFIG,
        &point_at_server(&server, &config),
    ])
    .await;
    let gateway = site.serve().await;
    let items = ["i0", "i1", "i2", "i3"].map(|id| json!({ "id": id, "kind": "opened" }));
    send(&gateway, "a1", json!({ "events": items })).await;
    until_within(STEP_TIMEOUT, "the second item is retried", async || {
        server.requests().len() >= 3
    })
    .await;

    gateway.kill().await.unwrap();
    stage.store(1, Ordering::SeqCst);
    let gateway = site.serve().await;
    until_parked(&site, "a1", "422 Unprocessable").await;
    stage.store(2, Ordering::SeqCst);
    site.run("parked retry --all").await;
    send(&gateway, "a2", json!({ "events": [] })).await;
    until_recorded(&site, "a2", "app", "filtered").await;

    // Only consecutive attempts with one key are merged, so starting again or changing a key would add an entry.
    let mut attempts = server.requests();
    attempts.dedup_by_key(|request| request.header("idempotency-key"));
    assert_eq!(bodies(&attempts), items);
    let first_key = attempts[0].header("idempotency-key");
    let key = first_key.strip_suffix("_0").unwrap();
    for (index, request) in attempts.iter().enumerate() {
        assert_eq!(request.header("idempotency-key"), format!("{key}_{index}"));
        assert_eq!(request.header("ce-type"), "hmac.opened");
    }
}

#[tokio::test]
async fn a_crash_after_the_last_item_repeats_only_that_item() {
    let site = AppSite::new(&[
        QUICK_RETRIES,
        &destination_with_route("app", "transform = 'split'", ""),
    ])
    .await;
    let mut gateway = site.serve_with("after-drain=return").await;
    site.run("destinations pause app").await;
    send(&gateway, "a1", json!([0, 1, 2])).await;
    gateway
        .until_metric("hookgate_worker_backlog_events{destination=\"app\"}", 1)
        .await;
    // The gateway may be killed before it responds.
    site.try_run("destinations resume app").await;
    gateway.wait().await.unwrap();

    let gateway = site.serve().await;
    site.run("destinations resume app").await;
    send(&gateway, "a2", json!([3])).await;
    assert_eq!(
        bodies(&until_received(&site, "app", 5).await),
        [0, 1, 2, 2, 3]
    );
}

#[tokio::test]
async fn each_item_of_a_split_event_has_its_own_attempt_count() {
    let count = AtomicU16::new(0);
    let server = MockServer::start(move |_| {
        Some((
            [500, 200][usize::from(count.fetch_add(1, Ordering::SeqCst) % 2)],
            String::new(),
        ))
    });
    let server = server.await.unwrap();
    let app = point_at_server(
        &server,
        &destination_with_route("app", "transform = 'split'", ""),
    );
    let site = AppSite::new(&[
        "retry = { attempts = 2, first = '10ms' }",
        HISTORY_CONFIG,
        &app,
    ])
    .await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!([0, 1, 2])).await;
    until_recorded(&site, "a1", "app", "delivered").await;
    assert_eq!(bodies(&server.requests()), [0, 0, 1, 1, 2, 2]);
}

/// Runs a `hookgate` command of the guide. Builds share their dependencies with the other tests.
async fn run_line(site: &AppSite, line: &str) {
    let mut command = site.command(line.strip_prefix("hookgate ").unwrap());
    command.env("CARGO_TARGET_DIR", setup::PLUGIN_CRATES);
    cli::expect(&mut command, 0).await;
}

#[tokio::test]
async fn a_new_transform_is_built_tested_reloaded_and_limited() {
    // It splits an array, unless the event's id names a way to exceed a limit.
    const HOSTILE_TRANSFORM: &str = include_str!("hostile.rs.txt");
    let site = AppSite::new(&[&destination_with_route(
        "app",
        "transform = 'transforms/tidy.wasm'",
        "",
    )])
    .await;
    site.edit("plugins.watch = '0s'", "plugins.watch = '200ms'");
    let lines: Vec<_> = code_blocks(GUIDE, "sh")[0].lines().collect();
    for line in &lines {
        run_line(&site, line).await;
    }
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({ "n": 1 })).await;
    until_received(&site, "app", 1).await;

    site.write("tidy/src/lib.rs", HOSTILE_TRANSFORM);
    run_line(&site, lines[1]).await;
    until_within(STEP_TIMEOUT, "the new build is loaded", async || {
        gateway
            .metric("hookgate_reloads_total{result=\"taken\"}")
            .await
            .unwrap_or(0)
            > 0
    })
    .await;
    send(&gateway, "a2", json!([{ "n": 2 }, { "n": 3 }])).await;
    until_received(&site, "app", 3).await;
    for (id, error) in [
        ("endless", "units of fuel"),
        ("memory", "bytes of memory"),
        ("recursive", "limit of the stack"),
        ("huge", "output exceeds"),
        ("items", "10000 items"),
    ] {
        send(&gateway, id, json!([])).await;
        until_parked(&site, id, error).await;
    }

    site.write("transforms/tidy.wasm", "not a component");
    until("the broken file is rejected", async || {
        gateway
            .metric("hookgate_reloads_total{result=\"refused\"}")
            .await
            .unwrap_or(0)
            > 0
    })
    .await;
    send(&gateway, "a3", json!([{ "n": 4 }, { "n": 5 }])).await;
    let delivered_requests = until_received(&site, "app", 5).await;
    assert_eq!(
        bodies(&delivered_requests[1..]),
        [2, 3, 4, 5].map(|n| json!({ "n": n }))
    );

    // The stack of a new crate is enough for the deepest value that serde_json parses.
    let deeply_nested = (0..126).fold(json!(1), |inner, _| json!({ "a": inner }));
    send(&gateway, "a4", json!([deeply_nested])).await;
    assert_eq!(
        bodies(&until_received(&site, "app", 6).await)[5],
        deeply_nested
    );
}
