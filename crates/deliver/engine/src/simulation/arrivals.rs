//! Checks which requests each destination gets, in which order, how often and how soon.

use std::collections::BTreeMap;

use super::routes::{FIXED_DESTINATIONS, Rule, Sample, Table};
use super::scenario::{Action, Scenario};
use super::trace::{Fact, Observation, Violation, actions, violation};

/// The longest time in milliseconds that a healthy destination may wait for its next event. Each event before it can
/// wait a second for another destination.
const MAX_DELAY_MS: u128 = 8000;

/// The time in milliseconds within which a worker acts on a change of the routes.
const REACTION_TIME_MS: u128 = 3000;

/// A request that a destination has accepted. `start_index` and `index` are positions in the trace.
#[derive(Clone, Copy)]
struct Arrival<'a> {
    event: Sample,
    item: usize,
    at: &'a str,
    start_index: usize,
    index: usize,
}

impl Arrival<'_> {
    fn rank(&self) -> (usize, usize) {
        (self.event.number, self.item)
    }
}

fn loaded_tables(trace: &[Observation], process: Option<usize>) -> Vec<Table> {
    let loaded = trace.iter().filter_map(|seen| match seen.fact {
        Fact::Loaded(table) if process.is_none_or(|own| own == seen.process) => Some(table),
        _ => None,
    });
    let mut tables: Vec<_> = loaded.collect();
    tables.dedup();
    tables
}

/// Returns the number of changes of the routes, or 0 if they have not involved the arrival's destination.
fn count_route_changes(past: &[Observation], arrival: Arrival<'_>) -> usize {
    let tables = loaded_tables(past, None);
    let is_unchanged = |table: &Table| table.rule(arrival.at) == tables[0].rule(arrival.at);
    if tables.iter().all(is_unchanged) {
        0
    } else {
        tables.len() - 1
    }
}

fn is_command(action: &Action) -> bool {
    matches!(action, Action::Command(..))
}

fn is_partial_change(action: &Action) -> bool {
    matches!(action, Action::RouteOne(..))
}

/// Returns whether `arrival` may come after `later`, which is a later event of its key.
fn may_be_overtaken(past: &[Observation], arrival: Arrival<'_>, later: Arrival<'_>) -> bool {
    let has_action = |is_wanted: fn(&Action) -> bool| actions(past).any(is_wanted);
    let changes = count_route_changes(past, arrival);
    // An entry cannot precede a request that began before the change which hands it over.
    let is_moved_later = !loaded_tables(&past[later.start_index..], None).is_empty();
    let has_overlapping_changes =
        has_action(is_partial_change) || (changes > 1 && has_action(Action::forgets_routes));
    (changes > 0 && (is_moved_later || has_overlapping_changes || has_action(is_command) || has_action(Action::breaks_leases)))
        || past.iter().any(|seen| matches!(seen.fact, Fact::DeadLettered(event) if event == arrival.event.number || event == later.event.number))
        || past
            .iter()
            .any(|seen| seen.fact == Fact::Audited(arrival.event.number))
}

/// `line` holds the earlier arrivals of the key at the destination.
fn may_be_repeated(past: &[Observation], arrival: Arrival<'_>, line: &[Arrival<'_>]) -> bool {
    let has_action = |is_wanted: fn(&Action) -> bool| actions(past).any(is_wanted);
    let changes = count_route_changes(past, arrival);
    let overlaps = changes > 1
        || has_action(is_partial_change)
        || has_action(is_command)
        || has_action(Action::forgets_routes);
    // A kill repeats only the latest request.
    let kills = actions(past)
        .filter(|action| matches!(action, Action::Kill(..)))
        .count();
    let repeat_count = line
        .windows(2)
        .filter(|pair| pair[0].rank() == pair[1].rank())
        .count();
    let is_latest = line
        .last()
        .is_some_and(|last| last.rank() == arrival.rank());
    // It does so only if the delivery had yet to be recorded.
    let was_recorded = line.last().is_some_and(|last| {
        let removal = Fact::Removed(arrival.event.number, arrival.at.into());
        past[last.index..].iter().any(|seen| seen.fact == removal)
    });
    let is_dead_letter = past
        .iter()
        .any(|seen| matches!(seen.fact, Fact::DeadLettered(_)));
    (changes > 0 && overlaps)
        || has_action(Action::breaks_leases)
        || (repeat_count < kills && !was_recorded && (is_latest || is_dead_letter))
}

