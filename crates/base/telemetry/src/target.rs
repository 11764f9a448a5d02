//! The gateway's log targets, which `docs/operations/monitoring.md` lists. Operators' queries and filters refer to them.

/// The target for the processing of a delivery, from authentication to settling its claim.
pub const PIPELINE: &str = "hookgate::pipeline";
/// The target for startup and shutdown.
pub const SERVE: &str = "hookgate::cli::serve";
/// The target for the health and clock skew of the backends, and the depth of the queue.
pub const MONITOR: &str = "hookgate::cli::monitor";
/// The target for reloads of the configuration, plugins and secrets.
pub const RELOAD: &str = "hookgate::cli::reload";
