//! Attaches the current delivery (one inbound webhook request) to every log line that a task writes while handling it.
//!
//! The context is a task-local value that is read only when a line is written. A `tracing` span would have the same
//! effect, but would cost about 5% of the total processing time of a delivery.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use uuid::Uuid;

/// Identifies the delivery that a log line is about.
#[derive(Debug, Clone)]
pub struct LogContext {
    /// The name of the tenant that received the delivery.
    pub tenant: Arc<str>,
    /// The name of the source that received the delivery.
    pub source: Arc<str>,
    /// The delivery's id.
    pub delivery: Uuid,
    /// The sender's address, unless the event comes from the spill.
    pub sender: Option<IpAddr>,
}

tokio::task_local! {
    static LOG_CONTEXT: LogContext;
}

impl LogContext {
    /// Runs the future `work` with this context attached to its log lines.
    pub fn during<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        LOG_CONTEXT.scope(self, work)
    }

    /// Wraps a closure so that it keeps the calling task's context when it runs on another thread.
    pub fn propagate<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
        let context = Self::current();
        move || match context {
            Some(context) => LOG_CONTEXT.sync_scope(context, work),
            None => work(),
        }
    }

    /// Returns the context of the current task, if it has one.
    pub fn current() -> Option<Self> {
        LOG_CONTEXT.try_with(Clone::clone).ok()
    }

    /// Returns the id of the current task's delivery.
    pub fn current_delivery() -> Option<Uuid> {
        LOG_CONTEXT.try_with(|context| context.delivery).ok()
    }

    /// Returns the sender of the current task's delivery.
    pub fn current_sender() -> Option<IpAddr> {
        LOG_CONTEXT.try_with(|context| context.sender).ok()?
    }

    /// Returns the context as pairs of log field name and value.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        [
            ("tenant", self.tenant.to_string()),
            ("source", self.source.to_string()),
            ("delivery", self.delivery.to_string()),
        ]
        .into_iter()
        .chain(self.sender.map(|sender| ("sender", sender.to_string())))
    }
}

impl fmt::Display for LogContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            tenant,
            source,
            delivery,
            sender,
        } = self;
        if let Some(sender) = sender {
            write!(f, "sender={sender} ")?;
        }
        write!(f, "tenant={tenant} source={source} delivery={delivery}")
    }
}
