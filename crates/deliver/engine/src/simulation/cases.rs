//! Scenarios with hundreds of events, for the features that only a deep queue or a sustained load exercises.

use std::time::Duration;

use hookgate_interfaces::history::State;

use super::routes::{MOVABLE_DESTINATIONS, Rule, Sample, Table};
use super::scenario::{Action, Health, Scenario, Setup};
use super::trace::{Fact, actions};
use super::{arrivals, debts, simulate};

/// Returns a scenario without actions, in which the API's tenant has one destination.
fn scenario(workers: usize, max_in_flight: usize) -> Scenario {
    let setup = Setup {
        workers,
        has_api: true,
        max_in_flight,
        max_bytes: 64 << 20,
        max_receives: 100,
        latency: 10,
        interval: Duration::ZERO,
        has_second_queue: true,
        uses_410: false,
        max_age: None,
        table: Table {
            movable: [Rule::ALL, Rule::Unrouted, Rule::Unrouted],
            has_fixed: [false; 3],
            drops: false,
            skips: false,
        },
    };
    Scenario {
        seed: 1,
        setup,
        events: Vec::new(),
        actions: Vec::new(),
    }
}

impl Scenario {
    fn send(&mut self, count: usize, keys: usize, delay: Duration) {
        for _ in 0..count {
            let number = self.events.len();
            self.events.push(Sample {
                number,
                key: number % keys,
                class: "x",
                is_large: false,
            });
            self.actions.push((Action::Send(number), delay));
        }
    }

    fn add_action(&mut self, action: Action, seconds: u64) {
        self.actions.push((action, Duration::from_secs(seconds)));
    }

    /// Checks the trace like that of a seed, and returns the time of each arrival in milliseconds.
    fn arrival_times(&self) -> Vec<u128> {
        let trace = simulate(self);
        let check_result = debts::check(self, &trace).and_then(|()| arrivals::check(self, &trace));
        if let Err(violation) = check_result {
            panic!("{}", violation.problem);
        }
        let arrivals = trace
            .iter()
            .filter(|seen| matches!(seen.fact, Fact::Arrived { .. }));
        arrivals.map(|seen| seen.time).collect()
    }
}

#[test]
fn workers_share_a_destinations_rate_and_take_over_a_stopped_workers_share() {
    for (workers, keys) in [(3, 100), (3, 1), (1, 100)] {
        let mut scenario = scenario(workers, 20);
        scenario.setup.interval = Duration::from_millis(500);
        scenario.send(100, keys, Duration::ZERO);
        scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Up), 20);
        scenario.add_action(Action::Restart(0), 0);
        let times = scenario.arrival_times();
        let seconds = (times[99] - times[0]) / 1000;
        assert!(
            (46..=65).contains(&seconds),
            "{workers} workers, {keys} keys: {seconds} s"
        );
    }
}

#[test]
fn events_in_the_new_queue_wait_for_a_deep_old_queue_and_for_a_killed_worker() {
    for workers in [1, 3] {
        let mut scenario = scenario(workers, 1);
        scenario.setup.latency = 200;
        scenario.send(150, 2, Duration::ZERO);
        scenario.add_action(Action::MoveQueue, 0);
        scenario.send(10, 2, Duration::from_secs(1));
        for worker in 0..workers {
            scenario.add_action(Action::Kill(worker, None), 0);
        }
        scenario.send(10, 2, Duration::from_secs(1));
        // With this latency, one worker needs about two seconds for each held event.
        scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Up), 300);
        assert!(scenario.arrival_times().len() >= 170);
    }
}

#[test]
fn a_move_keeps_the_order_if_the_clock_was_set_back_before_it() {
    let mut scenario = scenario(1, 1);
    scenario.setup.latency = 200;
    scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Up), 1);
    scenario.send(30, 1, Duration::ZERO);
    scenario.add_action(Action::StepClock(-3600), 0);
    scenario.add_action(Action::MoveQueue, 0);
    scenario.send(3, 1, Duration::from_secs(1));
    scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Up), 120);
    assert_eq!(scenario.arrival_times().len(), 33);
}

#[test]
fn a_backlog_keeps_its_order_when_its_tenant_moves_to_another_queue_and_back() {
    let mut scenario = scenario(2, 20);
    scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Down), 0);
    for count in [9, 5] {
        scenario.send(count, 1, Duration::ZERO);
        scenario.add_action(Action::MoveQueue, 0);
        scenario.send(2, 1, Duration::from_secs(30));
    }
    assert_eq!(scenario.arrival_times().len(), 18);
}

#[test]
fn a_backlog_keeps_its_order_when_the_control_store_forgets_a_move() {
    let mut scenario = scenario(2, 20);
    scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Down), 1);
    for action in [Action::MoveQueue, Action::ForgetMoves, Action::MoveQueue] {
        scenario.add_action(action, 1);
        scenario.send(2, 1, Duration::from_secs(30));
        scenario.add_action(Action::Restart(0), 0);
    }
    assert_eq!(scenario.arrival_times().len(), 6);
}

#[test]
fn unmatched_events_wait_for_the_routes_of_a_changed_file() {
    for (workers, has_api) in [(1, false), (3, false), (3, true)] {
        let mut scenario = scenario(workers, 20);
        scenario.setup.has_api = has_api;
        scenario.setup.has_second_queue = false;
        scenario.setup.table.skips = true;
        let complete_table = scenario.setup.table;
        scenario.setup.table.movable[0] = Rule::Types("y", None);
        scenario.add_action(Action::SaveFile, 0);
        scenario.send(20, 3, Duration::from_secs(1));
        scenario.add_action(Action::Route(complete_table), 0);
        assert_eq!(scenario.arrival_times().len(), 20);
    }
}

#[test]
fn keys_that_an_outage_has_parked_continue_without_an_operator_or_a_new_event() {
    for (workers, keys) in [(1, 1), (1, 10), (3, 10)] {
        let mut scenario = scenario(workers, 20);
        scenario.setup.max_age = Some(Duration::from_secs(10));
        scenario.add_action(Action::SetHealth(MOVABLE_DESTINATIONS[0], Health::Down), 0);
        scenario.send(20, keys, Duration::from_secs(1));
        scenario.add_action(Action::Restart(0), 600);
        assert_eq!(scenario.arrival_times().len(), 20);
        let trace = simulate(&scenario);
        let parked_keys = trace
            .iter()
            .filter(|seen| matches!(seen.fact, Fact::Recorded(_, _, State::Parked)));
        assert_eq!(parked_keys.count(), keys);
        assert!(!actions(&trace).any(|action| matches!(action, Action::Command(..))));
    }
}
