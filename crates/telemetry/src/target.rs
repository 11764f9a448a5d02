//! Log targets that differ from the path of the module that uses them.
//!
//! Operators' queries and `RUST_LOG` filters refer to targets, so a log line keeps its target when its code moves.
//! These are the targets of release 0.1.0.

use hookgate_process::log::FilterModules;

/// The target for the processing of a delivery, from authentication to settling its claim.
pub const PIPELINE: &str = "hookgate::pipeline";
/// The target for startup and shutdown.
pub const SERVE: &str = "hookgate::cli::serve";
/// The target for the health and clock skew of the backends.
pub const MONITOR: &str = "hookgate::cli::monitor";
/// The target for reloads of the configuration, plugins and secrets.
pub const RELOAD: &str = "hookgate::cli::reload";

/// The modules that log under these targets. A log filter can name them too, by their released paths.
pub const MODULES: FilterModules = FilterModules {
    prefixes: &["hookgate::pipeline::", "hookgate::service"],
    renamed: &[
        (
            "hookgate::pipeline::authenticate::refusal",
            "hookgate_ingest::pipeline::authenticate::rejection",
        ),
        (
            "hookgate::pipeline::later",
            "hookgate_ingest::pipeline::reject_log",
        ),
        (
            "hookgate::pipeline::split",
            "hookgate_ingest::pipeline::two_step",
        ),
        ("hookgate::pipeline", "hookgate_ingest::pipeline"),
        // The released name `process` still matches, because it is a prefix of `process_limits`.
        ("hookgate::service", "hookgate_service"),
    ],
};
