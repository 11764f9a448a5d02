//! The value parsers of command-line flags. They print their warnings to standard error, as clap does with their errors.

use std::io::Write as _;

use super::{EventRate, Moment};

/// Parses the value of `--since` or `--until`.
pub fn time(text: &str, now: u64) -> Result<Moment, &'static str> {
    Moment::parse(text, now).inspect(|_| warn(Moment::warning(text)))
}

/// Parses the value of `--rate` into events per second.
pub fn rate(text: &str) -> Result<u32, &'static str> {
    EventRate::parse_whole(text).inspect(|_| warn(EventRate::whole_warning(text)))
}

/// Prints a warning about a flag, if there is one.
pub fn warn(warning: Option<&str>) {
    if let Some(warning) = warning {
        let _ = writeln!(std::io::stderr(), "warning: {warning}");
    }
}
