//! Checks the queue after a crash run against the journal of responses that the providers saw.

use std::collections::{BTreeMap, HashMap, HashSet};

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::provider_id;
use hookgate_tests::provider::Response;
use serde_json::Value;

use super::plan::Event;
use super::provider::EventLog;

/// The fields of a queue message that these checks need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    source: String,
    id: String,
    group: String,
    delivery: String,
    body: String,
}

impl Message {
    /// Parses a message from the admin listener's JSON.
    pub fn from_event(event: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let attributes = &event["attributes"];
        let head: Value = serde_json::from_str(&text(&attributes["hookgate"])).unwrap_or_default();
        let source = text(&attributes["ce-source"]);
        let id = provider_id(attributes);
        Self {
            source: source.rsplit('/').next().unwrap_or_default().to_owned(),
            // The id may be followed by `~` and the body's digest.
            id: id.split('~').next().unwrap_or_default().to_owned(),
            group: text(&event["group_id"]),
            delivery: text(&head["delivery"]),
            body: text(&event["body"]),
        }
    }

    /// Returns whether this message belongs to `event`.
    pub fn belongs_to(&self, event: &Event) -> bool {
        (self.source.as_str(), self.id.as_str()) == (event.source, event.id.as_str())
    }
}

/// Returns a description of every violated guarantee.
pub fn violations(events: &[Event], seen: &[EventLog], queue: &[Message]) -> Vec<String> {
    let mut positions: HashMap<(&str, &str), Vec<usize>> = HashMap::new();
    for (position, message) in queue.iter().enumerate() {
        let key = (message.source.as_str(), message.id.as_str());
        positions.entry(key).or_default().push(position);
    }
    let mut errors = Vec::new();
    let mut first_positions = Vec::new();
    for (event, seen) in events.iter().zip(seen) {
        let positions = positions
            .remove(&(event.source, event.id.as_str()))
            .unwrap_or_default();
        errors.extend(check_copy_count(event, seen, positions.len()));
        let first = positions.first().copied();
        errors.extend(first.and_then(|position| check_unaltered(event, seen, &queue[position])));
        errors.extend(check_consistent_responses(event, seen));
        first_positions.push(first);
    }
    errors.extend(
        positions
            .keys()
            .map(|key| format!("{key:?} is in the queue and was never sent")),
    );
    errors.extend(check_groups(events, &first_positions, queue));
    errors.extend(check_order(events, seen, &first_positions));
    errors
}

fn name(event: &Event) -> String {
    format!("{} {}", event.source, event.id)
}

fn check_copy_count(event: &Event, seen: &EventLog, times: usize) -> Option<String> {
    let event = name(event);
    match times {
        0 if seen.acknowledged.is_some() => Some(format!("{event} is LOST: it got a 2xx")),
        0 | 1 => None,
        _ => Some(format!("{event} is in the queue {times} times")),
    }
}

/// Checks that the message has the event's original body and comes from the delivery that every response names.
fn check_unaltered(event: &Event, seen: &EventLog, message: &Message) -> Option<String> {
    if message.body.as_bytes() != &event.signed.body[..] {
        return Some(format!("{} has another body in the queue", name(event)));
    }
    let success = seen.successes.first()?;
    let response_body: Value = serde_json::from_slice(&success.body).unwrap_or_default();
    (response_body["delivery_id"] != message.delivery.as_str()).then(|| {
        format!(
            "{}: the answer is of another delivery than the message",
            name(event)
        )
    })
}

/// Checks that all 2xx responses for an event have the same body, and that all but the first are marked as duplicates.
fn check_consistent_responses(event: &Event, seen: &EventLog) -> Option<String> {
    let bodies: HashSet<_> = seen
        .successes
        .iter()
        .map(|response| &response.body)
        .collect();
    let is_expected =
        |response: &Response| response.status == if response.duplicate { 200 } else { 202 };
    let non_duplicate_count = seen
        .successes
        .iter()
        .filter(|response| !response.duplicate)
        .count();
    if bodies.len() <= 1 && non_duplicate_count <= 1 && seen.successes.iter().all(is_expected) {
        return None;
    }
    Some(format!(
        "{} got answers that do not agree: {:?}",
        name(event),
        seen.successes
    ))
}

fn check_groups(events: &[Event], positions: &[Option<usize>], queue: &[Message]) -> Vec<String> {
    let mut keys_by_group: BTreeMap<&str, HashSet<(&str, &str)>> = BTreeMap::new();
    let mut groups_by_key: BTreeMap<(&str, &str), HashSet<&str>> = BTreeMap::new();
    for (event, position) in events.iter().zip(positions) {
        let Some(position) = position else { continue };
        let group = (event.source, event.group.as_str());
        let queued = queue[*position].group.as_str();
        keys_by_group.entry(queued).or_default().insert(group);
        groups_by_key.entry(group).or_default().insert(queued);
    }
    let mixed_groups = keys_by_group.iter().filter(|(_, groups)| groups.len() > 1);
    let split_keys = groups_by_key.iter().filter(|(_, groups)| groups.len() > 1);
    mixed_groups
        .map(|group| format!("groups meet: {group:?}"))
        .chain(split_keys.map(|key| format!("a group is split: {key:?}")))
        .collect()
}

