//! Kills the gateway at each fail point of a receive, a delete and a redrive. No acknowledged message may reappear, and
//! no other message may be lost.

use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};

use aws_sdk_sqs::types::Message;
use hookgate_interfaces::failpoint::{AFTER_COMMIT, BEFORE_COMMIT, INSIDE_COMMIT};
use hookgate_tests::poll::{DEADLINE, until};

use super::QueueSite;
use super::client::{error_code, ids, messages, system_attribute};

/// The fail points of the single transaction that each operation uses, and whether the change is durable at that point.
const FAIL_POINTS: [(&str, bool); 3] = [
    (BEFORE_COMMIT, false),
    (INSIDE_COMMIT, false),
    (AFTER_COMMIT, true),
];

/// Returns a gateway in which `a0` is deleted, `a1` and `a2` are in flight, and `a3` is waiting. Also returns the two
/// in-flight messages.
async fn with_messages_in_flight(max_receives: u32) -> (QueueSite, Vec<Message>) {
    let gateway = QueueSite::start(&format!(
        "[queue.embedded]\nmax_receives = {max_receives}\n"
    ))
    .await;
    gateway.accept(&["a0", "a1", "a2", "a3"]).await;
    let mut received = gateway.consumer().receive(3).await;
    assert_eq!(
        error_code(gateway.consumer().delete(&received.remove(0)).await),
        "ok"
    );
    (gateway, received)
}

/// Like [`with_messages_in_flight`], but `a1` and `a2` have been released to the queue.
async fn with_released_messages(max_receives: u32) -> QueueSite {
    let (gateway, received) = with_messages_in_flight(max_receives).await;
    for message in &received {
        assert_eq!(
            error_code(gateway.consumer().change_visibility(message, 0).await),
            "ok"
        );
    }
    gateway
}

impl QueueSite {
    /// Restarts the gateway so that it passes the fail point `passes` times and is killed there the next time.
    pub(super) async fn restart_with_fail_point(self, point: &str, passes: u32) -> Self {
        let points = format!("{point}={passes}*off->return");
        self.restart_with(&[("FAILPOINTS", &points)]).await
    }

    /// Waits until the gateway has been killed, and restarts it.
    pub(super) async fn restart_after_crash(mut self) -> Self {
        let exit_status = tokio::time::timeout(DEADLINE, self.gateway.wait()).await;
        assert_eq!(
            exit_status.expect("a kill").expect("a status").signal(),
            Some(9)
        );
        self.restart().await
    }
}

#[tokio::test]
async fn a_killed_receive_loses_nothing() {
    for (point, is_done) in FAIL_POINTS {
        let gateway = with_released_messages(5)
            .await
            .restart_with_fail_point(point, 0)
            .await;
        let receive = gateway.consumer().receive_request(2).visibility_timeout(1);
        assert!(receive.send().await.is_err(), "{point}");
        let gateway = gateway.restart_after_crash().await;
        let received = gateway.consumer().long_poll().await;
        assert_eq!(ids(&received), ["a1", "a2", "a3"], "{point}");
        let receives = system_attribute(&received[0], "ApproximateReceiveCount");
        assert_eq!(receives, if is_done { "3" } else { "2" }, "{point}");
    }
}

#[tokio::test]
async fn a_killed_delete_is_atomic_and_can_be_repeated() {
    for (point, is_done) in FAIL_POINTS {
        let (gateway, received) = with_messages_in_flight(5).await;
        let gateway = gateway.restart_with_fail_point(point, 0).await;
        assert!(
            gateway.consumer().delete_all(&received).await.is_err(),
            "{point}"
        );
        let gateway = gateway.restart_after_crash().await;
        let queue = gateway.consumer();
        assert_eq!(
            queue.depth().await,
            (1, if is_done { 0 } else { 2 }),
            "{point}"
        );
        assert!(
            queue
                .delete_all(&received)
                .await
                .expect("a response")
                .is_empty(),
            "{point}"
        );
        let gateway = gateway.restart().await;
        assert_eq!(gateway.consumer().drain().await, ["a3"], "{point}");
    }
}

