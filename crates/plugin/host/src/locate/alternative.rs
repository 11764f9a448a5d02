//! One alternative of a key or an account: a locator, the conditions under which it applies, and the part of its value to use.

use std::num::NonZeroIsize;

use bytes::Bytes;

use super::{Located, locate};
use crate::delivery::Delivery;

/// A locator that may apply only to some deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Alternative {
    pub(crate) locator: String,
    pub(crate) conditions: Vec<Condition>,
    /// Selects a segment of a path with slashes. The first is 1, and the last is -1.
    pub(crate) segment: Option<NonZeroIsize>,
}

/// Requires that a locator finds exactly one value, which equals the operand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) locator: String,
    pub(crate) equals: Operand,
}

/// The right side of a [`Condition`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Operand {
    Text(String),
    Locator(String),
}

impl Alternative {
    /// Returns every locator that the result depends on.
    pub(crate) fn locators(&self) -> impl Iterator<Item = &str> {
        let mut locators = vec![self.locator.as_str()];
        for condition in &self.conditions {
            locators.push(&condition.locator);
            if let Operand::Locator(other) = &condition.equals {
                locators.push(other);
            }
        }
        locators.into_iter()
    }

    /// Reads the value as [`locate`] does. Finds nothing unless all conditions hold.
    pub(crate) fn read(&self, delivery: &Delivery, body: &Bytes, is_account: bool) -> Located {
        let read = |locator: &str| locate(locator, delivery, body, is_account);
        let holds = |condition: &Condition| match (read(&condition.locator), &condition.equals) {
            (Located::One(value), Operand::Text(text)) => value == *text,
            (value @ Located::One(_), Operand::Locator(other)) => value == read(other),
            (Located::Nothing | Located::Several, _) => false,
        };
        if !self.conditions.iter().all(holds) {
            return Located::Nothing;
        }
        match (read(&self.locator), self.segment) {
            (Located::One(path), Some(position)) => path_segment(&path, position)
                .map_or(Located::Nothing, |segment| Located::One(segment.into())),
            (located, _) => located,
        }
    }
}

fn path_segment(path: &str, position: NonZeroIsize) -> Option<&str> {
    let mut segments = path.split('/').filter(|segment| !segment.is_empty());
    let skipped = position.unsigned_abs().get() - 1;
    if position.is_positive() {
        segments.nth(skipped)
    } else {
        segments.nth_back(skipped)
    }
}
