//! Kills the worker at each fail point of a delivery while it processes 1,000 events, on both kinds of queue. Also
//! tests a worker that stalls while another takes over.

use std::sync::Arc;

use hookgate_policy::failpoint;
use hookgate_tests::poll::until;
use rustix::process::Signal;
use tokio::task::JoinSet;

use super::*;

const KEYS: usize = 20;
const EVENTS_PER_KEY: usize = 50;

/// Each fail point, and the number of times that the worker passes it before it is killed.
const FAIL_POINTS: [(&str, usize); 5] = [
    (failpoint::AFTER_RECEIVE, 30),
    (failpoint::BEFORE_EFFECT, 300),
    (failpoint::AFTER_EFFECT, 300),
    (failpoint::BEFORE_ACKNOWLEDGE, 300),
    (failpoint::AFTER_ACKNOWLEDGE, 300),
];

/// Asserts that all events of a key arrived in order, with at most one of them repeated back to back. Returns the
/// number of repeats.
fn count_repeats(site: &WorkerSite, key: &str, count: usize) -> usize {
    let mut received_events = site.destination.accepted_events();
    let key = format!("{SOURCE}{key}");
    received_events.retain(|event| event.starts_with(&key));
    let calls = received_events.len();
    received_events.dedup();
    assert_eq!(received_events, numbered_ids(&key, count), "{}", site.log());
    assert!(calls <= count + 1, "{key}: {calls} calls");
    calls - count
}

async fn kill_at_every_fail_point(queue_site: QueueSite) {
    let site = Arc::new(WorkerSite::for_queue(queue_site, Parking::File).await);
    site.edit("\"3s\"", "\"6s\"");
    for (point, passes) in FAIL_POINTS {
        let keys = (0..KEYS).map(|n| format!("{point}-{n}-"));
        let senders = keys.clone().map(|key| {
            let site = Arc::clone(&site);
            async move {
                for id in numbered_ids(&key, EVENTS_PER_KEY) {
                    until("the event is accepted", || async {
                        site.consumed.deliver(&id, &key).await < 409
                    })
                    .await;
                }
            }
        });
        senders.collect::<JoinSet<_>>().join_all().await;
        let calls_before = site.destination.calls();
        site.until_killed_at(point, passes).await;
        assert!(
            (1..KEYS * EVENTS_PER_KEY).contains(&(site.destination.calls() - calls_before)),
            "{point}"
        );
        let worker = site.worker("").await;
        until_zero("requests to receive", || async {
            (calls_before + KEYS * EVENTS_PER_KEY).saturating_sub(site.destination.calls())
        })
        .await;
        site.until_drained().await;
        worker.terminate().await.expect("it ends");
        let repeat_count: usize = keys
            .map(|key| count_repeats(&site, &key, EVENTS_PER_KEY))
            .sum();
        let must_repeat = [failpoint::AFTER_EFFECT, failpoint::BEFORE_ACKNOWLEDGE].contains(&point);
        assert!(repeat_count > 0 || !must_repeat, "{point}");
    }
}

#[tokio::test]
async fn a_kill_repeats_at_most_the_event_in_flight_of_each_key_on_the_embedded_queue() {
    kill_at_every_fail_point(QueueSite::start("").await).await;
}

#[tokio::test]
async fn a_kill_repeats_at_most_the_event_in_flight_of_each_key_on_sqs() {
    let queue_site = QueueSite::on_sqs("").await;
    queue_site.consumer().raise_receive_limit().await;
    kill_at_every_fail_point(queue_site).await;
}

#[tokio::test]
async fn a_stalled_worker_does_not_continue_work_that_another_has_finished() {
    let site = WorkerSite::new("").await;
    site.edit("allow_private", "max_per_second = 1\nallow_private");
    site.consumed.accept(&["a0", "a1", "a2", "a3"]).await;
    let stalled_worker = site.worker("").await;
    site.destination.until_calls(1).await;
    stalled_worker.signal(Signal::STOP).unwrap();
    site.edit(&stalled_worker.admin.to_string(), "127.0.0.1:0");
    site.edit("path = 'parking'", "path = 'second'");
    let _second = site.worker("").await;
    site.until_dequeued().await;
    stalled_worker.signal(Signal::CONT).unwrap();
    site.until_logged("it will be redelivered").await;
    // Leave enough time for one more attempt under the rate limit.
    tokio::time::sleep(std::time::Duration::from_millis(1_500)).await;
    stalled_worker.until_page("/metrics", "in_flight 0").await;
    count_repeats(&site, "a", 4);
}
