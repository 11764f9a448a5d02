//! The targets of log lines whose modules have other names.
//!
//! Operators' queries and `RUST_LOG` filters name a line's target, so a line keeps its target when its code moves. These are
//! the targets of release 0.1.0.

use hookgate_process::log::FilterModules;

/// A delivery, from authentication to settlement.
pub const PIPELINE: &str = "hookgate::pipeline";
/// The start and the drain.
pub const SERVE: &str = "hookgate::cli::serve";
/// The state of the backends and their clocks.
pub const MONITOR: &str = "hookgate::cli::monitor";
/// Changes of configuration, plugins and secrets.
pub const RELOAD: &str = "hookgate::cli::reload";

/// The modules that log under these targets. A log filter can name them too, by their released paths.
pub const MODULES: FilterModules = FilterModules {
    prefixes: &["hookgate::pipeline::", "hookgate::service"],
    renamed: &[
        (
            "hookgate::pipeline::authenticate::refusal",
            "hookgate::pipeline::authenticate::rejection",
        ),
        (
            "hookgate::pipeline::later",
            "hookgate::pipeline::reject_log",
        ),
        ("hookgate::pipeline::split", "hookgate::pipeline::two_step"),
        (
            "hookgate::service::process",
            "hookgate::service::process_limits",
        ),
    ],
};