/// Checks the ordering guarantee: if one event's 2xx was read before another event's first request started, the first
/// event precedes the second in their message group.
fn check_order(events: &[Event], seen: &[EventLog], positions: &[Option<usize>]) -> Vec<String> {
    let mut errors = Vec::new();
    for (a, first) in events.iter().enumerate() {
        for (b, second) in events.iter().enumerate() {
            let same_group = first.source == second.source && first.group == second.group;
            let was_acknowledged_first = matches!(
                (seen[a].acknowledged, seen[b].first_sent),
                (Some(acknowledged), Some(sent)) if acknowledged < sent
            );
            let is_in_order = !matches!((positions[a], positions[b]), (Some(a), Some(b)) if a >= b);
            if same_group && was_acknowledged_first && !is_in_order {
                let first = name(first);
                let second = name(second);
                errors.push(format!(
                    "{first} was acknowledged before {second} was sent, and follows it"
                ));
            }
        }
    }
    errors
}

/// Counts the pairs of events to which the ordering guarantee applies. With no such pairs, the order check proves
/// nothing.
pub fn ordered_pairs(events: &[Event], seen: &[EventLog]) -> usize {
    let events_with_logs = || events.iter().zip(seen);
    let must_precede = |(a, first): (&Event, &EventLog), (b, second): (&Event, &EventLog)| {
        a.source == b.source
            && a.group == b.group
            && matches!((first.acknowledged, second.first_sent), (Some(x), Some(y)) if x < y)
    };
    events_with_logs()
        .map(|first| {
            events_with_logs()
                .filter(|second| must_precede(first, *second))
                .count()
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use hookgate_tests::provider::Signed;

    use super::*;

    fn event(id: &str) -> Event {
        Event {
            source: "orders",
            id: id.into(),
            group: "customer-1".into(),
            signed: Signed::post("run/orders", &[], id.to_owned()),
        }
    }

    fn event_log(sent: u64, acknowledged: u64, delivery: &str) -> EventLog {
        EventLog {
            first_sent: Some(sent),
            acknowledged: Some(acknowledged),
            successes: vec![Response {
                headers: http::HeaderMap::new(),
                status: 202,
                duplicate: false,
                retry_after: None,
                body: format!(r#"{{"delivery_id":"{delivery}"}}"#).into(),
            }],
        }
    }

    fn message(id: &str, delivery: &str) -> Message {
        Message {
            source: "orders".into(),
            id: id.into(),
            group: "run.orders.customer-1".into(),
            delivery: delivery.into(),
            body: id.into(),
        }
    }

    /// Returns the violations that are reported for this queue, given that event `a` was acknowledged before `b` was
    /// sent.
    fn describe_errors(queue: &[Message]) -> String {
        let events = [event("a"), event("b")];
        let event_logs = [event_log(0, 1, "d-a"), event_log(2, 3, "d-b")];
        violations(&events, &event_logs, queue).join("; ")
    }

    #[test]
    fn every_kind_of_violation_is_detected() {
        let a = message("a", "d-a");
        let b = message("b", "d-b");
        let other_group = Message {
            group: "run.orders.customer-2".into(),
            ..b.clone()
        };
        let other_body = Message {
            body: "c".into(),
            ..b.clone()
        };
        assert_eq!(describe_errors(&[a.clone(), b.clone()]), "");
        for (queue, verdict) in [
            (vec![a.clone()], "orders b is LOST"),
            (
                vec![a.clone(), b.clone(), b.clone()],
                "orders b is in the queue 2 times",
            ),
            (
                vec![b.clone(), a.clone()],
                "orders a was acknowledged before orders b was sent",
            ),
            (vec![a.clone(), b, message("c", "d-c")], "was never sent"),
            (vec![a.clone(), message("b", "d-x")], "of another delivery"),
            (vec![a.clone(), other_group], "a group is split"),
            (vec![a, other_body], "another body"),
        ] {
            let output = describe_errors(&queue);
            assert!(output.contains(verdict), "{output:?} is not {verdict:?}");
        }
    }

    #[test]
    fn inconsistent_responses_are_detected() {
        let mut accepted_twice = event_log(0, 1, "d-a");
        accepted_twice
            .successes
            .extend(event_log(0, 1, "d-a").successes);
        let queue = [message("a", "d-a")];
        let output = violations(&[event("a")], &[accepted_twice], &queue).join("; ");
        assert_contains(&output, "answers that do not agree");
    }
}
