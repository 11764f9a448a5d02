//! Chaos tests of the real pipeline. Two gateway instances share an in-memory claim store and queue. Any backend call
//! may be rejected, delayed, or lost before or after it takes effect. Instances are killed and suspended, and providers
//! disconnect and retry.
//!
//! Each seed determines one schedule of faults. The tests use tokio's paused clock, which advances whenever all tasks
//! are idle. An event must be in the queue at the moment it is acknowledged. At the end, every event must be in the
//! queue in the promised order, and only once within the deduplication window. A second copy may appear only after the
//! window, and must be flagged as a possible duplicate.
//!
//! `CHAOS_SEEDS` sets the number of schedules, and `CHAOS_FROM` sets the first seed.

mod faulty;
mod provider;
mod similar_events;
mod without_faults;
pub(crate) mod world;

use std::collections::HashMap;
use std::time::Duration;

use hookgate_ingest::tenants::InFlightPolicy;
use hookgate_interfaces::queue::StoredMessage;
use hookgate_message::Message;
use provider::Story;
use world::{Tally, WINDOW, World};

/// The default number of schedules.
const DEFAULT_SEED_COUNT: u64 = 400;
/// The number of events in each schedule.
const EVENTS_PER_SEED: usize = 6;

fn env_number(name: &str, default: u64) -> u64 {
    let env_value = std::env::var(name).ok();
    env_value.map_or(default, |text| text.parse().unwrap())
}

#[test]
fn no_failure_loses_duplicates_or_reorders_an_event() {
    let first_seed = env_number("CHAOS_FROM", 0);
    let seeds = env_number("CHAOS_SEEDS", DEFAULT_SEED_COUNT);
    let mut total_tally = Tally::default();
    for seed in first_seed..first_seed + seeds {
        total_tally.add(&run_seed(seed));
    }
    println!("{seeds} schedules: {total_tally:?}");
    if seeds >= DEFAULT_SEED_COUNT {
        total_tally.assert_all_counters_nonzero();
    }
}

/// Runs the schedule for one seed to completion.
fn run_seed(seed: u64) -> Tally {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let (world, stories) = runtime.block_on(async {
        // Seed the global generator too, because the pauses between retries are randomized.
        fastrand::seed(seed);
        let world = World::new(seed);
        let monkey = tokio::spawn(World::run_chaos_monkey(world.clone()));
        let events: Vec<_> = (0..EVENTS_PER_SEED)
            .map(|n| tokio::spawn(provider::deliver_event(world.clone(), n)))
            .collect();
        let mut stories = Vec::new();
        for event in events {
            stories.push(
                event
                    .await
                    .unwrap_or_else(|_| panic!("seed {seed}: see above")),
            );
        }
        monkey.await.unwrap();
        // Let the remaining settle calls and other in-flight requests finish.
        tokio::time::sleep(Duration::from_secs(20)).await;
        (world, stories)
    });
    let calls = world.calls();
    // Dropping the runtime cancels the tasks of killed instances, wherever they were suspended.
    drop(runtime);
    assert_eq!(world.calls(), calls, "seed {seed}: a drop called a backend");
    let queued = world.queued_messages();
    if let Err(wrong) = check(&queued, &stories) {
        panic!(
            "seed {seed}: {wrong}\nrepeat: CHAOS_FROM={seed} CHAOS_SEEDS=1\n{stories:#?}\n{queued:#?}"
        );
    }
    let mut tally = world.tally();
    tally.second_messages = (queued.len() - stories.len()) as u64;
    tally
}

fn check(queued: &[StoredMessage], stories: &[Story]) -> Result<(), String> {
    let mut copies: HashMap<&str, Vec<&StoredMessage>> = HashMap::new();
    for queued in queued {
        let id = queued.message.attribute("ce-id").unwrap();
        copies.entry(id).or_default().push(queued);
    }
    for story in stories {
        let Some(copies) = copies.get(story.id.as_str()) else {
            return Err(format!("{} is lost", story.id));
        };
        check_one_copy_per_window(&story.id, copies)?;
    }
    check_order(&copies, stories)
}

fn check_one_copy_per_window(id: &str, copies: &[&StoredMessage]) -> Result<(), String> {
    for pair in copies.windows(2) {
        let interval = Duration::from_millis(pair[1].sent_at - pair[0].sent_at);
        if interval < WINDOW {
            return Err(format!("{id} is doubled, {interval:?} apart"));
        }
        if !is_flagged(&pair[1].message) {
            return Err(format!(
                "{id} is doubled without a flag, {interval:?} apart"
            ));
        }
        if pair[1].message.group_id != pair[0].message.group_id {
            return Err(format!("{id} is in two groups"));
        }
    }
    Ok(())
}

fn is_flagged(message: &Message) -> bool {
    let context = message.attribute("hookgate").unwrap();
    context.contains("possible-duplicate")
}

/// Checks the ordering guarantee: if one event's 2xx was sent before another event's first request arrived, the first
/// event precedes the second in their message group.
fn check_order(
    copies: &HashMap<&str, Vec<&StoredMessage>>,
    stories: &[Story],
) -> Result<(), String> {
    for earlier in stories {
        for later in stories {
            let earlier_copy = copies[earlier.id.as_str()][0];
            let later_copy = copies[later.id.as_str()][0];
            let is_order_guaranteed = earlier.acknowledged < later.started
                && earlier_copy.message.group_id == later_copy.message.group_id;
            if is_order_guaranteed && earlier_copy.sequence > later_copy.sequence {
                return Err(format!("{} stands behind {}", earlier.id, later.id));
            }
        }
    }
    Ok(())
}

fn random_policy(world: &World) -> InFlightPolicy {
    if world.dice.one_in(2) {
        InFlightPolicy::TakeOver
    } else {
        InFlightPolicy::Wait
    }
}
