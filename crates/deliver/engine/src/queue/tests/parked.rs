//! Tests retries of parked keys and the handling of dead letters, using a paused clock.

use hookgate_backlog::command::Command;
use hookgate_backlog::testing::{command, fill, ids, park_for_all, try_hold};
use hookgate_interfaces::history::StepKind;
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::testing::history::MemoryHistory;

use super::queue_failures::seconds;
use super::*;

#[tokio::test(start_paused = true)]
async fn an_event_that_waits_for_its_next_attempt_is_not_sent_after_skip_drop_or_stop() {
    for (kind, seen, remaining) in [
        (CommandKind::Skip, &["a1"][..], 0),
        (CommandKind::Drop, &[], 0),
        (CommandKind::Stop, &[], 2),
    ] {
        // One delay is shorter than the lease renewal interval, and the other is longer.
        for wait in [2, 600] {
            let harness = TestEngine::new();
            fill(&harness.parking, "a", 2).await;
            harness.effects.fail("a0", retry_after(wait), 1);
            run_command(&harness.parking, CommandKind::Retry, None).await;
            harness
                .run_scenario(async |_| {
                    sleep(seconds(1)).await;
                    run_command(&harness.parking, kind, None).await;
                    sleep(seconds(9)).await;
                })
                .await;
            assert_eq!(harness.effects.delivered_ids(), seen, "{kind:?} {wait}");
            assert_eq!(harness.parked_totals().await.events, remaining);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_retry_rate_is_per_key_and_the_replay_rate_is_shared() {
    for (kind, expected) in [(CommandKind::Retry, 18), (CommandKind::Replay, 6)] {
        let harness = TestEngine::new();
        for key in ["a", "b", "c"] {
            fill(&harness.parking, key, 9).await;
        }
        let command = Command {
            rate: 2,
            ..command(kind, None)
        };
        command.run(&harness.parking, 1).await.unwrap();
        let shutdown_time = harness
            .run_scenario(async |_| sleep(Duration::from_millis(2_700)).await)
            .await;
        assert_eq!(
            (harness.effects.delivered_ids().len(), shutdown_time),
            (expected, seconds(0))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn many_keys_are_all_counted_and_retried_with_bounded_concurrency() {
    let mut harness = TestEngine::new();
    harness.limits.max_bytes = 7 << 20;
    for key in 0..1_010 {
        fill(&harness.parking, &format!("{key}."), 1).await;
    }
    harness
        .run_scenario(async |work| {
            sleep(seconds(1)).await;
            assert_metric(work, "parked_keys 1010\n");
            run_command(&harness.parking, CommandKind::Retry, None).await;
            sleep(seconds(4)).await;
            assert_metric(work, "parked_events 0\n");
        })
        .await;
    assert_eq!(harness.effects.delivered_ids().len(), 1_010);
    assert_eq!(harness.effects.in_flight.lock().unwrap().1, 7);
}

#[tokio::test(start_paused = true)]
async fn an_event_that_fails_again_parks_its_key_again_with_all_attempts_and_a_bounded_error() {
    let harness = TestEngine::new();
    fill(&harness.parking, "a", 2).await;
    harness
        .effects
        .fail("a0", Failure::Permanent("€".repeat(1 << 20)), 1);
    run_command(&harness.parking, CommandKind::Retry, None).await;
    harness
        .run_scenario(async |_| sleep(seconds(9)).await)
        .await;
    assert!(harness.effects.delivered_ids().is_empty());
    let row = run_command(&harness.parking, CommandKind::List, None)
        .await
        .keys
        .remove(0);
    assert_eq!(
        (row.state.name(), row.attempts, row.error.unwrap().len()),
        ("parked", Some(2), 16_383)
    );
}

#[tokio::test(start_paused = true)]
async fn dead_letters_are_parked_in_order_regardless_of_their_queue_sequence_numbers() {
    for from in [0, 100, 900] {
        let harness = TestEngine::new();
        let event = |n: u64, sequence| sample("a", &format!("a{n}"), sequence + n).received(n);
        for n in [2, 3, 6] {
            park_for_all(&harness.parking, event(n, 100)).await;
        }
        // Event 3 is already parked.
        for n in [0, 1, 3, 4, 5, 7] {
            harness.dead.send(event(n, from));
        }
        harness
            .run_scenario(async |_| {
                sleep(seconds(1)).await;
                harness.queue.send(event(8, 100));
                sleep(seconds(1)).await;
            })
            .await;
        assert_eq!(
            ids(&harness.parking, "a").await,
            numbered_ids("a", 9),
            "{from}"
        );
        assert!(harness.dead.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_predecessor_that_arrives_during_an_attempt_of_its_successor_is_not_lost() {
    use hookgate_policy::testing::numbered;
    let mut harness = TestEngine::new();
    (harness.effects.guards_sequence, harness.effects.slow) = (true, seconds(4));
    harness
        .effects
        .fail("a3", Failure::OutOfOrder("a2".into()), 2);
    harness.queue.send(numbered("a3", "3", 1));
    harness.queue.send(numbered("a1", "1", 2));
    harness
        .run_scenario(async |_| {
            while harness.effects.delivered_ids().is_empty() {
                sleep(seconds(1)).await;
            }
            sleep(seconds(1)).await;
            harness.queue.send(numbered("a2", "2", 3));
            sleep(seconds(60)).await;
        })
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["a1", "a2", "a3"]);
    assert_eq!(harness.parked_totals().await.events, 0);
}

/// A step at a single destination ends the state for all destinations, but the second retry has no destination left at
/// which to record one.
#[tokio::test(start_paused = true)]
async fn an_event_that_is_redelivered_after_an_interrupted_retry_is_unparked_in_the_history() {
    let history = MemoryHistory::default();
    let mut harness = TestEngine::new();
    harness.history = Arc::new(history.clone());
    let event = sample("a", "a0", 0);
    // A failure without a destination is recorded for all destinations.
    let failed = FailureRecord {
        error: "never acknowledged".into(),
        ..FailureRecord::default()
    };
    let parking = &harness.parking;
    try_hold(parking, event.clone(), Some(failed), 1)
        .await
        .unwrap();
    // The worker was killed before it had recorded that step, or deleted the message.
    let key = event.idempotency_key();
    parking
        .write_progress(key, &["acme/(held)".into()])
        .await
        .unwrap();
    // The interrupted retry reached the only destination, but did not remove the parked event.
    let key = ReservedKey::HeldProgress(&event.sequence, key).encode();
    parking
        .write_progress(&key, &["orders".into()])
        .await
        .unwrap();

    harness.queue.send(Event {
        receives: 2,
        ..event
    });
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(history.steps("a0"), [(StepKind::Parked, String::new())]);

    harness.stop = CancellationToken::new();
    run_command(&harness.parking, CommandKind::Retry, None).await;
    harness
        .run_until(async || harness.parked_totals().await.events == 0)
        .await;
    assert!(harness.effects.delivered_ids().is_empty());
    assert_eq!(
        history.steps("a0"),
        [
            (StepKind::Parked, String::new()),
            (StepKind::Rerouted, String::new()),
        ]
    );
}
