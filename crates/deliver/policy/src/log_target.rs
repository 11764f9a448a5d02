//! The worker's log targets. `docs/operations/monitoring.md` names their prefix, to which operators' queries and filters refer.

/// The target for the attempts, backlogs and parking of events.
pub const EVENTS: &str = "hookgate_consumer::work";

/// The target for everything else, such as the queue, the stores and reloads.
pub const WORKER: &str = "hookgate_consumer";
