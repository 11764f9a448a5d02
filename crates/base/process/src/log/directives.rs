//! Reads the log filter from the environment, and detects typing mistakes in it.

use std::ffi::OsString;

use tracing_subscriber::EnvFilter;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// The variables that can hold the filter.
const VARIABLES: [&str; 2] = ["RUST_LOG", "HOOKGATE_LOG"];

const DEFAULT_FILTER: &str = "info";

/// Parses the first variable that is set and not blank. If that is invalid, returns the default and a warning.
pub(super) fn read(lookup: impl Fn(&str) -> Option<OsString>) -> (EnvFilter, Option<String>) {
    let first_variable = VARIABLES.into_iter().find_map(|name| {
        let value = lookup(name).filter(|value| !value.to_string_lossy().trim().is_empty())?;
        Some((name, value))
    });
    let Some((name, value)) = first_variable else {
        return (EnvFilter::new(DEFAULT_FILTER), None);
    };
    match parse(value) {
        Ok(filter) => (filter, None),
        Err(reason) => {
            let warning =
                format!("{name} is not understood, so `{DEFAULT_FILTER}` is used: {reason}");
            (EnvFilter::new(DEFAULT_FILTER), Some(warning))
        }
    }
}

fn parse(value: OsString) -> Result<EnvFilter, String> {
    let text = value.into_string().or(Err("the value is not UTF-8"))?;
    if let Some((word, level)) = text
        .split(',')
        .find_map(|word| find_misspelt_level(word.trim()))
    {
        return Err(format!("did you mean `{level}` instead of `{word}`?"));
    }
    EnvFilter::try_new(&text).map_err(|error| {
        format!("{error}; write a level such as `debug`, or a list such as `info,hookgate=debug`")
    })
}

/// Returns the level that `word` resembles. [`EnvFilter`] would read a misspelt level as a target, and log nothing.
fn find_misspelt_level(word: &str) -> Option<(&str, &'static str)> {
    let is_level = |word: &str| LEVELS.iter().any(|level| level.eq_ignore_ascii_case(word));
    if word.contains(['=', '[', ':']) || is_level(word) {
        return None;
    }
    let lowercase = word.to_ascii_lowercase();
    let nearest_level = LEVELS.into_iter().find(|level| {
        strsim::damerau_levenshtein(&lowercase, level) <= level.len() / 2
            || lowercase.starts_with(level)
    });
    nearest_level.map(|level| (word, level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(first: Option<&str>, second: Option<&str>) -> (String, Option<String>) {
        let read_variable =
            |name: &str| if name == "RUST_LOG" { first } else { second }.map(OsString::from);
        let (filter, warning) = read(read_variable);
        (filter.to_string(), warning)
    }

    #[test]
    fn the_first_variable_that_is_not_blank_is_used() {
        for (first, second, expected) in [
            (None, None, "info"),
            (Some(" "), None, "info"),
            (Some("debug"), Some("warn"), "debug"),
            (None, Some("warn"), "warn"),
            (Some(""), Some("warn"), "warn"),
        ] {
            assert_eq!(filter(first, second), (expected.into(), None));
        }
    }

    #[test]
    fn an_invalid_filter_gives_the_default_and_a_warning() {
        for valid in [
            "WARN",
            "off",
            "info,hookgate::store=debug",
            "hookgate",
            "aws_sdk_sqs",
        ] {
            assert_eq!(filter(Some(valid), None).1, None, "{valid}");
        }
        for (invalid, expected) in [
            ("inof", "did you mean `info` instead of `inof`?"),
            ("warning", "did you mean `warn`"),
            ("hookgate=debug,degub", "did you mean `debug`"),
            ("hookgate=degub", "expected one of"),
            ("a=b=c", "HOOKGATE_LOG is not understood"),
        ] {
            let (filter, warning) = filter(None, Some(invalid));
            assert_eq!(filter, "info", "{invalid}");
            let warning = warning.unwrap_or_else(|| panic!("{invalid} is accepted"));
            assert!(warning.contains(expected), "{invalid}: {warning}");
        }
    }
}
