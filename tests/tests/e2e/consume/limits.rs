//! Tests the embedded queue's depth, high and low water marks, and retention: when each limit takes effect and where an
//! operator can see it.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;
use serde_json::{Value, json};

use super::client::error_code;
use super::{LISTENER_CONFIG, QueueSite, configured_directory, hookgate};
use crate::compatibility::migration::create_old_directory;

const WATER_MARKS_CONFIG: &str =
    "[queue.pressure]\nhigh_water = 3\nlow_water = 2\npoll = \"50ms\"\n";
const VISIBLE_DEPTH_METRIC: &str = "hookgate_queue_depth{state=\"visible\"}";
const IN_FLIGHT_DEPTH_METRIC: &str = "hookgate_queue_depth{state=\"in-flight\"}";

/// Delivers new events until one gets 429.
async fn fill_until_rejected(gateway: &QueueSite) {
    let mut number = 0;
    until("a new event is refused at the high mark", || {
        number += 1;
        async move {
            let status = gateway.deliver(&format!("z{number}"), "z").await;
            status == 429 && gateway.gateway.readiness().await["pressure"] == "full"
        }
    })
    .await;
    until("the log tells of it", async || {
        let log = std::fs::read_to_string(gateway.directory.path().join("log"));
        log.is_ok_and(|log| log.contains("refused for now kind=\"overloaded\""))
    })
    .await;
}

#[tokio::test]
async fn water_marks_apply_once_the_first_consumer_has_connected() {
    let gateway = QueueSite::start(WATER_MARKS_CONFIG).await;
    gateway.accept(&["a1", "a2", "a3", "a4"]).await;
    gateway.gateway.until_metric(VISIBLE_DEPTH_METRIC, 4).await;
    gateway.accept(&["a5"]).await;
    assert_eq!(
        gateway.gateway.readiness().await["queue"]["limits"],
        "pending"
    );
    gateway.consumer().receive(10).await;
    gateway
        .gateway
        .until_metric(IN_FLIGHT_DEPTH_METRIC, 5)
        .await;
    gateway.accept(&["b1"]).await;

    let gateway = gateway.restart().await;
    fill_until_rejected(&gateway).await;
    assert_eq!(gateway.deliver("a1", "a").await, 200);
    gateway.consumer().drain().await;
    until("events are taken again", async || {
        gateway.deliver("b2", "b").await == 202
    })
    .await;
}

#[tokio::test]
async fn water_marks_apply_without_a_consumer_where_that_is_configured() {
    fill_until_rejected(
        &QueueSite::start(&format!(
            "{WATER_MARKS_CONFIG}[queue.embedded]\nlimits_from = \"start\"\n"
        ))
        .await,
    )
    .await;
}

#[tokio::test]
async fn metrics_readyz_and_the_list_report_depth_age_and_messages_in_flight() {
    let gateway = QueueSite::start(&format!(
        "{WATER_MARKS_CONFIG}[queue.embedded]\nmax_receives = 1\n"
    ))
    .await;
    gateway.accept(&["a1", "a2", "a3", "a4", "a5", "a6"]).await;
    let queue = gateway.consumer();
    assert_eq!(
        error_code(queue.change_visibility(&queue.receive(1).await[0], 0).await),
        "ok"
    );
    queue.receive(2).await;
    for (metric, value) in [
        (VISIBLE_DEPTH_METRIC, 3),
        (IN_FLIGHT_DEPTH_METRIC, 2),
        ("hookgate_dead_letters", 1),
    ] {
        gateway.gateway.until_metric(metric, value).await;
    }
    let oldest = "hookgate_oldest_message_seconds{queue=\"events.fifo\"}";
    until(oldest, async || {
        gateway.gateway.metric(oldest).await.expect(oldest) > 0
    })
    .await;

    let list = format!("events list --admin {}", gateway.gateway.admin);
    let (_, text, _) = hookgate(&gateway.directory, &list).await;
    assert_contains(
        &text,
        "5 events\n3 waiting, 2 in flight, 1 dead; the oldest arrived ",
    );
    let (_, text, _) = hookgate(&gateway.directory, &format!("{list} --json")).await;
    let listing: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(listing["events"][0]["receives"], 1);
    for reported in [listing, gateway.gateway.readiness().await] {
        let queue_fields =
            ["visible", "in_flight", "dead_letters", "limits"].map(|name| &reported["queue"][name]);
        assert_eq!(json!(queue_fields), json!([3, 2, 1, "on"]));
        assert!(
            reported["queue"]["oldest_seconds"].as_u64() > Some(0),
            "{reported}"
        );
    }
}

#[tokio::test]
async fn check_reports_how_messages_are_retained() {
    let start = "[queue.embedded]\nlimits_from = \"start\"\nretention = \"2days\"\n";
    for (config, exit, message) in [
        (
            "",
            0,
            "note: queue: without a destination or `[queue.listen]`, nothing consumes the queue: all messages are kept (up to sequence number 50 in data)",
        ),
        (
            LISTENER_CONFIG,
            0,
            "note: queue: messages are kept until they are consumed; once a consumer first receives",
        ),
        (
            &format!("{LISTENER_CONFIG}{start}"),
            0,
            "note: queue: once the gateway starts, messages are deleted after 2days",
        ),
        (
            start,
            0,
            "warning: queue: messages are kept until they are consumed; once the gateway starts",
        ),
        (
            &format!("{LISTENER_CONFIG}[store]\nclaim_ttl = \"20days\"\n"),
            78,
            "20days is too short",
        ),
    ] {
        let directory = configured_directory(config);
        create_old_directory(&directory.path().join("data"), 50).expect("a directory of 0.1.0");
        let (code, output, _) = hookgate(&directory, "check").await;
        assert!(code == exit && output.contains(message), "{code}: {output}");
    }
}

#[tokio::test]
async fn a_directory_of_the_first_release_keeps_100_000_old_messages_and_accepts_new_ones() {
    assert_old_messages_are_kept(100_000).await;
}

#[tokio::test]
async fn a_directory_of_the_first_release_keeps_old_messages_beyond_the_high_water_mark() {
    assert_old_messages_are_kept(12_000).await;
}

async fn assert_old_messages_are_kept(count: u32) {
    let directory = configured_directory(&format!(
        "{LISTENER_CONFIG}{WATER_MARKS_CONFIG}[queue.embedded]\nretention = \"1h\"\n"
    ));
    create_old_directory(&directory.path().join("data"), count.into())
        .expect("a directory of 0.1.0");
    let (_, output, _) = hookgate(&directory, "check").await;
    assert_contains(
        &output,
        &format!("(up to sequence number {count} in data) are kept for 1h from that moment"),
    );

    let gateway = QueueSite::serve(directory, &[]).await;
    gateway
        .gateway
        .until_metric(VISIBLE_DEPTH_METRIC, count.into())
        .await;
    gateway.accept(&["a1"]).await;
    assert_eq!(gateway.consumer().receive(10).await.len(), 10);
    gateway
        .gateway
        .until_metric(IN_FLIGHT_DEPTH_METRIC, 10)
        .await;
    gateway.accept(&["a2"]).await;
    let visible = count as usize + 2 - 10;
    assert_eq!(gateway.consumer().depth().await, (visible, 10));
}
