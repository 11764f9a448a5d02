//! Tests the behaviour that AWS documents for consumers of a FIFO queue. Each case runs against both the embedded queue
//! and the AWS emulator.
//!
//! Where the emulator differs from AWS, the case describes the difference. The description is printed, and the case
//! must fail on the emulator, so that the list of differences stays accurate.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use aws_sdk_sqs::Error;
use aws_sdk_sqs::types::{ChangeMessageVisibilityBatchRequestEntry, Message};
use hookgate_tests::poll::{DEADLINE, until};
use tokio::task::JoinSet;

use super::QueueSite;
use super::client::{
    Consumer, delete_entry, error_code, forged_message, ids, messages, receipt, system_attribute,
};

macro_rules! contract {
    ($($case:ident $(but $deviations:literal)?,)*) => {$(
        mod $case {
            use super::{QueueSite, assert_known_deviations};

            #[tokio::test]
            async fn embedded() {
                let gateway = QueueSite::start("[queue.embedded]\nmax_receives = 3\n").await;
                super::$case(&gateway, &gateway.consumer()).await;
            }

            #[tokio::test]
            async fn emulator() {
                let gateway = QueueSite::in_shared_emulator().await;
                let case = async move { super::$case(&gateway, &gateway.consumer()).await };
                let passed = tokio::spawn(case).await.is_ok();
                assert_known_deviations(passed, &[$($deviations)?]);
            }
        }
    )*};
}

contract! {
    a_batch_contains_a_group_in_order,
    a_group_waits_for_its_message_in_flight_and_others_continue,
    eight_consumers_get_each_message_once_and_in_order,
    a_message_is_redelivered_when_its_visibility_ends,
    an_extended_visibility_timeout_outlasts_the_original_timeout,
    a_released_message_does_not_wait_for_later_ones but "keeps a group locked while a later message is in flight",
    an_expired_receipt_is_rejected but "deletes by an expired receipt handle",
    a_superseded_receipt_is_rejected,
    a_delete_may_be_repeated but "refuses a second delete",
    a_long_poll_waits_for_its_full_duration,
    a_long_poll_ends_with_a_new_message_or_a_freed_group,
    a_repeated_attempt_gets_the_same_receipts but "has no ReceiveRequestAttemptId",
    entries_of_a_batch_fail_one_by_one,
    a_malformed_batch_is_rejected_entirely,
    numbers_out_of_range_are_rejected but "takes a wait of 21 seconds",
    unknown_queues_and_receipts_have_typed_errors,
    a_message_received_too_often_is_dead_lettered_and_its_group_continues,
    a_dead_letter_names_its_source_and_first_id but "does not rewrite a dead letter's attributes",
    a_move_task_brings_dead_letters_back_in_order but "has no StartMessageMoveTask",
    a_queue_is_purged_once_a_minute but "has no PurgeQueueInProgress",
}

fn assert_known_deviations(passed: bool, deviations: &[&str]) {
    assert_eq!(
        passed,
        deviations.is_empty(),
        "the emulator is listed as wrong in: {deviations:?}"
    );
    for deviation in deviations {
        // Write to stderr directly, because the output of `eprintln!` is shown only when a test fails.
        let _ = writeln!(std::io::stderr(), "unlike AWS, the emulator {deviation}");
    }
}

