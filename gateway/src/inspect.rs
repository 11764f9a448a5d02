//! The seam by which `check` and a running gateway inspect a live store or queue, and its findings for the operator.
//!
//! Every backend answers it, also one that has nothing to tell: a new one cannot be forgotten. A finding says what was
//! found and what to do about it; which findings refuse a start is decided elsewhere.

use std::fmt;
use std::future::Future;
use std::time::Duration;

use hookgate_net::aws::CallFailure;

/// A store or a queue that can be looked at while it is in use.
pub trait Inspect: Send + Sync {
    /// Looks at it. That it cannot be reached is a finding too, one that may pass.
    ///
    /// # What this does not do
    ///
    /// It changes nothing that lasts: what it tries out, it takes back, or makes so that it is refused.
    ///
    /// # Cancel safety
    ///
    /// A look that is not waited for leaves at most a probe that lapses by itself.
    fn inspect(&self) -> impl Future<Output = Inspection> + Send;
}

/// The result of inspecting one store or queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspection {
    /// The findings for the operator.
    pub findings: Vec<Finding>,
    /// The queue's limits; `None` if the backend is no queue, does not tell, or could not be asked.
    pub queue: Option<QueueFacts>,
}

impl From<Vec<Finding>> for Inspection {
    fn from(findings: Vec<Finding>) -> Self {
        Self {
            findings,
            queue: None,
        }
    }
}

/// The limits that a queue reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueFacts {
    /// The retention of the queue and of its dead-letter queue.
    pub retention: Retention,
    /// The most bytes of a message.
    pub max_message: usize,
}

/// The time for which a queue keeps a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// The queue itself.
    pub queue: Duration,
    /// Its dead-letter queue, where the clock starts anew; `None` where there is no such queue.
    pub dead_letters: Option<Duration>,
}

impl Retention {
    /// Returns both together.
    pub fn total(self) -> Duration {
        self.queue + self.dead_letters.unwrap_or_default()
    }
}

/// The gravity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSeverity {
    /// Good to know.
    Note,
    /// It works, with a consequence.
    Warning,
    /// Events would be lost, doubled or refused.
    Error,
}

/// Something about a live backend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The finding's gravity.
    pub gravity: FindingSeverity,
    /// The description for the operator.
    pub what: String,
    /// The remedy; empty if the operator need do nothing.
    pub hint: String,
    /// True if the trouble may pass by itself, as an outage does.
    pub passes: bool,
}

impl Finding {
    /// Events would be lost, doubled or refused.
    pub fn error(what: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Error, what)
    }

    /// It works, with a consequence.
    pub fn warning(what: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Warning, what)
    }

    /// Good to know.
    pub fn note(what: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Note, what)
    }

    /// Something of that gravity.
    pub fn new(gravity: FindingSeverity, what: impl Into<String>) -> Self {
        Self {
            gravity,
            what: what.into(),
            hint: String::new(),
            passes: false,
        }
    }

    /// With what to do about it.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// Makes it one that may pass by itself.
    #[must_use]
    pub fn passing(mut self) -> Self {
        self.passes = true;
        self
    }

    /// Returns whether it is an error.
    pub fn is_error(&self) -> bool {
        self.gravity == FindingSeverity::Error
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if !self.hint.is_empty() {
            write!(f, "\nhint: {}", self.hint)?;
        }
        Ok(())
    }
}

/// Returns what could not be done, and what to do about it.
pub fn aws_call_failed(what: &str, failure: &CallFailure) -> Finding {
    let finding = Finding::error(format!("cannot {what}: {failure}")).hint(failure.hint());
    match failure.passes() {
        true => finding.passing(),
        false => finding,
    }
}
