//! The results of running test vectors.

use std::collections::BTreeMap;
use std::fmt;

/// What came of vectors.
#[derive(Debug, Default)]
pub struct VectorReport {
    /// One for each vector that was run, in their order.
    pub lines: Vec<VectorResult>,
    /// How many vectors were not run, by scheme: the manifest does not name it.
    pub skipped: BTreeMap<String, usize>,
    /// How many were not run because they are another provider's than the preset's, or were recorded for another.
    pub of_others: usize,
}

impl VectorReport {
    /// Returns how many vectors came out as expected.
    pub fn passed(&self) -> usize {
        self.lines.iter().filter(|line| line.passed).count()
    }

    /// Returns how many did not.
    pub fn failed(&self) -> usize {
        self.lines.len() - self.passed()
    }

    /// Returns whether at least one vector was run, and all that were passed.
    pub fn is_success(&self) -> bool {
        !self.lines.is_empty() && self.failed() == 0
    }
}

/// What came of a vector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VectorResult {
    /// Its place in the file, from 1.
    pub place: usize,
    /// Its scheme.
    pub scheme: String,
    /// Its provider.
    pub provider: String,
    /// Whether it came out as expected.
    pub passed: bool,
    /// What happened, and where it failed, what should have.
    pub what: String,
}

impl fmt::Display for VectorResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.passed { "ok    " } else { "FAILED" };
        let Self {
            place,
            scheme,
            provider,
            what,
            ..
        } = self;
        write!(f, "{word} #{place} {scheme}/{provider}: {what}")
    }
}
