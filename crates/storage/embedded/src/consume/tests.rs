use std::path::Path;
use std::sync::Arc;

use hookgate_interfaces::queue::EventQueue;
use hookgate_interfaces::queue::consume::MoveStatus;
use hookgate_message::{Message, attribute};
use hookgate_process::clock::{Deadline, ManualClock, SharedClock};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::pointers::PointerScan;
use crate::tests::NOON;

fn open(directory: &Path, clock: &Arc<ManualClock>) -> Embedded {
    let clock: SharedClock = Arc::<ManualClock>::clone(clock);
    let policy = QueuePolicy {
        max_receives: 2,
        expires: true,
        dead_expires: true,
        ..QueuePolicy::default()
    };
    Embedded::open_with(directory, clock, Duration::from_secs(300), policy).unwrap()
}

async fn send(embedded: &Embedded, key: &str, group: &str) {
    send_body(embedded, key, group, format!("body of {key}")).await;
}

async fn send_body(embedded: &Embedded, key: &str, group: &str, body: String) {
    let message = Message {
        deduplication_id: key.to_owned(),
        group_id: group.to_owned(),
        attributes: vec![("ce-id".into(), key.to_owned())],
        body: body.into(),
    };
    let lease = Deadline::start(&embedded.clock, Duration::from_secs(30));
    embedded.send(&message, &lease).await.unwrap();
}

fn receive_request(wait: Duration) -> ReceiveRequest {
    ReceiveRequest {
        max: 10,
        capacity: None,
        skipped: Vec::new(),
        visibility: Duration::from_secs(30),
        wait,
        attempt: None,
        stop: CancellationToken::new(),
    }
}

async fn receive(embedded: &Embedded, queue: QueueId) -> Vec<ReceivedMessage> {
    let request = receive_request(Duration::ZERO);
    embedded.receive(queue, &request).await.unwrap()
}

fn deduplication_ids(received: &[ReceivedMessage]) -> Vec<&str> {
    let keys = received.iter();
    keys.map(|received| received.stored.message.deduplication_id.as_str())
        .collect()
}

async fn delete(embedded: &Embedded, received: &ReceivedMessage) -> Result<(), HandleError> {
    let handles = vec![received.handle];
    let results = embedded.delete(received.handle.queue, handles).await;
    results.unwrap()[0]
}

#[tokio::test]
async fn an_in_flight_message_and_its_handle_survive_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    for key in ["a1", "a2"] {
        send(&embedded, key, "a").await;
    }
    let request = ReceiveRequest {
        max: 1,
        ..receive_request(Duration::ZERO)
    };
    let received_messages = embedded.receive(QueueId::Events, &request).await.unwrap();
    assert_eq!(deduplication_ids(&received_messages), ["a1"]);
    assert_eq!(&received_messages[0].stored.message.body[..], b"body of a1");
    drop(embedded);

    let embedded = open(directory.path(), &clock);
    assert!(receive(&embedded, QueueId::Events).await.is_empty());
    assert_eq!(embedded.state(QueueId::Events).depth.in_flight, 1);
    assert_eq!(delete(&embedded, &received_messages[0]).await, Ok(()));
    let next_messages = receive(&embedded, QueueId::Events).await;
    assert_eq!(deduplication_ids(&next_messages), ["a2"]);
    assert_eq!(delete(&embedded, &next_messages[0]).await, Ok(()));
    drop(embedded);

    let embedded = open(directory.path(), &clock);
    assert_eq!(embedded.state(QueueId::Events), QueueState::default());
    let unissued_handle = ReceiptHandle {
        sequence: 99,
        ..received_messages[0].handle
    };
    let results = embedded
        .delete(QueueId::Events, vec![unissued_handle])
        .await;
    assert_eq!(results.unwrap(), [Err(HandleError::Unknown)]);
}