/// Returns whether an action can delay the events of every destination.
fn delays_all(action: &Action) -> bool {
    action.breaks_leases()
        || action.forgets_routes()
        || matches!(
            action,
            Action::SetTenant(_) | Action::StepClock(_) | Action::MoveQueue | Action::SaveFile
        )
}

fn is_late(trace: &[Observation], arrival: Arrival<'_>) -> bool {
    let past_trace = &trace[..arrival.index];
    let is_healthy = !actions(past_trace).any(|action| match action {
        Action::SetHealth(name, _) | Action::SetPaused(name, _) => *name == arrival.at,
        other => delays_all(other),
    });
    let last_progress = past_trace.iter().rfind(|seen| match &seen.fact {
        Fact::Performed(Action::Send(event)) | Fact::Acknowledged(event) => {
            *event <= arrival.event.number
        }
        Fact::Arrived { at, .. } => at == arrival.at,
        _ => false,
    });
    FIXED_DESTINATIONS.contains(&arrival.at)
        && is_healthy
        && trace[arrival.index].time > last_progress.unwrap().time + MAX_DELAY_MS
}

fn check_arrival(
    trace: &[Observation],
    arrival: Arrival<'_>,
    line: &[Arrival<'_>],
) -> Result<(), Violation> {
    let Arrival { event, at, .. } = arrival;
    let past_trace = &trace[..arrival.index];
    let own_tables = loaded_tables(
        &past_trace[..arrival.start_index],
        Some(trace[arrival.index].process),
    );
    let is_named = own_tables
        .last()
        .is_some_and(|table| matches!(table.rule(at), Rule::Types(..)));
    let is_wanted = loaded_tables(past_trace, None).iter().any(|table| {
        let may_be_undecided = event.is_large && !FIXED_DESTINATIONS.contains(&at);
        table.rule(at).matches(event) && (may_be_undecided || !table.rule(at).excludes(event))
    });
    let mut later_arrivals = line.iter().filter(|other| other.rank() > arrival.rank());
    let problem = if !is_named || !is_wanted {
        "without a route"
    } else if line.iter().any(|other| other.rank() == arrival.rank()) {
        if may_be_repeated(past_trace, arrival, line) {
            return Ok(());
        }
        "again"
    } else if later_arrivals.any(|later| !may_be_overtaken(past_trace, arrival, *later)) {
        "after a later event"
    } else if is_late(trace, arrival) {
        "late"
    } else {
        return Ok(());
    };
    violation(event.number, format!("reached `{at}` {problem}"))
}

/// Checks that a waiting entry was not to be handed over, whatever the health of its destination.
fn check_waiting(past: &[Observation], event: Sample, destination: &str) -> Result<(), Violation> {
    let loaded_at = |table| {
        past.iter()
            .rfind(|seen| seen.fact == Fact::Loaded(table))
            .unwrap()
            .time
    };
    if let [ref earlier @ .., before, after] = loaded_tables(past, None)[..]
        // A change that is undone before any worker has acted on it is no change.
        && !(earlier.iter().any(|table| table.matched(event) == after.matched(event)) && loaded_at(after) < loaded_at(before) + REACTION_TIME_MS)
        && after.rule(destination) != Rule::Removed
        && !before.replacements(&after, destination, event).is_empty()
        && !actions(past).any(|action| delays_all(action) || is_partial_change(action))
    {
        return violation(
            event.number,
            format!("was not handed over by `{destination}`"),
        );
    }
    Ok(())
}

pub fn check(scenario: &Scenario, trace: &[Observation]) -> Result<(), Violation> {
    let mut lines = BTreeMap::<_, Vec<_>>::new();
    for (index, seen) in trace.iter().enumerate() {
        match &seen.fact {
            Fact::Arrived {
                event,
                item,
                at,
                start_index,
            } => {
                let arrival = Arrival {
                    event: scenario.events[*event],
                    item: *item,
                    at,
                    start_index: *start_index,
                    index,
                };
                let line = lines.entry((at, arrival.event.key)).or_default();
                check_arrival(trace, arrival, line)?;
                line.push(arrival);
            }
            Fact::Waiting(event, destination) => {
                check_waiting(&trace[..index], scenario.events[*event], destination)?;
            }
            _ => {}
        }
    }
    Ok(())
}
