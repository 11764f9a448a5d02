//! A simulated provider that delivers an event until it receives a 2xx, and disconnects when a response takes too long.
//!
//! A retry comes immediately, within the lease, within the deduplication window, or after the window.

use std::sync::Arc;
use std::time::Duration;

use hookgate_ingest::outcome::Outcome;
use hookgate_plugin_host::delivery::Delivery;
use http::{HeaderMap, HeaderValue, Method};
use tokio::time::{Instant, sleep, timeout};

use super::world::{Instance, World};

/// A limit on retries, higher than any schedule needs once its faults have stopped.
const MAX_ATTEMPTS: u64 = 5_000;

/// The history of one event from the provider's point of view.
#[derive(Debug)]
pub struct Story {
    pub id: String,
    /// The time at which the first request was sent.
    pub started: Instant,
    /// The time at which the provider received the first 2xx.
    pub acknowledged: Instant,
}

pub async fn deliver_event(world: Arc<World>, n: usize) -> Story {
    sleep(world.dice.duration_up_to(Duration::from_secs(4))).await;
    let id = format!("e{n}");
    let key = ["a", "b"][n % 2];
    let started = Instant::now();
    for _ in 0..MAX_ATTEMPTS {
        // A different gateway version or configuration may derive a different ordering key for the same event.
        let key = if world.dice.one_in(8) { "other" } else { key };
        world.dice.tally.lock().unwrap().attempts += 1;
        let outcome = attempt(&world, &id, key).await;
        if matches!(outcome, Some(Outcome::Accepted(_) | Outcome::Duplicate(_))) {
            let queued = world.queued_messages();
            let is_queued = |id: &str| {
                queued
                    .iter()
                    .any(|queued| queued.message.attribute("ce-id") == Some(id))
            };
            assert!(is_queued(&id), "{id} was acknowledged and is in no queue");
            // The response may also be lost, in which case the provider retries.
            if !world.dice.should_inject_fault(20) {
                let acknowledged = Instant::now();
                return Story {
                    id,
                    started,
                    acknowledged,
                };
            }
        }
        sleep(
            world
                .dice
                .pick(&[0, 10, 50, 250, 1000, 3000].map(Duration::from_millis)),
        )
        .await;
    }
    panic!("{id} was never acknowledged");
}

/// Sends one request. Returns `None` if no response arrived.
async fn attempt(world: &World, id: &str, key: &str) -> Option<Outcome> {
    let Instance {
        gateway,
        source,
        liveness,
        ..
    } = world.random_instance();
    let wait_limit = world.dice.pick(&[20, 150, 1000].map(Duration::from_millis));
    let response = gateway.deliver(&source, delivery(id, key), Instant::now(), Arc::new(()));
    tokio::select! {
        biased;
        () = liveness.until_killed() => None,
        outcome = timeout(wait_limit, response) => outcome.ok(),
    }
}

pub fn delivery(id: &str, key: &str) -> Arc<Delivery> {
    let mut headers = HeaderMap::new();
    headers.insert("id", HeaderValue::from_str(id).unwrap());
    headers.insert("key", HeaderValue::from_str(key).unwrap());
    Arc::new(Delivery {
        id: uuid::Uuid::new_v4(),
        received_at: 1_700_000_000_000,
        method: Method::POST,
        target: "/in/t/s".into(),
        rest: String::new(),
        headers,
        body: "{}".into(),
    })
}
