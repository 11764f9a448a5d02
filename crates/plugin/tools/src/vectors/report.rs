//! The results of running test vectors.

use std::collections::BTreeMap;
use std::fmt;

/// The results of running a set of test vectors.
#[derive(Debug, Default)]
pub struct VectorReport {
    /// One result for each vector that was run, in order.
    pub lines: Vec<VectorResult>,
    /// The number of vectors per scheme that were skipped because the manifest does not list the scheme.
    pub skipped: BTreeMap<String, usize>,
    /// The number of vectors that were skipped because they belong to, or were recorded for, a different provider.
    pub other_scheme_count: usize,
}

impl VectorReport {
    /// Returns the number of vectors that passed.
    pub fn passed(&self) -> usize {
        self.lines.iter().filter(|line| line.passed).count()
    }

    /// Returns the number of vectors that failed.
    pub fn failed(&self) -> usize {
        self.lines.len() - self.passed()
    }

    /// Returns whether at least one vector was run and none failed.
    pub fn is_success(&self) -> bool {
        !self.lines.is_empty() && self.failed() == 0
    }
}

/// The result of one test vector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VectorResult {
    /// The vector's position in the file, starting at 1.
    pub position: usize,
    /// The vector's signature scheme.
    pub scheme: String,
    /// The vector's provider.
    pub provider: String,
    /// Whether the verdict was the expected one.
    pub passed: bool,
    /// A description of the actual result and, for a failed vector, of the expected result.
    pub description: String,
}

impl fmt::Display for VectorResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status_label = if self.passed { "ok    " } else { "FAILED" };
        let Self {
            position,
            scheme,
            provider,
            description,
            ..
        } = self;
        write!(
            f,
            "{status_label} #{position} {scheme}/{provider}: {description}"
        )
    }
}
