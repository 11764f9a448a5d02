//! Contract tests for queues: messages keep their order within a group, a deduplication id is stored once within the
//! window, and nothing is sent after the lease has expired.
//!
//! Copies have different bodies, so the tests can check that the first copy is kept. To test a new backend, add one
//! line at the end of this file.

use std::time::Duration;

use hookgate_interfaces::queue::{QueueError, SendResult};

use super::{LEASE, QueueBench, message, unique_key};

const WINDOW_MARGIN: Duration = Duration::from_millis(1);

async fn send(bench: &impl QueueBench, id: &str, group: &str, body: &str) -> SendResult {
    use hookgate_interfaces::queue::EventQueue as _;
    let lease = bench.lease(super::TTL);
    let send_result = bench.queue().send(&message(id, group, body), &lease).await;
    send_result.unwrap()
}

async fn queued_bodies(bench: &impl QueueBench, groups: &[&str]) -> Vec<String> {
    let queued = bench.queued_messages(groups).await;
    let bodies = queued.iter().map(|message| message.body.to_vec());
    bodies
        .map(|body| String::from_utf8(body).unwrap())
        .collect()
}

async fn messages_of_a_group_keep_their_order_and_contents(bench: impl QueueBench) {
    let a = unique_key("a");
    let b = unique_key("b");
    for n in 0..10 {
        for group in [&a, &b] {
            let sent = send(&bench, &format!("{group}-{n}"), group, &format!("b{n}")).await;
            assert_eq!(sent, bench.expected_result(SendResult::New));
        }
    }
    let expected: Vec<_> = (0..10)
        .map(|n| message(&format!("{a}-{n}"), &a, &format!("b{n}")))
        .collect();
    assert_eq!(bench.queued_messages(&[&a]).await, expected);
    assert_eq!(bench.queued_messages(&[&b]).await.len(), 10);
}

async fn a_copy_inside_the_dedup_window_is_dropped(bench: impl QueueBench) {
    let id = unique_key("copy");
    assert_eq!(
        send(&bench, &id, &id, "first").await,
        bench.expected_result(SendResult::New)
    );
    bench
        .advance_time(bench.window().saturating_sub(LEASE))
        .await;
    assert_eq!(
        send(&bench, &id, &id, "second").await,
        bench.expected_result(SendResult::Deduplicated)
    );
    assert_eq!(queued_bodies(&bench, &[&id]).await, ["first"]);
}

async fn the_dedup_window_starts_at_the_first_accepted_copy(bench: impl QueueBench) {
    let id = unique_key("window");
    send(&bench, &id, &id, "first").await;
    bench
        .advance_time(bench.window().saturating_sub(WINDOW_MARGIN))
        .await;
    assert_eq!(
        send(&bench, &id, &id, "second").await,
        bench.expected_result(SendResult::Deduplicated)
    );
    bench.advance_time(WINDOW_MARGIN).await;
    assert_eq!(
        send(&bench, &id, &id, "third").await,
        bench.expected_result(SendResult::New)
    );
    assert_eq!(queued_bodies(&bench, &[&id]).await, ["first", "third"]);
    bench
        .advance_time(bench.window().saturating_sub(LEASE))
        .await;
    assert_eq!(
        send(&bench, &id, &id, "fourth").await,
        bench.expected_result(SendResult::Deduplicated)
    );
}

async fn equal_ids_of_two_generations_are_two_messages(bench: impl QueueBench) {
    let id = unique_key("generation");
    let next_generation_id = format!("{id}~1");
    assert_eq!(
        send(&bench, &id, &id, "g0").await,
        bench.expected_result(SendResult::New)
    );
    assert_eq!(
        send(&bench, &next_generation_id, &id, "g1").await,
        bench.expected_result(SendResult::New)
    );
    assert_eq!(
        send(&bench, &id, &id, "g0").await,
        bench.expected_result(SendResult::Deduplicated)
    );
    assert_eq!(
        send(&bench, &next_generation_id, &id, "g1").await,
        bench.expected_result(SendResult::Deduplicated)
    );
    assert_eq!(queued_bodies(&bench, &[&id]).await, ["g0", "g1"]);
}

async fn an_owner_whose_lease_ended_does_not_send(bench: impl QueueBench) {
    use hookgate_interfaces::queue::EventQueue as _;
    let id = unique_key("ended");
    let lease = bench.lease(LEASE);
    bench.advance_time(LEASE + WINDOW_MARGIN).await;
    let result = bench.queue().send(&message(&id, &id, "late"), &lease).await;
    assert!(matches!(result, Err(QueueError::LeaseEnded)), "{result:?}");
    assert!(bench.queued_messages(&[&id]).await.is_empty());
    // The failed send did not record the deduplication id either.
    assert_eq!(
        send(&bench, &id, &id, "next").await,
        bench.expected_result(SendResult::New)
    );
}

async fn only_one_concurrent_copy_is_kept(bench: impl QueueBench) {
    let id = unique_key("race");
    let copies = tokio::join!(
        send(&bench, &id, &id, "a"),
        send(&bench, &id, &id, "b"),
        send(&bench, &id, &id, "c"),
    );
    let mut copies = [copies.0, copies.1, copies.2];
    copies.sort_by_key(|sent| *sent != SendResult::New);
    let expected_results = [
        SendResult::New,
        SendResult::Deduplicated,
        SendResult::Deduplicated,
    ];
    assert_eq!(
        copies,
        expected_results.map(|sent| bench.expected_result(sent))
    );
    assert_eq!(bench.queued_messages(&[&id]).await.len(), 1);
}

macro_rules! event_queue {
    ($($name:ident),*) => {$(contract!($name:
        messages_of_a_group_keep_their_order_and_contents,
        a_copy_inside_the_dedup_window_is_dropped,
        the_dedup_window_starts_at_the_first_accepted_copy,
        equal_ids_of_two_generations_are_two_messages,
        an_owner_whose_lease_ended_does_not_send,
        only_one_concurrent_copy_is_kept,
    );)*};
}

event_queue!(memory, embedded, postgres_queue, pgbouncer_queue);

// SQS has a five-minute deduplication window, which is too long for the regular tests to wait for.
contract!(sqs:
    messages_of_a_group_keep_their_order_and_contents,
    a_copy_inside_the_dedup_window_is_dropped,
    equal_ids_of_two_generations_are_two_messages,
    an_owner_whose_lease_ended_does_not_send,
    only_one_concurrent_copy_is_kept,
);