#[tokio::test]
async fn a_killed_change_of_visibility_loses_nothing() {
    for (point, is_done) in FAIL_POINTS {
        let (gateway, received) = with_messages_in_flight(5).await;
        let gateway = gateway.restart_with_fail_point(point, 0).await;
        assert!(
            gateway
                .consumer()
                .change_visibility(&received[1], 0)
                .await
                .is_err(),
            "{point}"
        );
        let gateway = gateway.restart_after_crash().await;
        let queue = gateway.consumer();
        assert_eq!(
            queue.depth().await,
            if is_done { (2, 1) } else { (1, 2) },
            "{point}"
        );
        assert_eq!(
            queue.receive(10).await,
            [],
            "{point}: a1 is still in flight"
        );
    }
}

#[tokio::test]
async fn a_killed_move_to_the_dead_letters_leaves_each_message_in_one_queue() {
    for (point, is_done) in FAIL_POINTS {
        let gateway = with_released_messages(1)
            .await
            .restart_with_fail_point(point, 0)
            .await;
        assert!(
            gateway.consumer().receive_request(1).send().await.is_err(),
            "{point}"
        );
        let gateway = gateway.restart_after_crash().await;
        let queue = gateway.consumer();
        let depths = [
            queue.depth().await,
            queue.dead_letter_consumer().depth().await,
        ];
        assert_eq!(
            depths,
            if is_done {
                [(0, 1), (2, 0)]
            } else {
                [(3, 0), (0, 0)]
            },
            "{point}"
        );
        queue.receive(1).await;
        assert_eq!(
            queue.dead_letter_consumer().drain().await,
            ["a1", "a2"],
            "{point}"
        );
    }
}

#[tokio::test]
async fn a_message_move_task_killed_half_way_is_finished_by_the_next_task() {
    for (point, is_done) in FAIL_POINTS {
        let gateway = with_released_messages(1).await;
        assert_eq!(gateway.consumer().drain().await, ["a3"]);
        let arn = gateway.consumer().dead_letter_consumer().arn().await;
        let start = |gateway: &QueueSite| {
            let task = gateway
                .consumer()
                .sqs
                .start_message_move_task()
                .source_arn(&arn);
            // At this rate, each transaction moves one message.
            task.max_number_of_messages_per_second(10).send()
        };
        let gateway = gateway.restart_with_fail_point(point, 1).await;
        // The gateway may be killed before it responds.
        let _ = start(&gateway).await;
        let gateway = gateway.restart_after_crash().await;
        let queue = gateway.consumer();
        assert_eq!(
            queue.dead_letter_consumer().depth().await,
            (usize::from(!is_done), 0),
            "{point}"
        );
        assert_eq!(error_code(start(&gateway).await), "ok");
        until("all are moved", async || {
            queue.dead_letter_consumer().depth().await == (0, 0)
        })
        .await;
        assert_eq!(queue.drain().await, ["a1", "a2"], "{point}");
    }
}

#[tokio::test]
async fn a_long_poll_on_an_empty_queue_commits_nothing() {
    let gateway = QueueSite::start("").await;
    gateway.consumer().receive(1).await;
    let gateway = gateway.restart_with_fail_point(BEFORE_COMMIT, 0).await;
    let poll = gateway.consumer().receive_request(1).wait_time_seconds(1);
    assert_eq!(messages(poll.receive_request_attempt_id("first")).await, []);
}

#[tokio::test]
async fn a_long_poll_does_not_block_a_drain() {
    let queue_site = QueueSite::start("").await;
    let queue = queue_site.consumer();
    let long_poll = tokio::spawn(async move { queue.long_poll().await });
    queue_site
        .gateway
        .until_metric("hookgate_consumers_waiting", 1)
        .await;
    let started = Instant::now();
    let status = queue_site.gateway.terminate().await.expect("it ends");
    assert!(status.success(), "{status}");
    assert!(started.elapsed() < Duration::from_secs(15));
    assert_eq!(long_poll.await.expect("a response"), []);
}
