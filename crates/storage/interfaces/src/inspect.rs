//! The trait through which `hookgate check` and a running gateway inspect a claim store or queue, and the findings that
//! it returns.
//!
//! Every backend must implement the trait, even if it has nothing to report, so that a new backend cannot be
//! overlooked. A finding describes a problem and how to fix it. The caller decides which findings prevent a start.

use std::fmt;
use std::future::Future;
use std::time::Duration;

/// A claim store or queue that can be inspected while it is in use.
pub trait Inspect: Send + Sync {
    /// Inspects the backend. An unreachable backend is reported as a temporary finding.
    ///
    /// An inspection makes no lasting change. Any test write is either undone or designed so that the backend rejects
    /// it.
    ///
    /// # Cancel safety
    ///
    /// A cancelled inspection leaves behind at most a test record that expires by itself.
    fn inspect(&self) -> impl Future<Output = Inspection> + Send;
}

/// The result of inspecting one store or queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspection {
    /// The findings for the operator.
    pub findings: Vec<Finding>,
    /// The queue's limits. `None` if the backend is not a queue, does not report limits, or could not be queried.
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
    /// The maximum size of a message, in bytes.
    pub max_message: usize,
}

/// The time for which a queue keeps a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// The retention period of the main queue.
    pub queue: Duration,
    /// The retention period of the dead-letter queue, which starts again when a message moves there. `None` if there is
    /// no dead-letter queue.
    pub dead_letters: Option<Duration>,
}

impl Retention {
    /// Returns the sum of both retention periods.
    pub fn total(self) -> Duration {
        self.queue + self.dead_letters.unwrap_or_default()
    }
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSeverity {
    /// Information that requires no action.
    Note,
    /// The backend works, but with a drawback that the operator should know about.
    Warning,
    /// Events would be lost, duplicated or rejected.
    Error,
}

/// A problem or fact that an inspection found in a backend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The severity of the finding.
    pub severity: FindingSeverity,
    /// The description for the operator.
    pub message: String,
    /// Advice on how to fix the problem. Empty if no action is needed.
    pub hint: String,
    /// Whether the problem may be temporary, such as an outage.
    pub is_transient: bool,
}

impl Finding {
    /// Creates an error, for a problem that would cause events to be lost, duplicated or rejected.
    pub fn error(message: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Error, message)
    }

    /// Creates a warning, for a backend that works but has a drawback.
    pub fn warning(message: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Warning, message)
    }

    /// Creates an informational note.
    pub fn note(message: impl Into<String>) -> Self {
        Self::new(FindingSeverity::Note, message)
    }

    /// Creates a finding with the given severity and no hint.
    pub fn new(severity: FindingSeverity, message: impl Into<String>) -> Self {
        Self {
            severity,
            message: message.into(),
            hint: String::new(),
            is_transient: false,
        }
    }

    /// Adds advice on how to fix the problem.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// Marks the problem as possibly temporary.
    #[must_use]
    pub fn mark_temporary(mut self) -> Self {
        self.is_transient = true;
        self
    }

    /// Returns whether the finding's severity is [`FindingSeverity::Error`].
    pub fn is_error(&self) -> bool {
        self.severity == FindingSeverity::Error
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if !self.hint.is_empty() {
            write!(f, "\nhint: {}", self.hint)?;
        }
        Ok(())
    }
}
