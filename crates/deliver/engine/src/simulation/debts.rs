//! Checks that each event is routed, that its debt to each destination ends for a valid reason, and that the history is true.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_backlog::command::CommandKind;
use hookgate_interfaces::history::State;

use super::routes::{FIXED_DESTINATIONS, MOVABLE_DESTINATIONS, Rule, Sample, Table};
use super::scenario::{Action, Scenario, item_count};
use super::trace::{FOR_ALL, Fact, HELD, Observation, Violation, violation};
use crate::routing::tenant::TenantMode;

/// The model's knowledge of one event.
#[derive(Default)]
struct Account<'a> {
    /// The number of copies in each place.
    stored: BTreeMap<&'a str, usize>,
    arrived: BTreeSet<(&'a str, usize)>,
    history: BTreeMap<&'a str, State>,
    /// The tables that any worker has had since the event was sent.
    tables: Vec<Table>,
    is_acknowledged: bool,
    is_audited: bool,
}

impl Account<'_> {
    fn is_stored(&self, destination: &str) -> bool {
        self.stored
            .get(destination)
            .is_some_and(|copies| *copies > 0)
    }

    fn is_delivered(&self, event: Sample, destination: &str) -> bool {
        (0..item_count(event.number, destination))
            .all(|item| self.arrived.contains(&(destination, item)))
    }

    fn is_excluded(&self, event: Sample, destination: &str) -> bool {
        (self.tables.iter()).any(|table| table.rule(destination).excludes(event))
    }

    /// Returns whether a destination has the event, will get it, or does not want it.
    fn is_covered(&self, event: Sample, destination: &str) -> bool {
        self.is_stored(destination)
            || self.is_delivered(event, destination)
            || self.is_excluded(event, destination)
    }

    /// Like [`Self::is_covered`], but an entry that has been removed counts too. Its removal was checked by itself.
    fn was_covered(&self, event: Sample, destination: &str) -> bool {
        self.stored.contains_key(destination) || self.is_covered(event, destination)
    }

    /// Checks that an event which has left the queue and the unrouted places has been routed by some table.
    fn check_routing(&self, event: Sample) -> Result<(), Violation> {
        let is_pending = !self.is_acknowledged || self.is_stored(HELD) || self.is_stored(FOR_ALL);
        let is_routed = self.tables.iter().any(|table| {
            let matched_names = table.matched(event);
            (table.drops || table.skips(event) || !matched_names.is_empty())
                && matched_names
                    .iter()
                    .all(|name| self.was_covered(event, name))
        });
        if is_pending || is_routed || self.is_audited {
            return Ok(());
        }
        violation(event.number, "was not stored for all of its destinations")
    }

    fn check_end(&self, event: Sample) -> Result<(), Violation> {
        for destination in self.tables[0].matched(event) {
            if FIXED_DESTINATIONS.contains(&destination)
                && !self.is_audited
                && !self.is_covered(event, destination)
            {
                return violation(event.number, format!("is lost at `{destination}`"));
            }
        }
        Ok(())
    }

    fn check_history(&self, event: Sample) -> Result<(), Violation> {
        for destination in MOVABLE_DESTINATIONS
            .into_iter()
            .chain(FIXED_DESTINATIONS)
            .chain([HELD, FOR_ALL])
        {
            let has_arrived = self.arrived.iter().any(|(at, _)| *at == destination);
            let state = self.history.get(destination);
            let is_true = match state {
                Some(State::Delivered) => has_arrived || self.is_audited,
                Some(State::Waiting | State::Parked | State::Queued) => false,
                _ if has_arrived && FIXED_DESTINATIONS.contains(&destination) => self.is_audited,
                Some(State::Filtered) if [HELD, FOR_ALL].contains(&destination) => {
                    self.tables.iter().any(|table| table.skips(event))
                }
                Some(State::Filtered) => self.is_covered(event, destination),
                Some(State::Dropped | State::Rerouted) => true,
                None => destination == FOR_ALL || !self.stored.contains_key(destination),
            };
            if !is_true {
                let problem = format!("has the state {state:?} at `{destination}` in the history");
                return violation(event.number, problem);
            }
        }
        Ok(())
    }
}

#[derive(Default)]
struct Ledger<'a> {
    accounts: Vec<Account<'a>>,
    /// The tables that each process has loaded, in order.
    loaded: BTreeMap<usize, Vec<Table>>,
    has_command: bool,
    /// The tables that a retry may have applied: those in use at its time, and those with which workers have started since.
    retried: Vec<Table>,
}

