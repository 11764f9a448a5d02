//! Writes the error output of a command as JSON log records, for `--log-format json`.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

use hookgate_process::clock::{Clock as _, SystemClock};
use serde::Serialize;

/// A JSON log record with the same structure as the records that the logger writes.
#[derive(Serialize)]
struct JsonRecord<'a> {
    timestamp: String,
    level: &'a str,
    fields: RecordFields<'a>,
    target: &'a str,
}

#[derive(Serialize)]
struct RecordFields<'a> {
    message: &'a str,
}

/// A writer that converts a command's error output to JSON log records. Everything written between two flushes becomes
/// one record, even if it has several lines.
pub struct JsonLines<W> {
    to: W,
    text: Vec<u8>,
}

impl<W: Write> JsonLines<W> {
    /// Creates a writer that sends its records to `to`.
    pub fn new(to: W) -> Self {
        Self {
            to,
            text: Vec::new(),
        }
    }

    fn message(&mut self, text: &str) -> io::Result<()> {
        let text = text.trim_end();
        let (level, message) = match text.split_once(": ") {
            Some(("error", rest)) => ("ERROR", rest),
            Some(("warning", rest)) => ("WARN", rest),
            _ if text.contains(": error: ") => ("ERROR", text),
            _ => ("INFO", text),
        };
        let now = UNIX_EPOCH + Duration::from_millis(SystemClock.wall_ms());
        let line = JsonRecord {
            timestamp: humantime::format_rfc3339_micros(now).to_string(),
            level,
            fields: RecordFields { message },
            target: "hookgate",
        };
        let line = serde_json::to_string(&line)?;
        writeln!(self.to, "{line}")
    }
}

impl<W: Write> Write for JsonLines<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let text = std::mem::take(&mut self.text);
        let text = String::from_utf8_lossy(&text);
        if !text.trim().is_empty() {
            self.message(&text)?;
        }
        self.to.flush()
    }
}

/// Returns whether the arguments include `--log-format json`. Used when clap has failed to parse them.
pub fn wants_json<A: AsRef<OsStr>>(arguments: impl IntoIterator<Item = A>) -> bool {
    let mut previous_argument = None;
    for argument in arguments {
        let argument = argument.as_ref().to_str().map(str::to_owned);
        let is_json = argument.as_deref() == Some("--log-format=json")
            || previous_argument.as_deref() == Some("--log-format")
                && argument.as_deref() == Some("json");
        if is_json {
            return true;
        }
        previous_argument = argument;
    }
    false
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_message_of_several_lines_is_one_line_of_json() {
        let mut out = Vec::new();
        let mut lines = JsonLines::new(&mut out);
        writeln!(lines, "error: it is \"wrong\"\nhint: fix it").unwrap();
        lines.flush().unwrap();
        lines.flush().unwrap();
        writeln!(lines, "a.toml:3: error: unknown key\n1 problem in a.toml").unwrap();
        lines.flush().unwrap();
        writeln!(lines, "building").unwrap();
        lines.flush().unwrap();
        let text = String::from_utf8(out).unwrap();
        let lines: Vec<Value> = text
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(lines.len(), 3);
        assert_eq!(lines[0]["level"], "ERROR");
        let message = "it is \"wrong\"\nhint: fix it";
        assert_eq!(lines[0]["fields"]["message"], message);
        assert_eq!(lines[1]["level"], "ERROR");
        assert_eq!(lines[2]["level"], "INFO");
        assert_eq!(lines[2]["fields"]["message"], "building");
    }

    #[test]
    fn an_invalid_command_line_still_selects_the_error_format() {
        assert!(wants_json(["hookgate", "--log-format", "json", "sevre"]));
        assert!(wants_json(["hookgate", "sevre", "--log-format=json"]));
        assert!(!wants_json(["hookgate", "--log-format", "text", "json"]));
        assert!(!wants_json(["hookgate", "json"]));
    }
}
