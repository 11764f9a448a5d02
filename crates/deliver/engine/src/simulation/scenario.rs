//! Generates a scenario from a seed.
//!
//! Each seed uses only some kinds of actions. Most faults excuse a repeat or a delay, so a scenario with all of them would
//! check little besides the absence of losses.

use std::time::Duration;

use fastrand::Rng;
use hookgate_backlog::command::CommandKind;

use super::routes::{FIXED_DESTINATIONS, MOVABLE_DESTINATIONS, Rule, Sample, Table};
use crate::routing::tenant::TenantMode;

/// Returns the number of requests that an event causes at a destination.
pub fn item_count(event: usize, destination: &str) -> usize {
    match (destination, event % 4) {
        ("parts", 0) => 0,
        ("parts", _) => 3,
        _ => 1,
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Health {
    #[default]
    Up,
    Slow,
    Down,
    /// Down, with `Retry-After`.
    Overloaded,
    /// Responds with 429 and `Retry-After`, to the requests whose number is a multiple of this one.
    Limiting(usize),
    /// Rejects some of the events.
    Rejecting,
    /// Responds with 410 to some of the events.
    Gone,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    Send(usize),
    SetHealth(&'static str, Health),
    SetPaused(&'static str, bool),
    /// Changes the routes of all workers.
    Route(Table),
    /// Changes the routes of one worker, and of those that start later.
    RouteOne(usize, Table),
    /// Saves a configuration file that is not applied. The next change of the routes, or a start, replaces it.
    SaveFile,
    /// Stops a worker gracefully, and starts it again.
    Restart(usize),
    /// Kills a worker now, or after a number of writes. It then starts again.
    Kill(usize, Option<u32>),
    /// Suspends a worker after a number of writes.
    Suspend(usize, u32, Duration),
    /// Makes a worker's calls to the stores and the queue fail at random.
    FailCalls(usize, Duration),
    /// Moves the wall clock by this many seconds.
    StepClock(i64),
    /// Runs a command on all parked keys, at one destination or at all of them.
    Command(CommandKind, Option<&'static str>),
    /// `None` makes the tenant unknown.
    SetTenant(Option<TenantMode>),
    /// Moves the tenant to the other queue, unless it is still moving.
    MoveQueue,
    /// Restores the control store to before the first move.
    ForgetMoves,
}

impl Action {
    /// Returns whether the action can make a lease end while its holder is still running.
    pub fn breaks_leases(&self) -> bool {
        matches!(
            self,
            Self::Suspend(..) | Self::FailCalls(..) | Self::StepClock(1..)
        )
    }

    /// Returns whether a worker forgets its earlier routes.
    pub fn forgets_routes(&self) -> bool {
        matches!(
            self,
            Self::Kill(..) | Self::Restart(_) | Self::SetTenant(None)
        )
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub workers: usize,
    /// Whether the management API defines the tenant.
    pub has_api: bool,
    pub max_in_flight: usize,
    /// A small value leaves each destination only its minimum share.
    pub max_bytes: usize,
    pub max_receives: u32,
    pub latency: u64,
    /// The time between two requests of all workers to one destination, or zero for no limit.
    pub interval: Duration,
    /// Whether there is a separate queue.
    pub has_second_queue: bool,
    /// Whether destinations reject events with 410, which can pause them.
    pub uses_410: bool,
    /// The time after which a failing event is parked, until its destination recovers.
    pub max_age: Option<Duration>,
    pub table: Table,
}

pub struct Scenario {
    pub seed: u64,
    pub setup: Setup,
    pub events: Vec<Sample>,
    /// Each action with the time that passes after it.
    pub actions: Vec<(Action, Duration)>,
}

struct Generator {
    random: Rng,
    setup: Setup,
    table: Table,
}

/// Makes one kind of action.
type Maker = fn(&mut Generator) -> Action;

/// Each kind of action, with the percentage of seeds that use it and its weight in them.
const ACTION_KINDS: [(u8, usize, Maker); 11] = [
    (90, 4, Generator::random_health_action),
    (40, 2, |g| {
        Action::SetPaused(g.random_destination(), g.chance(70))
    }),
    (80, 3, |g| Action::Route(g.next_table())),
    (25, 3, |g| {
        Action::RouteOne(g.random_worker(), g.next_table())
    }),
    (15, 1, |g| Action::Restart(g.random_worker())),
    (30, 2, |g| {
        Action::Kill(g.random_worker(), g.pick([None, Some(0), Some(1), Some(4)]))
    }),
    (15, 2, |g| {
        Action::Suspend(g.random_worker(), g.random.u32(..4), g.random_duration())
    }),
    (15, 1, |g| {
        Action::FailCalls(g.random_worker(), g.random_duration())
    }),
    (15, 1, |g| {
        Action::StepClock(g.pick([-3600, -3600, -20, 60]))
    }),
    (35, 2, Generator::random_command),
    (60, 2, Generator::random_tenant_action),
];

impl Generator {
    fn pick<T, const N: usize>(&mut self, choices: [T; N]) -> T {
        self.random.choice(choices).unwrap()
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.random.u8(..100) < percent
    }

    fn random_worker(&mut self) -> usize {
        self.random.usize(..self.setup.workers)
    }

    fn random_duration(&mut self) -> Duration {
        Duration::from_secs(self.pick([3, 25]))
    }

    fn random_destination(&mut self) -> &'static str {
        let names = if self.chance(80) {
            MOVABLE_DESTINATIONS
        } else {
            FIXED_DESTINATIONS
        };
        self.pick(names)
    }

    fn random_health_action(&mut self) -> Action {
        use Health::{Down, Gone, Limiting, Overloaded, Rejecting, Slow, Up};
        let limiting = Limiting(self.pick([1, 3]));
        let rejecting = if self.setup.uses_410 { Gone } else { Rejecting };
        let health = self.pick([
            Up, Up, Slow, Down, Down, Overloaded, limiting, limiting, rejecting,
        ]);
        Action::SetHealth(self.random_destination(), health)
    }

    fn random_command(&mut self) -> Action {
        use CommandKind::{Drop, Retry, Skip, Stop};
        let kind = self.pick([Retry, Retry, Retry, Skip, Drop, Stop]);
        Action::Command(kind, self.chance(40).then(|| self.random_destination()))
    }

    fn random_tenant_action(&mut self) -> Action {
        if !self.setup.has_api {
            return self.random_health_action();
        }
        Action::SetTenant(match self.random.u8(..20) {
            0 => Some(TenantMode::Discard),
            1..4 => None,
            4..11 => Some(TenantMode::Hold),
            _ => Some(TenantMode::Deliver),
        })
    }

    fn random_rule(&mut self) -> Rule {
        match self.random.u8(..20) {
            0 => Rule::Removed,
            1..6 => Rule::Unrouted,
            6..9 => Rule::UNUSED,
            _ => {
                let filter = self.chance(20).then(|| self.random.usize(..2));
                Rule::Types(self.pick(["", "", "x", "y"]), filter)
            }
        }
    }

    fn next_table(&mut self) -> Table {
        let chosen_index = self.random.usize(..3);
        match self.random.u8(..20) {
            0 => self.table.drops ^= true,
            1..4 => self.table.movable = std::array::from_fn(|_| self.random_rule()),
            4..10 => self.table.movable[chosen_index] = self.random_rule(),
            _ => self
                .table
                .movable
                .swap(chosen_index, (chosen_index + 1) % 3),
        }
        self.table
    }
}

impl Scenario {
    pub fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let other_rule = random.choice([Rule::Unrouted, Rule::UNUSED, Rule::Types("y", None)]);
        let table = Table {
            movable: [Rule::ALL, other_rule.unwrap(), Rule::Unrouted],
            has_fixed: [random.bool(), random.bool(), random.u8(..3) == 0],
            drops: false,
            skips: seed % 2 == 1,
        };
        let mut setup = Setup {
            workers: random.usize(1..=3),
            has_api: random.bool(),
            max_in_flight: random.choice([1, 20, 20]).unwrap(),
            max_bytes: if seed.is_multiple_of(5) {
                2000
            } else {
                64 << 20
            },
            max_receives: random.choice([2, 5, 100]).unwrap(),
            latency: random.choice([2, 10, 60]).unwrap(),
            interval: Duration::from_millis(if seed % 7 == 3 { 20 } else { 0 }),
            has_second_queue: false,
            uses_410: matches!(seed % 10, 0 | 6),
            max_age: (seed % 11 == 4).then_some(Duration::from_secs(4)),
            table,
        };
        setup.has_second_queue = setup.has_api && seed.is_multiple_of(3);
        let mut generator = Generator {
            random,
            setup,
            table,
        };
        let mut scenario = Self {
            seed,
            setup,
            events: Vec::new(),
            actions: Vec::new(),
        };
        scenario.fill(&mut generator);
        if setup.has_second_queue {
            for _ in 0..2 {
                let insert_index = generator.random.usize(..=scenario.actions.len());
                scenario
                    .actions
                    .insert(insert_index, (Action::MoveQueue, Duration::ZERO));
            }
        }
        if seed % 10 == 5 {
            let insert_index = generator.random.usize(..=scenario.actions.len());
            scenario
                .actions
                .insert(insert_index, (Action::SaveFile, Duration::ZERO));
        }
        scenario
    }

    /// Adds an action, with a fault right after the first write that it causes. Random timing rarely hits that moment.
    fn add_interrupted_action(&mut self, generator: &mut Generator, action: Action, before: Table) {
        let worker = generator.random_worker();
        let one_second = Duration::from_secs(1);
        let is_change = before != generator.table;
        let fault = if is_change && generator.chance(70) {
            Some(Action::Suspend(worker, 0, generator.random_duration()))
        } else {
            let is_resumption = action == Action::SetTenant(Some(TenantMode::Deliver));
            (is_change || is_resumption).then_some(Action::Kill(worker, Some(0)))
        };
        self.actions
            .extend(fault.map(|fault| (fault, Duration::ZERO)));
        self.actions.push((action, one_second));
        if is_change && generator.chance(70) {
            generator.table = before;
            self.actions.push((Action::Route(before), 3 * one_second));
        }
    }

    fn fill(&mut self, generator: &mut Generator) {
        let enabled_kinds = ACTION_KINDS.iter().filter(|kind| generator.chance(kind.0));
        let action_makers: Vec<_> = enabled_kinds
            .flat_map(|(_, weight, make)| std::iter::repeat_n(make, *weight))
            .collect();
        let has_interruptions = generator.chance(20);
        let keys = generator.pick([1, 1, 2, 6]);
        // Route changes matter only while events are waiting.
        for name in MOVABLE_DESTINATIONS {
            if generator.chance(50) {
                let outage = Action::SetHealth(name, Health::Down);
                self.actions.push((outage, Duration::ZERO));
            }
        }
        for _ in 0..generator.random.usize(8..32) {
            let delay = Duration::from_millis(generator.pick([0, 5, 40, 300, 1500, 5000]));
            let action_maker = generator.random.choice(&action_makers);
            if let Some(make) = action_maker.filter(|_| generator.chance(60)) {
                let old_table = generator.table;
                let action = make(generator);
                if has_interruptions && generator.chance(60) {
                    self.add_interrupted_action(generator, action, old_table);
                } else {
                    self.actions.push((action, delay));
                }
                continue;
            }
            // A key record lists at most 16 types.
            let burst_size = if generator.chance(2) { 18 } else { 1 };
            for _ in 0..burst_size {
                let number = self.events.len();
                self.events.push(Sample {
                    number,
                    key: generator.random.usize(..keys),
                    class: generator.pick(["x", "y"]),
                    is_large: generator.chance(15),
                });
                self.actions
                    .push((Action::Send(number), delay / burst_size));
            }
        }
    }
}