async fn a_batch_contains_a_group_in_order(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2", "a3"]).await;
    let received = queue.receive(10).await;
    assert_eq!(ids(&received), ["a1", "a2", "a3"]);
    assert_eq!(
        received[0].body(),
        Some(r#"{"id":"a1","customer":"a","note":"note"}"#)
    );
    assert_eq!(
        system_attribute(&received[0], "MessageGroupId"),
        "acme.orders.a"
    );
    assert_eq!(
        system_attribute(&received[0], "MessageDeduplicationId"),
        "acme.orders.a1"
    );
    assert_eq!(
        system_attribute(&received[0], "ApproximateReceiveCount"),
        "1"
    );
    assert!(received.is_sorted_by(
        |a, b| system_attribute(a, "SequenceNumber") < system_attribute(b, "SequenceNumber")
    ));
    assert_eq!(queue.depth().await, (0, 3));
    assert!(
        queue
            .delete_all(&received)
            .await
            .expect("a response")
            .is_empty()
    );
    assert_eq!(queue.depth().await, (0, 0));
}

async fn a_group_waits_for_its_message_in_flight_and_others_continue(
    gateway: &QueueSite,
    queue: &Consumer,
) {
    gateway.accept(&["a1"]).await;
    let first_batch = queue.receive(1).await;
    gateway.accept(&["a2", "b1"]).await;
    assert_eq!(queue.drain().await, ["b1"]);
    assert_eq!(error_code(queue.delete(&first_batch[0]).await), "ok");
    assert_eq!(queue.drain().await, ["a2"]);
}

async fn eight_consumers_get_each_message_once_and_in_order(gateway: &QueueSite, queue: &Consumer) {
    let sent_ids: Vec<_> = (0..12)
        .flat_map(|n| ('a'..='e').map(move |group| format!("{group}{n}")))
        .collect();
    for id in &sent_ids {
        gateway.accept(&[id]).await;
    }
    let consumed_ids = Arc::new(Mutex::new(Vec::new()));
    let sent_count = sent_ids.len();
    let mut consumers = JoinSet::new();
    for max in 1..=8 {
        let queue = queue.clone();
        let consumed_ids = Arc::clone(&consumed_ids);
        consumers.spawn(async move {
            while consumed_ids.lock().expect("no panic").len() < sent_count {
                for one in queue.receive(max).await.chunks(1) {
                    consumed_ids
                        .lock()
                        .expect("no panic")
                        .push(ids(one)[0].to_owned());
                    assert_eq!(error_code(queue.delete(&one[0]).await), "ok");
                }
            }
        });
    }
    tokio::time::timeout(DEADLINE, consumers.join_all())
        .await
        .expect("all are consumed");
    let by_group = |ids: &[String]| {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for id in ids {
            groups.entry(id.as_bytes()[0]).or_default().push(id.clone());
        }
        groups
    };
    assert_eq!(
        by_group(&consumed_ids.lock().expect("no panic")),
        by_group(&sent_ids)
    );
}

async fn a_message_is_redelivered_when_its_visibility_ends(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2"]).await;
    let started = Instant::now();
    let first = messages(queue.receive_request(1).visibility_timeout(1)).await;
    let redelivered = queue.long_poll().await;
    assert!((990..15_000).contains(&started.elapsed().as_millis()));
    assert_eq!(ids(&redelivered), ["a1", "a2"]);
    assert_eq!(
        system_attribute(&redelivered[0], "ApproximateReceiveCount"),
        "2"
    );
    assert_eq!(redelivered[0].message_id, first[0].message_id);
    assert_ne!(redelivered[0].receipt_handle, first[0].receipt_handle);
}

async fn an_extended_visibility_timeout_outlasts_the_original_timeout(
    gateway: &QueueSite,
    queue: &Consumer,
) {
    gateway.accept(&["a1"]).await;
    let received = messages(queue.receive_request(1).visibility_timeout(3)).await;
    assert_eq!(
        error_code(queue.change_visibility(&received[0], 600).await),
        "ok"
    );
    assert_eq!(
        messages(queue.receive_request(1).wait_time_seconds(4)).await,
        []
    );
    assert_eq!(error_code(queue.delete(&received[0]).await), "ok");
}

async fn a_released_message_does_not_wait_for_later_ones(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2", "a3"]).await;
    let received = queue.receive(2).await;
    assert_eq!(
        error_code(queue.change_visibility(&received[0], 0).await),
        "ok"
    );
    assert_eq!(queue.drain().await, ["a1"], "a3 waits for a2");
}

async fn an_expired_receipt_is_rejected(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    let received = messages(queue.receive_request(1).visibility_timeout(1)).await;
    until("it is visible", || async { queue.depth().await == (1, 0) }).await;
    let delete_result = queue.delete(&received[0]).await;
    assert!(
        format!("{delete_result:?}").contains("The receipt handle has expired."),
        "{delete_result:?}"
    );
    assert_eq!(error_code(delete_result), "InvalidParameterValue");
    assert_eq!(
        error_code(queue.change_visibility(&received[0], 60).await),
        "InvalidParameterValue"
    );
    assert_eq!(queue.drain().await, ["a1"]);
}

async fn a_superseded_receipt_is_rejected(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    let first = queue.receive(1).await;
    assert_eq!(
        error_code(queue.change_visibility(&first[0], 0).await),
        "ok"
    );
    let second = queue.receive(1).await;
    assert_ne!(error_code(queue.delete(&first[0]).await), "ok");
    assert_eq!(queue.depth().await, (0, 1));
    assert_eq!(error_code(queue.delete(&second[0]).await), "ok");
    assert_ne!(
        error_code(queue.delete(&first[0]).await),
        "ok",
        "another consumer deleted it"
    );
}

async fn a_delete_may_be_repeated(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    let received = queue.receive(1).await;
    for _ in 0..2 {
        assert_eq!(error_code(queue.delete(&received[0]).await), "ok");
    }
    assert_eq!(
        error_code(queue.change_visibility(&received[0], 0).await),
        "InvalidParameterValue"
    );
}

async fn a_long_poll_waits_for_its_full_duration(_: &QueueSite, queue: &Consumer) {
    let started = Instant::now();
    assert_eq!(
        messages(queue.receive_request(1).wait_time_seconds(1)).await,
        []
    );
    assert!((990..15_000).contains(&started.elapsed().as_millis()));
}

async fn a_long_poll_ends_with_a_new_message_or_a_freed_group(
    gateway: &QueueSite,
    queue: &Consumer,
) {
    let started = Instant::now();
    let short_pause = || tokio::time::sleep(Duration::from_millis(200));
    let (first, ()) = tokio::join!(queue.long_poll(), async {
        short_pause().await;
        gateway.accept(&["a1"]).await;
    });
    gateway.accept(&["a2"]).await;
    let (second, ()) = tokio::join!(queue.long_poll(), async {
        short_pause().await;
        assert_eq!(error_code(queue.delete(&first[0]).await), "ok");
    });
    assert_eq!([ids(&first), ids(&second)], [["a1"], ["a2"]]);
    assert!(started.elapsed() < Duration::from_secs(15));
}

async fn a_repeated_attempt_gets_the_same_receipts(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    let attempt = || messages(queue.receive_request(1).receive_request_attempt_id("first"));
    let first = attempt().await;
    assert_eq!(ids(&first), ["a1"]);
    assert_eq!(attempt().await, first);
}

async fn entries_of_a_batch_fail_one_by_one(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2", "a3"]).await;
    let received = queue.receive(3).await;
    let batch = [received[0].clone(), forged_message(), received[1].clone()];
    let failed_entries = queue.delete_all(&batch).await.expect("a response");
    assert_eq!(failed_entries, ["1 ReceiptHandleIsInvalid"]);

    let mut returned = queue
        .sqs
        .change_message_visibility_batch()
        .queue_url(&queue.url);
    for (id, message) in [("bad", &forged_message()), ("good", &received[2])] {
        let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(id);
        let entry = entry.receipt_handle(receipt(message)).visibility_timeout(0);
        returned = returned.entries(entry.build().expect("an entry"));
    }
    let batch_result = returned.send().await.expect("a response");
    assert_eq!(
        (
            batch_result.failed[0].id(),
            batch_result.failed[0].sender_fault
        ),
        ("bad", true)
    );
    assert_eq!(batch_result.successful[0].id, "good");
    assert_eq!(queue.drain().await, ["a3"]);
}

async fn a_malformed_batch_is_rejected_entirely(_: &QueueSite, queue: &Consumer) {
    let rejection = |ids: &'static str| async move {
        let entries = ids
            .split_whitespace()
            .map(|id| delete_entry(id, "AQEB"))
            .collect();
        let batch = queue.sqs.delete_message_batch().queue_url(&queue.url);
        let response = batch.set_entries(Some(entries)).send().await;
        response.expect_err("a refusal").into_service_error()
    };
    assert!(rejection("").await.is_empty_batch_request());
    assert!(
        rejection("a b c d e f g h i j k")
            .await
            .is_too_many_entries_in_batch_request()
    );
    assert!(rejection("a a").await.is_batch_entry_ids_not_distinct());
    assert!(rejection("a.b").await.is_invalid_batch_entry_id());
}

