//! The value parsers of command-line flags. They print their warnings to standard error, as clap does with their errors.

use std::io::Write as _;
use std::time::UNIX_EPOCH;

use super::moment::millis;
use super::{EventRate, Moment, unit_warning};

/// Parses the value of `--since` or `--until`.
pub fn time(text: &str) -> Result<Moment, &'static str> {
    let now = UNIX_EPOCH.elapsed().map_or(0, millis);
    Moment::parse(text, now).inspect(|_| warn(unit_warning(text)))
}

/// Parses the value of `--rate` into events per second.
pub fn rate(text: &str) -> Result<u32, &'static str> {
    EventRate::parse_whole(text).inspect(|_| warn(unit_warning(text)))
}

/// Prints a warning about a flag, if there is one.
pub fn warn(warning: Option<&str>) {
    if let Some(warning) = warning {
        let _ = writeln!(std::io::stderr(), "warning: {warning}");
    }
}
