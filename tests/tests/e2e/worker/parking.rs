//! Tests dead-lettered messages, crash loops, messages that the gateway did not write, and a parking store that is full
//! or unavailable.

use aws_sdk_sqs::types::MessageAttributeValue;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;

use super::*;
use crate::consume::client::Consumer;

#[tokio::test]
async fn an_event_that_kills_its_worker_each_time_moves_to_the_backlog_and_is_parked_there() {
    let site = WorkerSite::new("").await;
    site.consumed.accept(&["a0"]).await;
    // The fifth receive is the last. The backlog then allows five attempts.
    for _ in 0..4 + 5 {
        site.until_killed_at("before-effect", 0).await;
    }
    site.consumed.accept(&["a1", "b0"]).await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    assert_eq!(site.effects_of(""), ["b0"]);
    let listing = run_cli(site.path(), "parked list", 0).await;
    assert_contains(&listing, "5 attempts in a row were interrupted");
    site.json("parked retry --wait --all").await;
    assert_eq!(site.effects_of("a"), ["a0", "a1"]);
}

#[tokio::test]
async fn an_event_is_still_delivered_after_its_last_receive() {
    let site = WorkerSite::new("").await;
    site.consumed.accept(&["a0", "a1"]).await;
    for _ in 0..4 {
        site.until_killed_at("after-receive", 0).await;
    }
    let _worker = site.worker("").await;
    site.until_drained().await;
    assert_eq!(site.effects_of(""), ["a0", "a1"]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_full_file_acknowledges_nothing_reports_why_and_continues_once_there_is_space() {
    use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

    let site = WorkerSite::new("").await;
    site.reject("a0", 422);
    let mut command = tokio::process::Command::new("sh");
    command
        .args(["-c", "trap '' XFSZ; exec \"$0\" serve --role worker"])
        .current_dir(site.path());
    command.arg(gateway::built_path("hookgate"));
    let worker = Worker::spawn(command, site.path()).await.unwrap();
    let small_limit = Rlimit {
        current: Some(3 << 20),
        ..getrlimit(Resource::Fsize)
    };
    let original_limit = prlimit(worker.pid(), Resource::Fsize, small_limit).unwrap();
    for id in numbered_ids("a", 30) {
        assert_eq!(
            site.consumed
                .deliver_with_note(&id, "a", &"x".repeat(200_000))
                .await,
            202
        );
    }
    for reported in [
        "this key's events are not acknowledged",
        "File too large",
        "its free space",
    ] {
        site.until_logged(reported).await;
    }
    assert!(
        !worker
            .admin_page("/metrics")
            .await
            .contains("parking_failures_total 0")
    );
    site.until_logged("the parking database is open again")
        .await;
    // Every attempt to park fails again, and the parking file cannot be read until it is reopened, so poll.
    until("each event is either parked or queued", || async {
        let queued = site.consumed.gateway.queued_events().await.len();
        let listing = site.command("parked list --json").output().await;
        let listing = listing.unwrap();
        if !listing.status.success() {
            let output = String::from_utf8_lossy(&listing.stderr);
            assert_contains(&output, "File too large");
            return false;
        }
        let listing: Value = serde_json::from_slice(&listing.stdout).unwrap();
        listing["keys"][0]["events"] == 30 - queued
    })
    .await;

    prlimit(worker.pid(), Resource::Fsize, original_limit).unwrap();
    site.until_drained().await;
    site.destination.recover();
    let delay = site.destination.delay_responses().await;
    site.json("parked retry --all --rate 5").await;
    site.destination.until_calls(1).await;

    // An event that was delivered but cannot be removed from the parking store must not be sent again.
    let failures = || site.log().matches("the parking store failed").count();
    let failures_before = failures();
    let current = Some(64 << 10);
    prlimit(
        worker.pid(),
        Resource::Fsize,
        Rlimit {
            current,
            ..original_limit
        },
    )
    .unwrap();
    drop(delay);
    until("the retry fails", || async { failures() > failures_before }).await;
    prlimit(worker.pid(), Resource::Fsize, original_limit).unwrap();
    until("all have their effect", || site.is_consumed(30)).await;
    assert_eq!(
        site.destination.accepted_events(),
        numbered_ids(&format!("{SOURCE}a"), 30)
    );
}

#[tokio::test]
async fn a_dead_letter_is_recovered_and_retried() {
    let site = WorkerSite::new("\n[queue.embedded]\nmax_receives = 1\n").await;
    assert_eq!(site.consumed.deliver("ann0", "ann").await, 202);
    let Consumer { sqs: client, url } = site.consumed.consumer();
    let received = client
        .receive_message()
        .queue_url(&url)
        .visibility_timeout(0);
    let received = received.send().await.expect("a response").messages;
    assert_eq!(received.map(|received| received.len()), Some(1));
    let worker = site.worker("").await;
    until("the dead letter is parked", || async {
        let show_output = site.json("parked show").await;
        show_output["keys"][0]["first"] == "ann0"
    })
    .await;
    assert!(site.destination.effects().is_empty());
    site.json("parked retry --source acme/orders").await;
    until("it has its effect", || async {
        site.effects_of("ann") == ["ann0"]
    })
    .await;
    worker.stop().await;
}

#[tokio::test]
async fn a_foreign_message_is_parked_intact_with_a_reason() {
    let site = WorkerSite::for_queue(QueueSite::on_sqs("").await, Parking::File).await;
    let Consumer { sqs, url } = site.consumed.consumer();
    let binary = MessageAttributeValue::builder()
        .data_type("Binary")
        .binary_value(vec![0xff].into())
        .build();
    let send = sqs
        .send_message()
        .queue_url(url)
        .message_body("a stray")
        .message_group_id("x")
        .message_deduplication_id("x");
    send.message_attributes("raw", binary.unwrap())
        .send()
        .await
        .unwrap();
    site.consumed.accept(&["a0"]).await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    let show_output = run_cli(site.path(), "parked show", 0).await;
    for expected in ["the gateway did not write it", "a stray", "/w=="] {
        assert!(show_output.contains(expected), "{expected}: {show_output}");
    }
    assert_eq!(site.effects_of(""), ["a0"]);
}

#[tokio::test]
async fn events_wait_while_the_parking_is_unavailable_and_use_up_no_receives() {
    let queue_site = QueueSite::start("[queue.embedded]\nmax_receives = 1\n").await;
    let site = WorkerSite::for_queue(queue_site, Parking::Table).await;
    site.edit("\"3s\"", "\"8s\"");
    site.consumed.accept(&["a0", "a1"]).await;
    let _worker = site.worker("").await;
    site.until_logged("the parking store failed").await;
    site.consumed.accept(&["a2"]).await;
    create_table(&site.dynamodb, &site.account).await;
    site.run("migrate", 0).await;
    until("all have their effect", || site.is_consumed(3)).await;
    assert_eq!(site.effects_of("a"), numbered_ids("a", 3));
}