async fn numbers_out_of_range_are_rejected(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    for receive in [
        queue.receive_request(1).wait_time_seconds(21),
        queue.receive_request(0),
        queue.receive_request(11),
        queue.receive_request(1).visibility_timeout(43_201),
        queue
            .receive_request(1)
            .receive_request_attempt_id("a".repeat(129)),
    ] {
        assert_eq!(error_code(receive.send().await), "InvalidParameterValue");
    }
    assert_eq!(queue.depth().await, (1, 0));
}

async fn unknown_queues_and_receipts_have_typed_errors(_: &QueueSite, queue: &Consumer) {
    let unknown_queue_request = queue
        .receive_request(1)
        .queue_url(queue.url.replace("events", "others"));
    let rejected = unknown_queue_request.send().await.map_err(Error::from);
    assert!(
        matches!(rejected, Err(Error::QueueDoesNotExist(_))),
        "{rejected:?}"
    );
    let rejected = queue.delete(&forged_message()).await;
    assert!(
        matches!(rejected, Err(Error::ReceiptHandleIsInvalid(_))),
        "{rejected:?}"
    );
}

/// Receives the next message three times and releases it each time. Returns the message from the last receive.
async fn fail_thrice(queue: &Consumer) -> Message {
    let mut last_message = forged_message();
    for _ in 0..3 {
        last_message = messages(queue.receive_request(1).wait_time_seconds(20))
            .await
            .remove(0);
        assert_eq!(
            error_code(queue.change_visibility(&last_message, 0).await),
            "ok"
        );
    }
    last_message
}

