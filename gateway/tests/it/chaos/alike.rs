//! Chaos tests for events that resemble each other: one id with different contents, one content with different ids, and
//! pings that only report that something changed. Whatever fails, every acknowledged event must have its own message
//! and must not be mistaken for a duplicate of another.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use hookgate_backend::delivery::Delivery;
use hookgate_backend::queue::StoredMessage;
use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::tenants::Source;
use http::{HeaderMap, HeaderValue, Method};
use tokio::time::{Instant, sleep, timeout};

use super::setting;
use super::world::{Instance, WINDOW, World};

/// The default number of schedules.
const SEEDS: u64 = 200;
/// The number of events of each kind in a schedule.
const EACH: usize = 4;
/// A limit on retries, higher than any schedule needs once its faults have stopped.
const MOST_ATTEMPTS: u64 = 5_000;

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
    began: u64,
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
    fn is_in(&self, held: &StoredMessage) -> bool {
        let context = held.message.attribute("hookgate").unwrap();
        let of = held.message.attribute("ce-source").unwrap();
        match self.kind {
            Kind::SameId => {
                of == "/t/s" && held.message.body == format!("content {}", self.n).as_bytes()
            }
            Kind::SameContent => {
                of == "/t/s" && context.contains(&format!(r#""id":"d{}""#, self.n))
            }
            Kind::Ping => of == "/t/thin" && held.sent_at >= self.began,
        }
    }

    /// Delivers the event until it is acknowledged, and then checks that its message is in the queue.
    async fn told(self, world: Arc<World>) -> Self {
        for _ in 0..MOST_ATTEMPTS {
            let outcome = self.attempt(&world).await;
            if matches!(outcome, Some(Outcome::Accepted(_) | Outcome::Duplicate(_))) {
                let held = world.held();
                assert!(
                    held.iter().any(|held| self.is_in(held)),
                    "swallowed: {self:?}\n{held:#?}"
                );
                // The response may also be lost, in which case the provider retries.
                if !world.dice.is_trouble(20) {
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
        let instance = world.any();
        let patience = world.dice.pick(&[20, 150, 1000].map(Duration::from_millis));
        let source = self.source(&instance);
        let answer =
            instance
                .gateway
                .deliver(&source, self.delivery(), Instant::now(), Arc::new(()));
        tokio::select! {
            biased;
            () = instance.life.over() => None,
            outcome = timeout(patience, answer) => outcome.ok(),
        }
    }
}

/// Delivers the events of one kind concurrently. Pings are the exception: each starts after the previous one was
/// acknowledged.
async fn tell(world: Arc<World>, kind: Kind) {
    let mut all = tokio::task::JoinSet::new();
    for n in 0..EACH {
        sleep(world.dice.upto(Duration::from_secs(3))).await;
        let began = world.now();
        let told = Alike { kind, n, began }.told(Arc::clone(&world));
        if kind == Kind::Ping {
            told.await;
        } else {
            all.spawn(told);
        }
    }
    all.join_all().await;
}

fn schedule(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let world = runtime.block_on(async {
        fastrand::seed(seed);
        let world = World::new(seed);
        let monkey = tokio::spawn(World::monkey(world.clone()));
        let kinds = [Kind::SameId, Kind::SameContent, Kind::Ping];
        let told = kinds.map(|kind| tokio::spawn(tell(world.clone(), kind)));
        for told in told {
            told.await
                .unwrap_or_else(|_| panic!("seed {seed}: see above"));
        }
        monkey.await.unwrap();
        sleep(Duration::from_secs(20)).await;
        world
    });
    drop(runtime);
    check(seed, &world.held());
}

/// Checks that possible duplicates are flagged: among messages with equal content, at most one has no flag. Also checks
/// that an exact retry of an event with an id adds no message within the deduplication window.
fn check(seed: u64, held: &[StoredMessage]) {
    let mut plain = HashSet::new();
    let mut copies: HashMap<String, u64> = HashMap::new();
    for held in held {
        let context = held.message.attribute("hookgate").unwrap();
        let of = held.message.attribute("ce-source").unwrap();
        let id = held.message.attribute("ce-id").unwrap();
        let is_flagged = context.contains("possible-duplicate");
        assert!(
            is_flagged || plain.insert((of, id)),
            "seed {seed}: a second {id} without a flag"
        );
        assert_eq!(
            id.starts_with("evt_0~"),
            context.contains("same-id"),
            "seed {seed}: {id}"
        );
        let read: serde_json::Value = serde_json::from_str(context).unwrap();
        let Some(label) = read["id"].as_str().filter(|label| label.starts_with('d')) else {
            continue;
        };
        if let Some(before) = copies.insert(label.to_owned(), held.sent_at) {
            let apart = Duration::from_millis(held.sent_at - before);
            assert!(
                apart >= WINDOW,
                "seed {seed}: {label} is doubled, {apart:?} apart"
            );
        }
    }
}

#[test]
fn whatever_fails_no_event_is_taken_for_another() {
    let first = setting("CHAOS_FROM", 0);
    let seeds = setting("CHAOS_SEEDS", SEEDS);
    for seed in first..first + seeds {
        schedule(seed);
    }
}
