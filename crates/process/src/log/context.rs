//! Whose delivery a task works on: each line that the log gets meanwhile says so, whoever writes it.
//!
//! Kept beside the task, and read only when a line is written. A span of `tracing` does the same for a twentieth of all
//! that a delivery costs.

use std::fmt;

use hookgate_message::Name;
use uuid::Uuid;

/// A delivery's names.
#[derive(Debug, Clone)]
pub struct LogContext {
    /// The tenant's.
    pub tenant: Name,
    /// The source's.
    pub source: Name,
    /// The delivery's id.
    pub delivery: Uuid,
}

tokio::task_local! {
    static ABOUT: LogContext;
}

impl LogContext {
    /// Does work that is about this delivery.
    pub fn during<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        ABOUT.scope(self, work)
    }

    /// Does work on another thread that is about the same as the task that asks for it.
    pub fn followed<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
        let about = Self::current();
        move || match about {
            Some(about) => ABOUT.sync_scope(about, work),
            None => work(),
        }
    }

    /// Returns what the task is about that asks.
    pub fn current() -> Option<Self> {
        ABOUT.try_with(Clone::clone).ok()
    }

    /// Returns each name with the field that it stands in.
    pub fn fields(&self) -> [(&'static str, String); 3] {
        [
            ("tenant", self.tenant.to_string()),
            ("source", self.source.to_string()),
            ("delivery", self.delivery.to_string()),
        ]
    }
}

impl fmt::Display for LogContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            tenant,
            source,
            delivery,
        } = self;
        write!(f, "tenant={tenant} source={source} delivery={delivery}")
    }
}
