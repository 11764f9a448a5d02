//! The targets of log lines whose modules have other names.
//!
//! Operators' queries and `RUST_LOG` filters name a line's target, so a line keeps its target when its code moves. These are
//! the targets of release 0.1.0.

/// A delivery, from authentication to settlement.
pub const PIPELINE: &str = "hookgate::pipeline";
/// The start and the drain.
pub const SERVE: &str = "hookgate::cli::serve";
/// The state of the backends and their clocks.
pub const MONITOR: &str = "hookgate::cli::monitor";
/// Changes of configuration, plugins and secrets.
pub const RELOAD: &str = "hookgate::cli::reload";

/// The beginnings of the paths of the modules that log under those targets.
pub const MODULES: [&str; 2] = ["hookgate::pipeline::", "hookgate::service"];