#[tokio::test]
async fn a_long_poll_returns_new_messages_and_messages_that_become_visible_again() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    let request = receive_request(Duration::from_secs(20));
    let (received, ()) = tokio::join!(
        embedded.receive(QueueId::Events, &request),
        send(&embedded, "k", "a")
    );
    let received = received.unwrap();
    assert_eq!(deduplication_ids(&received), ["k"]);
    let visibility_changes = vec![(received[0].handle, Duration::ZERO)];
    let (repeated, hidden) = tokio::join!(
        embedded.receive(QueueId::Events, &request),
        embedded.hide(QueueId::Events, visibility_changes)
    );
    assert_eq!(hidden.unwrap(), [Ok(())]);
    assert_eq!(repeated.unwrap()[0].stored.receives, 2);
    request.stop.cancel();
    let empty_result = embedded.receive(QueueId::Events, &request).await.unwrap();
    assert_eq!(empty_result, [], "it does not wait any more");
}

#[tokio::test]
async fn a_crash_loop_ends_in_the_dead_letters_and_a_move_brings_them_back() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    for key in ["a1", "a2"] {
        send(&embedded, key, "a").await;
    }
    for _ in 0..2 {
        assert_eq!(
            deduplication_ids(&receive(&embedded, QueueId::Events).await),
            ["a1", "a2"]
        );
        clock.advance(Duration::from_secs(30));
    }
    assert!(receive(&embedded, QueueId::Events).await.is_empty());
    drop(embedded);
    let embedded = open(directory.path(), &clock);
    let dead_letters = receive(&embedded, QueueId::Dead).await;
    assert_eq!(deduplication_ids(&dead_letters), ["a1", "a2"]);
    assert_eq!(
        (dead_letters[0].since, dead_letters[0].stored.receives),
        (NOON + 60_000, 3)
    );
    assert_eq!(dead_letters[0].stored.sent_at, NOON);
    for received in &dead_letters {
        let visibility_reset = vec![(received.handle, Duration::ZERO)];
        assert_eq!(
            embedded
                .hide(QueueId::Dead, visibility_reset)
                .await
                .unwrap(),
            [Ok(())]
        );
    }

    let task = embedded.start_move(None).unwrap();
    assert_eq!(embedded.start_move(None), None, "one at a time");
    let long_poll = receive_request(Duration::from_secs(20));
    let mut deliveries = Vec::new();
    while deliveries.len() < 2 {
        let received = embedded.receive(QueueId::Events, &long_poll).await.unwrap();
        for received in &received {
            assert_eq!(delete(&embedded, received).await, Ok(()));
            assert_eq!(received.stored.receives, 1);
        }
        deliveries.extend(
            received
                .into_iter()
                .map(|received| received.stored.message.body),
        );
    }
    assert_eq!(deliveries, ["body of a1", "body of a2"]);
    let moves = embedded.move_tasks();
    assert_eq!((&moves[0].handle, moves[0].moved), (&task, 2));
    assert_ne!(moves[0].state, MoveStatus::Failed);
    assert_eq!(embedded.state(QueueId::Dead), QueueState::default());
}

#[tokio::test]
async fn unreceived_messages_expire_and_are_no_longer_counted() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    assert!(receive(&embedded, QueueId::Events).await.is_empty());
    send(&embedded, "old", "a").await;
    clock.advance(QueuePolicy::default().retention / 2);
    send(&embedded, "new", "b").await;
    clock.advance(QueuePolicy::default().retention / 2);
    let state = embedded.state_after_sweep(QueueId::Events).await.unwrap();
    assert_eq!(state.depth.total(), 1);
    assert_eq!(
        deduplication_ids(&receive(&embedded, QueueId::Events).await),
        ["new"]
    );
}

