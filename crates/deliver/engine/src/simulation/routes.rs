//! The route tables of the simulation. Their meaning is defined here without the engine's code.

use std::fmt;

/// An event. Its type consists of its class and its number.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    pub number: usize,
    pub key: usize,
    pub class: &'static str,
    pub is_large: bool,
}

/// The destinations whose routes change.
pub const MOVABLE_DESTINATIONS: [&str; 3] = ["a", "b", "c"];

/// The destinations whose routes never change. `billing` has a filter, and `parts` splits its events.
pub const FIXED_DESTINATIONS: [&str; 3] = ["archive", "billing", "parts"];

/// The route of one destination.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// The destination is not configured.
    Removed,
    /// No route names the destination.
    Unrouted,
    /// The route matches the types with this prefix. Its filter, if any, passes the events with this parity.
    Types(&'static str, Option<usize>),
}

impl Rule {
    pub const ALL: Self = Self::Types("", None);
    pub const UNUSED: Self = Self::Types("unused", None);

    pub fn matches(self, event: Sample) -> bool {
        matches!(self, Self::Types(prefix, _) if event.class.starts_with(prefix))
    }

    pub fn excludes(self, event: Sample) -> bool {
        self.matches(event)
            && matches!(self, Self::Types(_, Some(parity)) if parity != event.number % 2)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Table {
    pub movable: [Rule; 3],
    pub has_fixed: [bool; 3],
    /// Whether a route with `to = []` matches every event.
    pub drops: bool,
    /// Whether `unmatched` is `skip`.
    pub skips: bool,
}

impl Table {
    pub fn rules(&self) -> impl Iterator<Item = (&'static str, Rule)> + use<> {
        let rules = [Rule::ALL, Rule::Types("", Some(1)), Rule::ALL];
        let fixed_rules = FIXED_DESTINATIONS
            .into_iter()
            .zip(rules)
            .zip(self.has_fixed);
        let fixed_rules = fixed_rules.filter_map(|(rule, exists)| exists.then_some(rule));
        MOVABLE_DESTINATIONS
            .into_iter()
            .zip(self.movable)
            .chain(fixed_rules)
    }

    pub fn rule(&self, destination: &str) -> Rule {
        let matching_rule = self.rules().find(|(name, _)| *name == destination);
        matching_rule.map_or(Rule::Removed, |(_, rule)| rule)
    }

    pub fn matched(&self, event: Sample) -> Vec<&'static str> {
        let matching_rules = self.rules().filter(|(_, rule)| rule.matches(event));
        matching_rules.map(|(name, _)| name).collect()
    }

    /// Returns whether an event is skipped, because only other types have routes.
    pub fn skips(&self, event: Sample) -> bool {
        self.skips
            && !self.drops
            && self.matched(event).is_empty()
            && self
                .rules()
                .any(|(_, rule)| matches!(rule, Rule::Types(..)))
    }

    /// Returns the destinations with which the change to `next` replaces `destination` for an event.
    pub fn replacements(&self, next: &Self, destination: &str, event: Sample) -> Vec<&'static str> {
        let is_removed =
            self.rule(destination).matches(event) && !next.rule(destination).matches(event);
        let mut added_names = next.matched(event);
        added_names.retain(|name| is_removed && !self.rule(name).matches(event));
        added_names
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let routes = self.rules().filter_map(|(name, rule)| match rule {
            Rule::Removed => Some(format!("{name} removed")),
            Rule::Unrouted => None,
            Rule::Types(prefix, None) => Some(format!("{name} {prefix}*")),
            Rule::Types(prefix, Some(0)) => Some(format!("{name} {prefix}* if even")),
            Rule::Types(prefix, Some(_)) => Some(format!("{name} {prefix}* if odd")),
        });
        let routes = routes.chain(self.skips.then(|| "skip".into()));
        let routes: Vec<_> = routes.chain(self.drops.then(|| "[] *".into())).collect();
        f.write_str(&routes.join(", "))
    }
}
