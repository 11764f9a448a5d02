//! Compares the events that the application processed (its effects) with the events that the gateway acknowledged.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;

/// The events of each ordering key, as `SOURCE ID`, in the order in which they must be processed.
pub type Keys = BTreeMap<String, Vec<String>>;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Count {
    pub effects: usize,
    pub lost: usize,
    pub duplicated: usize,
    /// The number of events that were processed after a later event of the same key.
    pub out_of_order: usize,
    /// The number of processed events that were never acknowledged, such as a forged one.
    pub unexpected: usize,
}

impl Count {
    pub fn from_effects(effects: &[String], accepted_events: &Keys) -> Self {
        let mut positions = HashMap::new();
        for (key, events) in accepted_events {
            positions.extend(
                events
                    .iter()
                    .enumerate()
                    .map(|(n, event)| (event, (key, n))),
            );
        }
        let mut count = Self {
            effects: effects.len(),
            ..Self::default()
        };
        let mut seen_effects = HashSet::new();
        let mut latest = HashMap::new();
        for effect in effects {
            match positions.get(effect) {
                None => count.unexpected += 1,
                Some(_) if !seen_effects.insert(effect) => count.duplicated += 1,
                Some(&(key, position)) => {
                    let latest = latest.entry(key).or_insert(position);
                    count.out_of_order += usize::from(position < *latest);
                    *latest = position.max(*latest);
                }
            }
        }
        count.lost = positions.len() - seen_effects.len();
        count
    }

    /// Adds the errors that occurred before the queue: any difference between the number of queued events and
    /// `accepted`, the number of events that got a 2xx.
    pub fn with_accepted(mut self, accepted: usize) -> Self {
        let queued = self.effects + self.lost - self.duplicated - self.unexpected;
        self.lost += accepted.saturating_sub(queued);
        self.unexpected += queued.saturating_sub(accepted);
        self
    }

    /// Returns whether every event was processed exactly once and in order, and nothing else was processed.
    pub fn is_exact(&self) -> bool {
        self.lost + self.duplicated + self.out_of_order + self.unexpected == 0
    }
}

impl fmt::Display for Count {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} processed: ", self.effects)?;
        if self.is_exact() {
            return out.write_str("each exactly once, in order");
        }
        write!(
            out,
            "{} lost, {} duplicated, {} out of order, {} never accepted",
            self.lost, self.duplicated, self.out_of_order, self.unexpected
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_effects(effects: &str) -> String {
        let split_words = |text: &str| {
            text.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        let accepted_events = Keys::from([
            ("a".into(), split_words("a1 a2 a3")),
            ("b".into(), split_words("b1")),
        ]);
        Count::from_effects(&split_words(effects), &accepted_events).to_string()
    }

    #[test]
    fn interleaved_effects_of_different_keys_are_not_a_violation() {
        for effects in ["a1 b1 a2 a3", "b1 a1 a2 a3", "a1 a2 a3 b1"] {
            assert_eq!(
                count_effects(effects),
                "4 processed: each exactly once, in order"
            );
        }
    }

    #[test]
    fn each_kind_of_violation_is_counted() {
        for (effects, expected) in [
            (
                "",
                "0 processed: 4 lost, 0 duplicated, 0 out of order, 0 never accepted",
            ),
            (
                "a1 a3 b1",
                "3 processed: 1 lost, 0 duplicated, 0 out of order, 0 never accepted",
            ),
            (
                "a1 a2 a3 b1 a1",
                "5 processed: 0 lost, 1 duplicated, 0 out of order, 0 never accepted",
            ),
            (
                "a3 a1 b1 a2",
                "4 processed: 0 lost, 0 duplicated, 2 out of order, 0 never accepted",
            ),
            (
                "a1 a2 a3 b1 x",
                "5 processed: 0 lost, 0 duplicated, 0 out of order, 1 never accepted",
            ),
            (
                "a1 a2 a2 b1",
                "4 processed: 1 lost, 1 duplicated, 0 out of order, 0 never accepted",
            ),
        ] {
            assert_eq!(count_effects(effects), expected);
        }
    }
}