/// A backlog that built up while there were no consumers, or while the gateway was stopped, must not expire before
/// consumers have had a chance to receive it.
#[tokio::test]
async fn messages_that_could_not_be_received_do_not_expire() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let retention = QueuePolicy::default().retention;
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    let policy = QueuePolicy {
        is_consumed: false,
        expires: true,
        ..QueuePolicy::default()
    };
    let deduplication_window = Duration::from_secs(300);
    let embedded =
        Embedded::open_with(directory.path(), shared, deduplication_window, policy).unwrap();
    send(&embedded, "old", "a").await;
    clock.advance(2 * retention);
    let state = embedded.state_after_sweep(QueueId::Events).await.unwrap();
    assert_eq!(state.depth.total(), 1, "nobody was listened for");
    assert!(
        embedded.backpressure_depth().await.is_none(),
        "nor does it press"
    );
    drop(embedded);

    let embedded = open(directory.path(), &clock);
    clock.advance(2 * retention);
    let state = embedded.state_after_sweep(QueueId::Events).await.unwrap();
    assert_eq!(state.depth.total(), 1, "nobody has come yet");

    // The first consumer arrives after the gateway has been running for longer than the retention period.
    let request = ReceiveRequest {
        visibility: Duration::ZERO,
        ..receive_request(Duration::ZERO)
    };
    assert_eq!(
        embedded
            .receive(QueueId::Events, &request)
            .await
            .unwrap()
            .len(),
        1
    );
    send(&embedded, "new", "b").await;
    let depth = embedded.backpressure_depth().await.unwrap().unwrap();
    assert_eq!((depth.total(), depth.exempt), (2, 1));
    clock.advance(retention / 2);
    let state = embedded.state_after_sweep(QueueId::Events).await.unwrap();
    assert_eq!(
        state.depth.total(),
        2,
        "their time begins with the consumers'"
    );
    clock.advance(retention / 2);
    let state = embedded.state_after_sweep(QueueId::Events).await.unwrap();
    assert_eq!(state.depth.total(), 0);
}

#[tokio::test]
async fn limits_applied_from_startup_need_no_consumer_and_keep_existing_messages() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    send(&open(directory.path(), &clock), "old", "a").await;
    let policy = QueuePolicy {
        is_consumed: false,
        expires: true,
        limits_from: LimitsFrom::Start,
        ..QueuePolicy::default()
    };
    let open_with_limits = || {
        let clock = Arc::<ManualClock>::clone(&clock);
        Embedded::open_with(directory.path(), clock, Duration::ZERO, policy.clone()).unwrap()
    };
    clock.advance(2 * policy.retention);
    send(&open_with_limits(), "new", "a").await;
    let embedded = open_with_limits();
    let depth = embedded.backpressure_depth().await.unwrap().unwrap();
    assert_eq!((depth.total(), depth.exempt), (2, 1));
    clock.advance(policy.retention);
    assert_eq!(
        embedded.backpressure_depth().await.unwrap().unwrap(),
        QueueDepth::default()
    );
}

#[tokio::test]
async fn a_purge_deletes_all_existing_messages() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    for n in 0..5 {
        send(&embedded, &format!("k{n}"), &format!("g{n}")).await;
    }
    let request = ReceiveRequest {
        max: 1,
        ..receive_request(Duration::ZERO)
    };
    embedded.receive(QueueId::Events, &request).await.unwrap();
    assert!(embedded.purge(QueueId::Events).await.unwrap());
    assert!(!embedded.purge(QueueId::Events).await.unwrap());
    assert_eq!(embedded.state(QueueId::Events), QueueState::default());
    drop(embedded);
    let embedded = open(directory.path(), &clock);
    assert_eq!(embedded.state(QueueId::Events), QueueState::default());
}

#[tokio::test]
async fn a_cancelled_move_moves_nothing_more() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    send(&embedded, "a1", "a").await;
    while !receive(&embedded, QueueId::Events).await.is_empty() {
        clock.advance(Duration::from_secs(30));
    }
    let task = embedded.start_move(None).unwrap();
    assert_eq!(embedded.cancel_move(&task), Some(0));
    let request = receive_request(Duration::from_millis(300));
    assert_eq!(
        embedded.receive(QueueId::Events, &request).await.unwrap(),
        []
    );
    assert_eq!(embedded.move_tasks()[0].state, MoveStatus::Cancelled);
}

#[tokio::test]
async fn receipts_of_deleted_and_purged_messages_expire_with_their_visibility_timeout() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let mut embedded = open(directory.path(), &clock);
    for round in ["restarted", "running"] {
        for key in ["deleted", "purged"] {
            send(&embedded, &format!("{round}-{key}"), "a").await;
        }
        let received = receive(&embedded, QueueId::Events).await;
        assert_eq!(delete(&embedded, &received[0]).await, Ok(()));
        assert!(embedded.purge(QueueId::Events).await.unwrap());
        if round == "restarted" {
            drop(embedded);
            embedded = open(directory.path(), &clock);
        }
        for expected in [Ok(()), Err(HandleError::Expired)] {
            assert_eq!(delete(&embedded, &received[0]).await, expected, "{round}");
            assert_eq!(delete(&embedded, &received[1]).await, expected, "{round}");
            clock.advance(Duration::from_secs(30));
        }
    }
}

