//! Tests two classic webhook problems without injected faults: many concurrent copies of one event, and a receiver that
//! takes longer than the provider's timeout.

use std::cell::Cell;
use std::time::Duration;

use hookgate_ingest::outcome::Outcome;
use hookgate_interfaces::queue::Browse as _;
use tokio::time::{Instant, sleep, timeout};

use super::provider::delivery;
use super::world::World;

const PROVIDER_TIMEOUT: Duration = Duration::from_millis(100);
const PROCESSING_TIME: Duration = Duration::from_millis(150);
const RETRIES: u32 = 3;

#[tokio::test(start_paused = true)]
async fn one_of_32_copies_at_two_instances_is_accepted_and_the_rest_are_duplicates() {
    let world = World::without_faults();
    let copies: Vec<_> = (0..32)
        .map(|_| {
            let world = world.clone();
            tokio::spawn(async move {
                let instance = world.random_instance();
                let delivery = delivery("e", "k");
                let gateway = &instance.gateway;
                gateway
                    .deliver(
                        &instance.source,
                        delivery,
                        Instant::now(),
                        std::sync::Arc::new(()),
                    )
                    .await
            })
        })
        .collect();
    let mut accepted_count = 0;
    let mut repeat_count = 0;
    for copy in copies {
        match copy.await.unwrap() {
            Outcome::Accepted(_) => accepted_count += 1,
            Outcome::Duplicate(_) | Outcome::InFlight => repeat_count += 1,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(
        (accepted_count, repeat_count, world.queued_messages().len()),
        (1, 31, 1)
    );
}

/// Acts as a provider that waits 100 ms for a 2xx and retries three times. Returns the number of attempts.
async fn deliver_with_retries<F: Future>(mut handle: impl FnMut() -> F) -> u32 {
    for attempt in 1..=1 + RETRIES {
        if timeout(PROVIDER_TIMEOUT, handle()).await.is_ok() {
            return attempt;
        }
    }
    1 + RETRIES
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_processes_before_responding_gets_repeated_deliveries() {
    let started_count = Cell::new(0);
    let attempts = deliver_with_retries(|| async {
        started_count.set(started_count.get() + 1);
        sleep(PROCESSING_TIME).await;
    });
    assert_eq!((attempts.await, started_count.get()), (4, 4));
}

#[tokio::test(start_paused = true)]
async fn a_consumer_slower_than_the_provider_timeout_causes_one_attempt_and_one_message() {
    let world = World::without_faults();
    let consumer = {
        let world = world.clone();
        tokio::spawn(async move {
            let mut processed_count = 0;
            let mut last_sequence = 0;
            while world.pair.queue.list(last_sequence, 1).unwrap().is_empty() {
                sleep(Duration::from_millis(1)).await;
            }
            while let Some(queued) = world.pair.queue.list(last_sequence, 1).unwrap().pop() {
                last_sequence = queued.sequence;
                sleep(PROCESSING_TIME).await;
                processed_count += 1;
            }
            processed_count
        })
    };
    let instance = world.random_instance();
    let attempts = deliver_with_retries(|| async {
        let delivery = delivery("order-7", "k");
        let response = instance.gateway.deliver(
            &instance.source,
            delivery,
            Instant::now(),
            std::sync::Arc::new(()),
        );
        assert!(matches!(response.await, Outcome::Accepted(_)));
    });
    assert_eq!(attempts.await, 1);
    assert_eq!(consumer.await.unwrap(), 1, "worked on once");
    assert_eq!(world.queued_messages().len(), 1);
}
