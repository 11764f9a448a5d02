//! Tests that each incident causes one notification, and who receives it.

use std::time::Duration;

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_tests::cli;
use hookgate_tests::worker::Worker;

use super::*;
use crate::payloads::QUEUE_LISTENER_CONFIG;
use crate::payloads::events::status;
use crate::remote::site::emulator;
use crate::worker::create_table;

const GUIDE: &str = include_str!("../../../../docs/guides/failures.md");
const NOTIFICATION_ROUTE: &str = "type = 'hookgate.*'";
const FAST_NOTIFY_SETTINGS: &str =
    "notify_after = '1s'\nbreaker_failures = 2\nbreaker_rest = '300ms'";

/// Waits for `count` notifications, and asserts that no other follows within `notify_after` and one check for incidents.
async fn expect_notifications(site: &AppSite, name: &str, count: usize) -> Vec<Value> {
    let expected = until_received(site, name, count).await;
    let extra_notification = tokio::time::timeout(
        Duration::from_secs(3),
        until_received(site, name, count + 1),
    )
    .await;
    assert!(
        extra_notification.is_err(),
        "{:?}",
        bodies(&requests(site, name))
    );
    bodies(&expected)
}

async fn until_next_attempt(server: &MockServer) {
    let requests_before = server.requests().len();
    until_within(STEP_TIMEOUT, "another attempt", async || {
        server.requests().len() > requests_before
    })
    .await;
}

#[tokio::test]
async fn the_guide_triggers_and_resolves_one_pagerduty_alert_across_a_restart() {
    let (server, response) = MockServer::with_switchable_status(503).await;
    let pager = replace_guide_url(
        code_blocks(GUIDE, "toml")[0],
        "https://events.pagerduty.com/v2/enqueue",
        "pager",
    );
    let pager = replace_text(&pager, "env:PAGERDUTY_KEY", "env:SECRET");
    let app = point_at_server(
        &server,
        &destination_with_route("app", FAST_NOTIFY_SETTINGS, ""),
    );
    let site = AppSite::new(&[QUICK_RETRIES, &pager, &app]).await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({})).await;
    until_received(&site, "pager", 1).await;

    gateway.terminate().await.unwrap();
    let _gateway = site.serve().await;
    until_next_attempt(&server).await;
    expect_notifications(&site, "pager", 1).await;
    response.store(200, Ordering::SeqCst);
    let alerts = expect_notifications(&site, "pager", 2).await;
    for (alert, action) in alerts.iter().zip(["trigger", "resolve"]) {
        assert_eq!(alert["event_action"], action);
        assert_eq!(alert["routing_key"], SECRET);
        assert_eq!(alert["dedup_key"], alerts[0]["dedup_key"].as_str().unwrap());
    }
    for field in ["summary", "source", "severity"] {
        assert!(alerts[0]["payload"][field].is_string(), "{alerts:?}");
    }
}

async fn has_failed(worker: &Worker) -> bool {
    const FAILURE_METRIC: &str =
        "hookgate_worker_attempts_total{destination=\"app\",result=\"transient\"} ";
    let page = worker.admin_page("/metrics").await;
    page.lines()
        .filter_map(|line| line.strip_prefix(FAILURE_METRIC))
        .any(|count| count != "0")
}

/// Runs an outage that two workers see. `account` is their account in the AWS emulator.
async fn two_workers_notify_once(parking: &str, account: &str) {
    let (server, response) = MockServer::with_switchable_status(503).await;
    let app = point_at_server(
        &server,
        &destination_with_route("app", FAST_NOTIFY_SETTINGS, ""),
    );
    let ops = destination_with_route("ops", "", NOTIFICATION_ROUTE);
    let site = AppSite::new(&[
        QUICK_RETRIES,
        QUEUE_LISTENER_CONFIG,
        "worker.admin_listen = '127.0.0.1:0'",
        parking,
        &app,
        &ops,
    ])
    .await;
    let command = |arguments: &str| {
        let mut command = site.command(arguments);
        command.env("AWS_ACCESS_KEY_ID", account);
        command
    };
    cli::expect(&mut command("migrate"), 0).await;
    let gateway = Gateway::launch(command("serve --role gateway"), site.path()).await;
    let start = || Box::pin(Worker::spawn(command("serve --role worker"), site.path()));
    let workers = [start().await.unwrap(), start().await.unwrap()];

    // Either worker may receive an event, so add keys until both have seen the outage.
    let mut keys = ('a'..='z').chain('A'..='Z');
    for worker in &workers {
        while !has_failed(worker).await {
            let id = keys
                .next()
                .expect("both workers attempt an event")
                .to_string();
            send(&gateway, &id, json!({ "id": id })).await;
            until_next_attempt(&server).await;
        }
    }
    expect_notifications(&site, "ops", 1).await;
    response.store(200, Ordering::SeqCst);
    let notifications = expect_notifications(&site, "ops", 2).await;
    for (notification, kind) in notifications.iter().zip(["failing", "recovered"]) {
        assert_eq!(notification["type"], format!("hookgate.destination.{kind}"));
        assert_eq!(notification["destination"], "app");
        assert_eq!(
            notification["incident"],
            notifications[0]["incident"].as_str().unwrap()
        );
    }
}