const HOUR: Duration = Duration::from_hours(1);

/// Opens a queue whose limits are in effect, and sends one message.
async fn open_limited_with_message(directory: &Path, clock: &Arc<ManualClock>) -> Embedded {
    let embedded = open(directory, clock);
    assert!(receive(&embedded, QueueId::Events).await.is_empty());
    send(&embedded, "old", "a").await;
    embedded
}

async fn retained_count(embedded: &Embedded, queue: QueueId) -> u64 {
    embedded
        .state_after_sweep(queue)
        .await
        .unwrap()
        .depth
        .total()
}

#[tokio::test]
async fn retention_sums_the_running_time_across_restarts_and_ignores_downtime() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let retention = QueuePolicy::default().retention;
    let mut embedded = open_limited_with_message(directory.path(), &clock).await;
    for (quarter, expected) in [1, 2, 2, 1, 0].into_iter().enumerate() {
        if quarter == 1 {
            send(&embedded, "new", "b").await;
        }
        clock.advance(retention / 4);
        drop(embedded);
        clock.advance(2 * retention);
        embedded = open(directory.path(), &clock);
        assert_eq!(
            retained_count(&embedded, QueueId::Events).await,
            expected,
            "{quarter}"
        );
    }
}

#[tokio::test]
async fn the_running_time_of_an_idle_gateway_survives_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open_limited_with_message(directory.path(), &clock).await;
    clock.advance(QueuePolicy::default().retention.saturating_sub(HOUR));
    let operation = WriteOperation::Maintain;
    let (result, done) = tokio::sync::oneshot::channel();
    let request = crate::WriteRequest { operation, result };
    assert!(embedded.writer.send(request).await.is_ok());
    // The writer drops the request when it takes it. It then saves the clock before it takes another request, which
    // finds nothing left to save.
    assert!(done.await.is_err());
    embedded.submit(WriteOperation::Open).await.unwrap();

    // A copy of the open database is what a kill leaves behind.
    let killed_run_directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(killed_run_directory.path().join("segments")).unwrap();
    for name in crate::snapshot::stored_files(directory.path()).unwrap() {
        std::fs::copy(
            directory.path().join(&name),
            killed_run_directory.path().join(&name),
        )
        .unwrap();
    }
    clock.advance(2 * HOUR);
    let restarted_queue = open(killed_run_directory.path(), &clock);
    assert_eq!(retained_count(&restarted_queue, QueueId::Events).await, 1);
    clock.advance(HOUR);
    assert_eq!(retained_count(&restarted_queue, QueueId::Events).await, 0);
}

#[tokio::test]
async fn retention_must_pass_on_the_wall_clock_and_in_running_time() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let retention = QueuePolicy::default().retention;
    let embedded = open_limited_with_message(directory.path(), &clock).await;
    clock.set_wall(NOON + millis(2 * retention));
    assert_eq!(retained_count(&embedded, QueueId::Events).await, 1);
    clock.advance(retention);
    clock.set_wall(NOON + millis(retention) - 1);
    assert_eq!(retained_count(&embedded, QueueId::Events).await, 1);
    clock.set_wall(NOON + millis(retention));
    assert_eq!(retained_count(&embedded, QueueId::Events).await, 0);
}

#[tokio::test]
async fn a_run_without_limits_does_not_count_toward_retention() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    drop(open_limited_with_message(directory.path(), &clock).await);
    let policy = QueuePolicy {
        is_consumed: false,
        expires: true,
        ..QueuePolicy::default()
    };
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    let unlimited_queue =
        Embedded::open_with(directory.path(), shared, Duration::ZERO, policy).unwrap();
    clock.advance(2 * QueuePolicy::default().retention);
    send(&unlimited_queue, "new", "b").await;
    drop(unlimited_queue);
    assert_eq!(
        retained_count(&open(directory.path(), &clock), QueueId::Events).await,
        2
    );
}