impl Ledger<'_> {
    fn current_tables(&self) -> Vec<Table> {
        self.loaded.values().map(|all| all[all.len() - 1]).collect()
    }

    fn may_remove(&self, event: Sample, destination: &str, process: usize) -> bool {
        let account = &self.accounts[event.number];
        // The verdict of a filter is final once the event is routed. Only a large event is filtered later.
        let is_filtered = event.is_large && account.is_excluded(event, destination);
        if account.is_delivered(event, destination) || account.is_audited || is_filtered {
            return true;
        }
        let tables = self.loaded.get(&process).map_or(&[][..], Vec::as_slice);
        let is_covered_elsewhere = MOVABLE_DESTINATIONS
            .iter()
            .any(|other| account.is_covered(event, other));
        let is_retried = |table: &Table| {
            let rule = table.rule(destination);
            let is_requested = self
                .retried
                .iter()
                .any(|table| !table.rule(destination).matches(event));
            let is_dropped = is_requested && (table.drops || rule == Rule::Removed);
            self.has_command && !rule.matches(event) && (is_covered_elsewhere || is_dropped)
        };
        let is_handed_over = (1..tables.len()).any(|index| {
            let added_names = tables[index - 1].replacements(&tables[index], destination, event);
            let is_still_routed = |name: &&&str| {
                (tables[index..].iter()).all(|table| table.rule(name).matches(event))
            };
            !added_names.is_empty()
                && added_names
                    .iter()
                    .filter(is_still_routed)
                    .all(|name| account.was_covered(event, name))
        });
        (is_handed_over && is_covered_elsewhere) || account.tables.iter().any(is_retried)
    }
}

/// Applies a step to an event's states as the history store does.
fn apply_step<'a>(states: &mut BTreeMap<&'a str, State>, destination: &'a str, state: State) {
    if destination != FOR_ALL || state == State::Rerouted {
        states.retain(|destination, state| *destination != FOR_ALL || state.is_final());
        if destination == FOR_ALL {
            return;
        }
    } else if state == State::Dropped {
        for other in states.values_mut().filter(|other| !other.is_final()) {
            *other = state;
        }
    }
    let current_state = states.entry(destination).or_insert(state);
    if state.replaces(*current_state) {
        *current_state = state;
    }
}

pub fn check(scenario: &Scenario, trace: &[Observation]) -> Result<(), Violation> {
    let mut ledger = Ledger::default();
    let mut is_deleted = false;
    let mut has_forgotten = false;
    let mut routing = Ok(());
    for seen in trace {
        match &seen.fact {
            Fact::Invalid(event, problem) => {
                return Err(Violation {
                    event: *event,
                    problem: problem.clone(),
                });
            }
            // A deleted tenant is owed nothing, and its history is erased.
            _ if is_deleted => continue,
            Fact::Performed(Action::SetTenant(Some(TenantMode::Discard))) => is_deleted = true,
            Fact::Performed(Action::Command(kind, _)) => {
                ledger.has_command = true;
                if *kind == CommandKind::Retry {
                    ledger.retried.extend(ledger.current_tables());
                }
            }
            Fact::Performed(Action::SetTenant(None)) => has_forgotten = true,
            Fact::Performed(Action::Send(_)) => ledger.accounts.push(Account {
                tables: ledger.current_tables(),
                ..Account::default()
            }),
            Fact::Loaded(table) => {
                if !ledger.retried.is_empty()
                    && (has_forgotten || !ledger.loaded.contains_key(&seen.process))
                {
                    ledger.retried.push(*table);
                }
                ledger.loaded.entry(seen.process).or_default().push(*table);
                for account in &mut ledger.accounts {
                    account.tables.push(*table);
                }
            }
            _ => {}
        }
        let Some(event) = seen.fact.event().map(|number| scenario.events[number]) else {
            continue;
        };
        let account = &mut ledger.accounts[event.number];
        match &seen.fact {
            Fact::Acknowledged(_) => account.is_acknowledged = true,
            Fact::Audited(_) => account.is_audited = true,
            Fact::Arrived { at, item, .. } => _ = account.arrived.insert((at, *item)),
            Fact::Recorded(_, destination, state) => {
                apply_step(&mut account.history, destination, *state);
            }
            Fact::Stored(_, destination) => *account.stored.entry(destination).or_default() += 1,
            Fact::Removed(_, destination) => *account.stored.entry(destination).or_default() -= 1,
            _ => {}
        }
        if matches!(seen.fact, Fact::Acknowledged(_) | Fact::Removed(..)) {
            routing = routing.and_then(|()| account.check_routing(event));
        }
        if let Fact::Removed(_, destination) = &seen.fact
            && ![HELD, FOR_ALL].contains(&destination.as_str())
            && !ledger.may_remove(event, destination, seen.process)
        {
            let problem = format!("was discarded at `{destination}` after {} ms", seen.time);
            return violation(event.number, problem);
        }
    }
    let accounts = || (ledger.accounts.iter().zip(&scenario.events)).filter(|_| !is_deleted);
    accounts().try_for_each(|(account, event)| account.check_end(*event))?;
    routing?;
    accounts().try_for_each(|(account, event)| account.check_history(*event))
}
