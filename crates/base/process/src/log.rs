//! Sets up logging to standard error.

mod context;
mod format;

use std::io::{self, IsTerminal as _};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::prelude::*;

pub use context::LogContext;
pub use format::{JsonFormat, TextFormat};

/// The variables that can hold the filter. The first one that is not blank applies.
const VARIABLES: [&str; 2] = ["RUST_LOG", "HOOKGATE_LOG"];

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

impl LogFormat {
    /// Installs the global subscriber. Returns a warning for the caller to log if the filter was invalid.
    ///
    /// # Panics
    ///
    /// Panics if a global subscriber is already installed.
    #[must_use]
    pub fn init(self) -> Option<String> {
        let mut values = VARIABLES.into_iter().flat_map(std::env::var);
        let directives = values.find(|value| !value.trim().is_empty());
        let filter = EnvFilter::try_new(directives.as_deref().unwrap_or("info"));
        let warning = (filter.as_ref().err())
            .map(|error| format!("the log filter is not understood, so `info` is used: {error}"));
        let filter = filter.unwrap_or_else(|_| EnvFilter::new("info"));
        let registry = tracing_subscriber::registry().with(filter);
        let layer = tracing_subscriber::fmt::layer()
            .log_internal_errors(true)
            .with_writer(io::stderr)
            .with_ansi(io::stderr().is_terminal());
        match self {
            Self::Text => registry.with(layer.event_format(TextFormat)).init(),
            Self::Json => registry.with(layer.json().event_format(JsonFormat)).init(),
        }
        warning
    }
}

/// Limits the rate of log lines that an unauthenticated sender can cause.
pub trait LogRateLimit: Send + Sync {
    /// Returns permission to write one line now, or `None` if the line must be skipped.
    fn permit(&self) -> Option<LogPermit>;
}

impl std::fmt::Debug for dyn LogRateLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LogRateLimit")
    }
}

/// Permission to write one rate-limited log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPermit {
    /// The number of similar lines that were skipped since the last one, or `None` if none were.
    pub suppressed: Option<u64>,
}