#[tokio::test]
async fn by_default_neither_messages_nor_dead_letters_expire() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    let policy = QueuePolicy::default();
    let long_wait = 10 * policy.retention;
    let embedded = Embedded::open_with(directory.path(), shared, HOUR, policy).unwrap();
    send(&embedded, "dead", "a").await;
    while !receive(&embedded, QueueId::Events).await.is_empty() {
        clock.advance(HOUR);
    }
    send(&embedded, "waiting", "a").await;
    clock.advance(long_wait);
    for queue in QueueId::ALL {
        let state = embedded.state_after_sweep(queue).await.unwrap();
        assert_eq!(state.depth.total(), 1);
    }
}

#[tokio::test]
async fn the_running_time_of_a_dead_letter_counts_from_its_move() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let retention = QueuePolicy::default().retention_for(QueueId::Dead);
    let embedded = open_limited_with_message(directory.path(), &clock).await;
    while !receive(&embedded, QueueId::Events).await.is_empty() {
        clock.advance(HOUR);
    }
    clock.advance(retention.saturating_sub(HOUR));
    drop(embedded);
    clock.advance(retention);
    let embedded = open(directory.path(), &clock);
    assert_eq!(retained_count(&embedded, QueueId::Dead).await, 1);
    clock.advance(HOUR);
    assert_eq!(retained_count(&embedded, QueueId::Dead).await, 0);
}

#[tokio::test]
async fn a_visibility_timeout_keeps_its_length_when_the_clock_is_set_back() {
    for restarts in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let clock = ManualClock::at(NOON);
        let mut embedded = open(directory.path(), &clock);
        send(&embedded, "a1", "a").await;
        assert_eq!(
            deduplication_ids(&receive(&embedded, QueueId::Events).await),
            ["a1"]
        );
        clock.set_wall(NOON - millis(HOUR));
        if restarts {
            drop(embedded);
            embedded = open(directory.path(), &clock);
        }
        for seconds in [29, 1] {
            assert!(receive(&embedded, QueueId::Events).await.is_empty());
            clock.advance(Duration::from_secs(seconds));
        }
        assert_eq!(
            deduplication_ids(&receive(&embedded, QueueId::Events).await),
            ["a1"]
        );
    }
}

#[tokio::test]
async fn a_large_body_is_in_use_until_its_dead_letter_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    let context = r#"{"v":2,"object":{"size":9,"sha256":"digest","body_size":9}}"#;
    let pointer_message = Message {
        deduplication_id: "a1".into(),
        group_id: "a".into(),
        attributes: vec![
            (attribute::HOOKGATE.into(), context.into()),
            (attribute::PAYLOAD_SIZE.into(), "9".into()),
        ],
        body: "pointer".into(),
    };
    let lease = Deadline::start(&embedded.clock, Duration::from_secs(30));
    embedded.send(&pointer_message, &lease).await.unwrap();
    let mut scan = PointerScan::default();
    for _ in 0..3 {
        receive(&embedded, QueueId::Events).await;
        assert_eq!(
            scan.update(&embedded).unwrap(),
            Some(["digest".into()].into())
        );
        clock.advance(Duration::from_secs(31));
    }
    let dead_letter = receive(&embedded, QueueId::Dead).await.remove(0);
    delete(&embedded, &dead_letter).await.unwrap();
    assert_eq!(scan.update(&embedded).unwrap(), Some([].into()));
}

#[tokio::test]
async fn a_large_receive_limits_the_messages_of_one_group_and_the_bytes() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open(directory.path(), &ManualClock::at(NOON));
    let request = ReceiveRequest {
        max: 64,
        capacity: Some(100),
        ..receive_request(Duration::ZERO)
    };
    for (groups, size, expected) in [(1, 1, 10), (20, 1, 20), (20, 200_000, 10)] {
        for n in 0..20 {
            let key = format!("{groups} {size} {n}");
            let group = format!("{groups} {size} {}", n % groups);
            send_body(&embedded, &key, &group, "x".repeat(size)).await;
        }
        let received = embedded.receive(QueueId::Events, &request).await.unwrap();
        assert_eq!(received.len(), expected, "{groups} groups, {size} bytes");
    }
}

mod waiting;
