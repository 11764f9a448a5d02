//! Tests `when` on routes.

use super::*;
use crate::payloads::site::ENVIRONMENT;

const GUIDE: &str = include_str!("../../../../docs/guides/filters.md");

#[tokio::test]
async fn the_guide_turns_a_push_to_main_into_a_slack_message() {
    let config = code_blocks(GUIDE, "toml")[0];
    assert!(config.lines().count() <= 15, "{config}");
    let url = "url = \"env:SLACK_URL\"";
    let config = replace_text(config, url, &format!("{url}\nallow_private = true"));
    let site = AppSite::new(&[]).await;
    let config = format!("{}{config}[history]\n", setup::base_config());
    site.write("hookgate.toml", config);
    let mut command = site.command("serve");
    command
        .env("GITHUB_SECRET", SECRET)
        .env("SLACK_URL", format!("{}slack/T0/B0", site.url()));
    let gateway = Gateway::launch(command, site.path()).await;

    for (id, kind, branch) in [
        ("e1", "ping", "main"),
        ("e2", "push", "topic"),
        ("e3", "push", "main"),
    ] {
        let body = json!({
            "ref": format!("refs/heads/{branch}"),
            "repository": { "id": 7, "full_name": "acme/shop" },
            "after": id,
            "pusher": { "name": "ann" },
            "head_commit": { "message": "Fix \"total\" <!channel>" },
        });
        let request = sign::github("acme/github", SECRET, id, &body.to_string());
        accept(&gateway, &with_header(request, "x-github-event", kind)).await;
    }
    let messages = until_received(&site, "slack", 1).await;
    let expected: Value = serde_json::from_str(code_blocks(GUIDE, "json")[0]).unwrap();
    assert_contains(&messages[0].header("ce-id"), "e3~");
    assert_eq!(bodies(&messages), [expected]);
    assert_eq!(messages[0].request_line(), "POST /slack/T0/B0");
    assert_contains(&messages[0].header("content-type"), "application/json");
    assert_eq!(messages[0].header("x-github-event"), "");

    site.until_prints("routes test e2", "filtered").await;
    site.until_prints("routes test e3", "ann pushed to acme/shop")
        .await;
    assert_eq!(requests(&site, "slack").len(), 1);
}

#[tokio::test]
async fn an_excluded_event_is_recorded_and_one_without_a_route_is_parked() {
    let loose_route = destination_with_route("some", "", "source = 'events'\nwhen = 'body.n > 0'");
    let strict_route = destination_with_route("few", "", "source = 'events'\nwhen = 'body.n > 1'");
    let site = AppSite::new(&[HISTORY_CONFIG, &loose_route, &strict_route]).await;
    // On a busy machine, the second filter could otherwise be postponed, and the event would count as backlogged.
    let timers = [("FAILPOINT_TIMERS", "filter-time-limit=60000")];
    let gateway = Gateway::serve(site.path(), &[&ENVIRONMENT[..], &timers].concat()).await;
    for n in 0..3 {
        send(&gateway, &format!("a{n}"), json!({ "n": n })).await;
    }
    assert_eq!(ids(&until_received(&site, "some", 2).await), ["a1", "a2"]);
    assert_eq!(ids(&until_received(&site, "few", 1).await), ["a2"]);
    for (metric, count) in [
        ("events_total{outcome=\"filtered\"}", 1),
        ("events_filtered_total{destination=\"some\"}", 1),
        ("events_filtered_total{destination=\"few\"}", 2),
    ] {
        gateway
            .until_metric(&format!("hookgate_worker_{metric}"), count)
            .await;
    }
    until_recorded(&site, "a0", "some", "filtered").await;
    until_recorded(&site, "a1", "few", "filtered").await;
    until_recorded(&site, "a1", "some", "delivered").await;

    accept(&gateway, &sign::github("acme/github", SECRET, "g1", "{}")).await;
    site.until_prints("parked show --source acme/github", "no route")
        .await;
    gateway.until_dequeued().await;
}

#[tokio::test]
async fn a_failing_filter_parks_only_its_destination_until_it_is_fixed() {
    let filtered_route = destination_with_route("picky", "", "when = 'body.n - 1 > 0'");
    let site = AppSite::new(&[
        QUICK_RETRIES,
        &filtered_route,
        &destination_with_route("all", "", ""),
    ])
    .await;
    let gateway = site.serve().await;
    for (id, n) in [("a1", json!("5")), ("a2", json!(0)), ("a3", json!(5))] {
        send(&gateway, id, json!({ "n": n })).await;
    }
    until_received(&site, "all", 3).await;
    site.until_prints("parked show --destination picky", "the filter failed:")
        .await;
    assert!(requests(&site, "picky").is_empty());

    site.edit("body.n - 1", "(body.n | int) - 1");
    reload(&gateway).await;
    site.run("parked retry --all").await;
    assert_eq!(ids(&until_received(&site, "picky", 2).await), ["a1", "a3"]);
    assert_eq!(ids(&requests(&site, "all")), ["a1", "a2", "a3"]);
}