#[tokio::test]
async fn two_workers_notify_once_with_postgres() {
    let database = Postgres::shared().database().await.unwrap();
    let parking = format!(
        "parking.database = 'main'\ndatabases.main.url = '{}'",
        database.url
    );
    Box::pin(two_workers_notify_once(&parking, "unused")).await;
}

#[tokio::test]
async fn two_workers_notify_once_with_dynamodb() {
    let endpoint = emulator().endpoint();
    let account = Aws::account();
    create_table(&endpoint, &account).await;
    let parking = format!(
        "parking = {{ table = 'parking', region = 'eu-central-1', endpoint = '{endpoint}' }}"
    );
    Box::pin(two_workers_notify_once(&parking, &account)).await;
}

/// Gives the destination and the route in `sections` to a tenant.
fn sections_for_tenant(tenant: &str, sections: &str) -> String {
    sections
        .replace(
            "[destinations.",
            &format!("[tenants.{tenant}.destinations."),
        )
        .replace("[[routes]]", &format!("[[tenants.{tenant}.routes]]"))
}

#[tokio::test]
async fn notifications_reach_only_their_subscribers_and_cause_no_others() {
    let rejecting_server = MockServer::with_status(422).await.unwrap();
    let failing_server = MockServer::with_status(503).await.unwrap();
    let site = AppSite::new(&[
        QUICK_RETRIES,
        &setup::orders_source("beta", "orders", "SECRET"),
        &sections_for_tenant(
            "acme",
            &point_at_server(&rejecting_server, &destination_with_route("app", "", "")),
        ),
        &sections_for_tenant(
            "acme",
            &destination_with_route("acme", "", NOTIFICATION_ROUTE),
        ),
        &sections_for_tenant(
            "beta",
            &destination_with_route("beta", "", NOTIFICATION_ROUTE),
        ),
        &replace_guide_url(code_blocks(GUIDE, "toml")[1], "env:SLACK_URL", "slack"),
        &destination_with_route("archive", "", "type = '*'"),
        &point_at_server(
            &rejecting_server,
            &destination_with_route("rejecting", "", NOTIFICATION_ROUTE),
        ),
        &point_at_server(
            &failing_server,
            &destination_with_route("down", FAST_NOTIFY_SETTINGS, NOTIFICATION_ROUTE),
        ),
    ])
    .await;
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({ "n": 1 })).await;
    send(&gateway, "a2", json!({ "n": 2 })).await;
    let forged_order = setup::order("beta/orders", "another secret", "b1", "b", "");
    for _ in 0..10 {
        assert_eq!(status(&gateway, &forged_order).await, Some(401));
    }
    site.until_prints("parked show --destination rejecting", "422 Unprocessable")
        .await;
    until_next_attempt(&failing_server).await;
    for message in expect_notifications(&site, "slack", 2).await {
        assert!(message["text"].is_string(), "{message}");
    }
    for (tenant, kind, field, value) in [
        ("acme", "hookgate.key.parked", "event_id", "a1"),
        ("beta", "hookgate.source.rejecting", "source", "orders"),
    ] {
        let tenant_bodies = bodies(&until_received(&site, tenant, 1).await);
        assert_eq!(tenant_bodies.len(), 1, "{tenant_bodies:?}");
        assert_eq!(tenant_bodies[0]["type"], kind);
        assert_eq!(tenant_bodies[0]["tenant"], tenant);
        assert_contains(tenant_bodies[0][field].as_str().unwrap(), value);
    }
    assert_eq!(
        ids(&until_received(&site, "archive", 2).await),
        ["a1", "a2"]
    );
}