async fn a_message_received_too_often_is_dead_lettered_and_its_group_continues(
    gateway: &QueueSite,
    queue: &Consumer,
) {
    gateway.accept(&["a1", "a2"]).await;
    let last = fail_thrice(queue).await;
    assert_eq!(ids(&queue.long_poll().await), ["a2"]);
    assert_ne!(
        error_code(queue.delete(&last).await),
        "ok",
        "a redrive can bring it back"
    );
    let dead_letter = &queue.dead_letter_consumer().long_poll().await[0];
    assert_eq!(
        (&dead_letter.message_id, &dead_letter.body),
        (&last.message_id, &last.body)
    );
    assert_eq!(dead_letter.message_attributes, last.message_attributes);
    assert_eq!(
        system_attribute(dead_letter, "MessageGroupId"),
        "acme.orders.a"
    );
}

async fn a_dead_letter_names_its_source_and_first_id(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1"]).await;
    let last = fail_thrice(queue).await;
    assert_eq!(queue.receive(1).await, []);
    let dead_letter = &queue.dead_letter_consumer().long_poll().await[0];
    assert_eq!(
        system_attribute(dead_letter, "DeadLetterQueueSourceArn"),
        queue.arn().await
    );
    assert_eq!(
        Some(system_attribute(dead_letter, "MessageDeduplicationId")),
        last.message_id()
    );
}

async fn a_move_task_brings_dead_letters_back_in_order(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2"]).await;
    fail_thrice(queue).await;
    fail_thrice(queue).await;
    assert_eq!(queue.receive(1).await, []);
    let arn = &queue.dead_letter_consumer().arn().await;
    assert_eq!(
        error_code(
            queue
                .sqs
                .start_message_move_task()
                .source_arn(arn)
                .send()
                .await
        ),
        "ok"
    );
    until("the task is completed", || async {
        let tasks = queue
            .sqs
            .list_message_move_tasks()
            .source_arn(arn)
            .send()
            .await;
        let task = tasks.expect("a response").results()[0].clone();
        (task.status(), task.approximate_number_of_messages_moved) == (Some("COMPLETED"), 2)
    })
    .await;
    assert_eq!(queue.drain().await, ["a1", "a2"]);
    assert_eq!(queue.dead_letter_consumer().depth().await, (0, 0));
}

async fn a_queue_is_purged_once_a_minute(gateway: &QueueSite, queue: &Consumer) {
    gateway.accept(&["a1", "a2"]).await;
    queue.receive(1).await;
    let purge = || queue.sqs.purge_queue().queue_url(&queue.url).send();
    assert_eq!(error_code(purge().await), "ok");
    assert_eq!(queue.depth().await, (0, 0));
    let rejected = purge().await.map_err(Error::from);
    assert!(
        matches!(rejected, Err(Error::PurgeQueueInProgress(_))),
        "{rejected:?}"
    );
}
