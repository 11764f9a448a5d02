//! Checks the queue after a chaos run against the journal of responses that the providers saw.

use std::collections::HashMap;

use bytes::Bytes;

use super::super::site::Message;
use super::plan::Event;
use super::providers::EventLog;

/// The result of checking the queue.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The number of events that got a 2xx but have no message.
    pub lost: usize,
    /// The number of duplicate messages.
    pub duplicated: usize,
    /// The number of event pairs to which the ordering guarantee applies.
    pub ordered_pairs: usize,
    /// A description of every violated guarantee.
    pub errors: Vec<String>,
}

impl Verdict {
    /// Checks the queue's messages, given in queue order, against the events and their journal entries.
    pub fn evaluate(events: &[(Event, Bytes)], seen: &[EventLog], queue: &[Message]) -> Self {
        let mut by_event: HashMap<(&str, &str), Vec<&Message>> = HashMap::new();
        for message in queue {
            let key = (message.source.as_str(), message.id.as_str());
            by_event.entry(key).or_default().push(message);
        }
        let mut verdict = Self::default();
        let mut first_copies = Vec::new();
        for ((event, body), seen) in events.iter().zip(seen) {
            let queued = by_event.remove(&(event.source(), event.id.as_str()));
            let queued = queued.unwrap_or_default();
            verdict.check_copy_count(event, seen, queued.len());
            let first = queued.first().copied();
            verdict
                .errors
                .extend(first.and_then(|message| check_unaltered(event, body, message)));
            first_copies.push(first);
        }
        let never_sent_errors = by_event.keys().map(|key| format!("{key:?} was never sent"));
        verdict.errors.extend(never_sent_errors);
        verdict.check_order(events, seen, &first_copies);
        verdict
    }

    fn check_copy_count(&mut self, event: &Event, seen: &EventLog, times: usize) {
        let id = &event.id;
        if times == 0 && seen.acknowledged.is_some() {
            self.lost += 1;
            self.errors.push(format!("{id} is LOST: it got a 2xx"));
        }
        if times > 1 {
            self.duplicated += times - 1;
            self.errors
                .push(format!("{id} is in the queue {times} times"));
        }
    }

    /// Checks the ordering guarantee: if one event's 2xx was read before another event's first request started, the
    /// first event precedes the second in their message group.
    fn check_order(
        &mut self,
        events: &[(Event, Bytes)],
        seen: &[EventLog],
        first_messages: &[Option<&Message>],
    ) {
        let events_with_logs = || events.iter().zip(seen).zip(first_messages);
        for (((one, _), seen_one), first) in events_with_logs() {
            for (((other, _), seen_other), second) in events_with_logs() {
                let (Some(first), Some(second)) = (first, second) else {
                    continue;
                };
                let is_group = (one.is_letter, &one.group) == (other.is_letter, &other.group);
                if is_group != (first.group == second.group) {
                    self.errors
                        .push(format!("{} and {}: wrong groups", one.id, other.id));
                }
                let is_ordered = matches!((seen_one.acknowledged, seen_other.first_sent),
                    (Some(read), Some(sent)) if read < sent);
                if !is_group || !is_ordered {
                    continue;
                }
                self.ordered_pairs += 1;
                if first.position > second.position {
                    self.errors
                        .push(format!("{} comes after {}", one.id, other.id));
                }
            }
        }
    }
}

fn check_unaltered(event: &Event, body: &Bytes, message: &Message) -> Option<String> {
    if message.body.as_bytes() != &body[..] {
        return Some(format!("{} has another body", event.id));
    }
    // The whole run fits in the deduplication window, so no message should be flagged as a possible duplicate.
    message
        .is_flagged()
        .then(|| format!("{} is flagged", event.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: &str) -> Event {
        Event {
            id: id.into(),
            group: "g".into(),
            is_letter: false,
            copies: 1,
        }
    }

    fn message(id: &str, position: u128) -> Message {
        Message {
            position,
            group: "acme.orders.g".into(),
            id: id.into(),
            source: "orders".into(),
            head: serde_json::Value::Null,
            body: "body".into(),
        }
    }

    fn describe_errors(queue: &[Message]) -> (usize, usize, String) {
        let event_log = |sent, read| EventLog {
            first_sent: Some(sent),
            acknowledged: Some(read),
            successes: 1,
        };
        let verdict = Verdict::evaluate(
            &[event("a"), event("b")].map(|event| (event, Bytes::from("body"))),
            &[event_log(0, 1), event_log(2, 3)],
            queue,
        );
        assert!(queue.len() < 2 || verdict.ordered_pairs == 1);
        (verdict.lost, verdict.duplicated, verdict.errors.join("; "))
    }

    #[test]
    fn lost_duplicated_reordered_and_altered_events_are_detected() {
        let a = message("a", 1);
        let b = message("b", 2);
        assert_eq!(
            describe_errors(&[a.clone(), b.clone()]),
            (0, 0, String::new())
        );
        let loss_report = describe_errors(std::slice::from_ref(&a));
        assert!(
            loss_report.0 == 1 && loss_report.2.contains("b is LOST"),
            "{loss_report:?}"
        );
        let duplicate_report = describe_errors(&[a.clone(), b.clone(), message("b", 3)]);
        assert!(
            duplicate_report.1 == 1 && duplicate_report.2.contains("2 times"),
            "{duplicate_report:?}"
        );
        let reorder_report = describe_errors(&[message("a", 3), b.clone()]);
        assert!(
            reorder_report.2.contains("a comes after b"),
            "{reorder_report:?}"
        );
        let group = Message {
            group: "acme.orders.h".into(),
            ..b.clone()
        };
        assert!(
            describe_errors(&[a.clone(), group])
                .2
                .contains("wrong groups")
        );
        let body = Message {
            body: "other".into(),
            ..b.clone()
        };
        assert!(
            describe_errors(&[a.clone(), body])
                .2
                .contains("another body")
        );
        let head = serde_json::json!({ "flags": ["possible-duplicate"] });
        let flagged = Message { head, ..b.clone() };
        assert!(describe_errors(&[a.clone(), flagged]).2.contains("flagged"));
        assert!(
            describe_errors(&[a, b, message("c", 3)])
                .2
                .contains("never sent")
        );
    }
}