#[tokio::test]
async fn a_retry_moves_a_waiting_event_to_a_destination_that_filtered_it() {
    let failing_server = MockServer::with_status(503).await.unwrap();
    let old = point_at_server(&failing_server, &destination_with_route("old", "", ""));
    let new = destination_with_route("new", "", "when = 'body.urgent'");
    let site = AppSite::new(&[QUICK_RETRIES, HISTORY_CONFIG, &old, &new]).await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({})).await;
    until_recorded(&site, "a1", "new", "filtered").await;
    gateway
        .until_metric("hookgate_worker_backlog_events{destination=\"old\"}", 1)
        .await;

    // Every destination needs a route.
    site.edit(
        "to = ['old']",
        "to = ['new']\n[[routes]]\nsource = 'github'\nto = ['old']",
    );
    reload(&gateway).await;
    until_parked(&site, "a1", "no route sends").await;
    site.run("parked retry --all").await;
    assert_eq!(ids(&until_received(&site, "new", 1).await), ["a1"]);
    until_recorded(&site, "a1", "new", "delivered").await;
}

#[tokio::test]
async fn a_replay_renders_the_original_and_is_filtered_unless_it_names_a_destination() {
    let app = destination_with_route(
        "app",
        "template.body = '[{{ body.n }}]'",
        "when = 'body.n > 1'",
    );
    let site = AppSite::new(&[HISTORY_CONFIG, &app]).await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({ "n": 1 })).await;
    send(&gateway, "a2", json!({ "n": 2 })).await;
    until_recorded(&site, "a1", "app", "filtered").await;
    until_recorded(&site, "a2", "app", "delivered").await;

    assert_contains(&site.run("history replay --all").await, "unrouted");
    site.run("history replay --all --to app").await;
    assert_eq!(
        bodies(&requests(&site, "app")),
        [2, 2, 1, 2].map(|n| json!([n]))
    );
}

/// The filters of a large event run late, in its attempts.
#[tokio::test]
async fn large_events_arrive_once_and_only_an_operator_moves_them_after_filters_change() {
    let (server, status) = MockServer::with_switchable_status(200).await;
    let old_destination = point_at_server(
        &server,
        &destination_with_route("old", "", "when = 'body.n == 1'"),
    );
    let new = destination_with_route("new", "", "when = 'body.n == 2'");
    let site = AppSite::new(&[
        "payloads = {}\nqueue.max_message = '32KiB'",
        QUICK_RETRIES,
        HISTORY_CONFIG,
        &old_destination,
        &new,
    ])
    .await;
    let gateway = site.serve().await;
    let large = |n| json!({ "n": n, "padding": "x".repeat(50_000) });
    for (id, n) in [("a1", 1), ("a2", 2), ("a3", 1), ("a4", 2)] {
        send(&gateway, id, large(n)).await;
    }
    until_recorded(&site, "a4", "old", "filtered").await;
    assert_eq!(ids(&server.requests()), ["a1", "a3"]);

    // A change of one destination's filter applies to its undecided events, and repeats nothing elsewhere.
    site.run("destinations pause old").await;
    send(&gateway, "a5", large(2)).await;
    until_received(&site, "new", 3).await;
    site.edit("body.n == 1", "1 == body.n");
    reload(&gateway).await;
    site.run("destinations resume old").await;
    until_recorded(&site, "a5", "old", "filtered").await;

    status.store(503, Ordering::SeqCst);
    send(&gateway, "a6", large(1)).await;
    until_recorded(&site, "a6", "new", "filtered").await;
    site.edit("1 == body.n", "body.n == 3");
    site.edit("body.n == 2", "body.n < 3");
    reload(&gateway).await;
    until_parked(&site, "a6", "the filters of several").await;
    assert_eq!(ids(&requests(&site, "new")), ["a2", "a4", "a5"]);
    site.run("parked retry --all").await;
    assert_eq!(ids(&until_received(&site, "new", 4).await)[3..], ["a6"]);
}

#[tokio::test]
async fn swapping_filters_neither_moves_waiting_events_nor_delays_new_ones() {
    let old = destination_with_route("old", "", "when = 'body.n == 1'");
    let new = destination_with_route("new", "", "when = 'body.n == 2'");
    let site = AppSite::new(&[&old, &new]).await;
    let gateway = site.serve().await;
    site.run("destinations pause old").await;
    for (id, n) in [("a1", 1), ("a2", 1), ("a3", 2)] {
        send(&gateway, id, json!({ "n": n })).await;
    }
    until_received(&site, "new", 1).await;

    site.edit("body.n == 1", "body.n != 1");
    site.edit("body.n == 2", "body.n != 2");
    reload(&gateway).await;
    for (id, n) in [("a4", 2), ("a5", 1)] {
        send(&gateway, id, json!({ "n": n })).await;
    }
    until_received(&site, "new", 2).await;
    site.run("destinations resume old").await;
    assert_eq!(
        ids(&until_received(&site, "old", 3).await),
        ["a1", "a2", "a4"]
    );
    assert_eq!(ids(&requests(&site, "new")), ["a3", "a5"]);
}
