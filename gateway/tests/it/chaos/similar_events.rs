//! Chaos tests for events that resemble each other: one id with different contents, one content with different ids, and
//! pings that only report that something changed. Whatever fails, every acknowledged event must have its own message
//! and must not be mistaken for a duplicate of another.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::tenants::Source;
use hookgate_interfaces::queue::StoredMessage;
use hookgate_plugin_host::delivery::Delivery;
use http::{HeaderMap, HeaderValue, Method};
use tokio::time::{Instant, sleep, timeout};

use super::env_number;
use super::world::{Instance, WINDOW, World};

/// The default number of schedules.
const DEFAULT_SEED_COUNT: u64 = 200;
/// The number of events of each kind in a schedule.
const EVENTS_PER_KIND: usize = 4;
/// A limit on retries, higher than any schedule needs once its faults have stopped.
const MAX_ATTEMPTS: u64 = 5_000;

/// The way in which a set of events resemble each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The events share an id but differ in content.
    SameId,
    /// The events share their content but have different ids.
    SameContent,
    /// The events share their content and have no id.
    Ping,
}

#[derive(Debug)]
struct Alike {
    kind: Kind,
    n: usize,
    started: u64,
}

impl Alike {
    fn source(&self, instance: &Instance) -> Arc<Source> {
        Arc::clone(match self.kind {
            Kind::SameId | Kind::SameContent => &instance.source,
            Kind::Ping => &instance.thin,
        })
    }

    fn delivery(&self) -> Arc<Delivery> {
        let mut headers = HeaderMap::new();
        let id = match self.kind {
            Kind::SameId => Some("evt_0".to_owned()),
            Kind::SameContent => Some(format!("d{}", self.n)),
            Kind::Ping => None,
        };
        if let Some(id) = id {
            headers.insert("id", HeaderValue::from_str(&id).unwrap());
        }
        let body = match self.kind {
            Kind::SameId => format!("content {}", self.n),
            Kind::SameContent | Kind::Ping => "changed".to_owned(),
        };
        Arc::new(Delivery {
            id: uuid::Uuid::new_v4(),
            received_at: 1_700_000_000_000,
            method: Method::POST,
            target: "/in/t/s".into(),
            rest: String::new(),
            headers,
            body: body.into(),
        })
    }

    /// Returns whether a message belongs to this event. For a ping, any message sent since the ping's first attempt
    /// counts.
    fn matches_message(&self, queued: &StoredMessage) -> bool {
        let context = queued.message.attribute("hookgate").unwrap();
        let event_source = queued.message.attribute("ce-source").unwrap();
        match self.kind {
            Kind::SameId => {
                event_source == "/t/s"
                    && queued.message.body == format!("content {}", self.n).as_bytes()
            }
            Kind::SameContent => {
                event_source == "/t/s" && context.contains(&format!(r#""id":"d{}""#, self.n))
            }
            Kind::Ping => event_source == "/t/thin" && queued.sent_at >= self.started,
        }
    }

    /// Delivers the event until it is acknowledged, and then checks that its message is in the queue.
    async fn deliver_and_check(self, world: Arc<World>) -> Self {
        for _ in 0..MAX_ATTEMPTS {
            let outcome = self.attempt(&world).await;
            if matches!(outcome, Some(Outcome::Accepted(_) | Outcome::Duplicate(_))) {
                let queued = world.queued_messages();
                assert!(
                    queued.iter().any(|queued| self.matches_message(queued)),
                    "swallowed: {self:?}\n{queued:#?}"
                );
                // The response may also be lost, in which case the provider retries.
                if !world.dice.should_inject_fault(20) {
                    return self;
                }
            }
            sleep(
                world
                    .dice
                    .pick(&[0, 10, 50, 250, 1000, 3000].map(Duration::from_millis)),
            )
            .await;
        }
        panic!("{self:?} was never acknowledged");
    }

    async fn attempt(&self, world: &World) -> Option<Outcome> {
        let instance = world.random_instance();
        let wait_limit = world.dice.pick(&[20, 150, 1000].map(Duration::from_millis));
        let source = self.source(&instance);
        let response =
            instance
                .gateway
                .deliver(&source, self.delivery(), Instant::now(), Arc::new(()));
        tokio::select! {
            biased;
            () = instance.liveness.until_killed() => None,
            outcome = timeout(wait_limit, response) => outcome.ok(),
        }
    }
}

/// Delivers the events of one kind concurrently. Pings are the exception: each starts after the previous one was
/// acknowledged.
async fn deliver_events(world: Arc<World>, kind: Kind) {
    let mut delivery_tasks = tokio::task::JoinSet::new();
    for n in 0..EVENTS_PER_KIND {
        sleep(world.dice.duration_up_to(Duration::from_secs(3))).await;
        let started = world.now();
        let delivery = Alike { kind, n, started }.deliver_and_check(Arc::clone(&world));
        if kind == Kind::Ping {
            delivery.await;
        } else {
            delivery_tasks.spawn(delivery);
        }
    }
    delivery_tasks.join_all().await;
}

fn run_seed(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let world = runtime.block_on(async {
        fastrand::seed(seed);
        let world = World::new(seed);
        let monkey = tokio::spawn(World::run_chaos_monkey(world.clone()));
        let kinds = [Kind::SameId, Kind::SameContent, Kind::Ping];
        let tasks = kinds.map(|kind| tokio::spawn(deliver_events(world.clone(), kind)));
        for tasks in tasks {
            tasks
                .await
                .unwrap_or_else(|_| panic!("seed {seed}: see above"));
        }
        monkey.await.unwrap();
        sleep(Duration::from_secs(20)).await;
        world
    });
    drop(runtime);
    check(seed, &world.queued_messages());
}

/// Checks that possible duplicates are flagged: among messages with equal content, at most one has no flag. Also checks
/// that an exact retry of an event with an id adds no message within the deduplication window.
fn check(seed: u64, queued: &[StoredMessage]) {
    let mut unflagged_ids = HashSet::new();
    let mut copies: HashMap<String, u64> = HashMap::new();
    for queued in queued {
        let context = queued.message.attribute("hookgate").unwrap();
        let event_source = queued.message.attribute("ce-source").unwrap();
        let id = queued.message.attribute("ce-id").unwrap();
        let is_flagged = context.contains("possible-duplicate");
        assert!(
            is_flagged || unflagged_ids.insert((event_source, id)),
            "seed {seed}: a second {id} without a flag"
        );
        assert_eq!(
            id.starts_with("evt_0~"),
            context.contains("same-id"),
            "seed {seed}: {id}"
        );
        let parsed_context: serde_json::Value = serde_json::from_str(context).unwrap();
        let Some(label) = parsed_context["id"]
            .as_str()
            .filter(|label| label.starts_with('d'))
        else {
            continue;
        };
        if let Some(before) = copies.insert(label.to_owned(), queued.sent_at) {
            let interval = Duration::from_millis(queued.sent_at - before);
            assert!(
                interval >= WINDOW,
                "seed {seed}: {label} is doubled, {interval:?} apart"
            );
        }
    }
}

#[test]
fn no_failure_causes_one_event_to_be_mistaken_for_another() {
    let first_seed = env_number("CHAOS_FROM", 0);
    let seeds = env_number("CHAOS_SEEDS", DEFAULT_SEED_COUNT);
    for seed in first_seed..first_seed + seeds {
        run_seed(seed);
    }
}
