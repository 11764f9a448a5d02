//! What commands write to: an output whose reader may leave, and errors as lines of JSON.

use std::io::{self, ErrorKind, Write};
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::clock::{Clock as _, SystemClock};

/// An output whose reader may leave before the end, as `head` does: the command then goes on to its end and keeps its
/// exit code, and nothing is said of what nobody reads.
pub(super) struct IgnoreBrokenPipe<'a> {
    out: &'a mut dyn Write,
    is_left: bool,
}

impl<'a> IgnoreBrokenPipe<'a> {
    pub(super) fn of(out: &'a mut dyn Write) -> Self {
        Self {
            out,
            is_left: false,
        }
    }

    fn take<T>(&mut self, result: io::Result<T>, instead: T) -> io::Result<T> {
        match result {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.is_left = true;
                Ok(instead)
            }
            other => other,
        }
    }
}

impl Write for IgnoreBrokenPipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_left {
            return Ok(bytes.len());
        }
        let written = self.out.write(bytes);
        self.take(written, bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.is_left {
            return Ok(());
        }
        let flushed = self.out.flush();
        self.take(flushed, ())
    }
}

/// A line of the log in JSON, in the form that the log's other lines have.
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

/// Writes what a command says on standard error as lines of JSON: a message, however many lines it has, is one. What
/// was written since the last flush is a message.
pub struct JsonLines<W> {
    to: W,
    text: Vec<u8>,
}

impl<W: Write> JsonLines<W> {
    /// Lines to this output.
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

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// Takes so many bytes, then is a pipe without a reader.
    struct ClosingPipe(usize);

    impl Write for ClosingPipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self
                .0
                .checked_sub(bytes.len())
                .ok_or(ErrorKind::BrokenPipe)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// A disk without room.
    struct FullDisk;

    impl Write for FullDisk {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(ErrorKind::StorageFull.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_reader_that_leaves_is_no_error_and_other_failures_are() {
        let mut head = ClosingPipe(3);
        let mut out = IgnoreBrokenPipe::of(&mut head);
        for _ in 0..3 {
            out.write_all(b"ab").unwrap();
            out.flush().unwrap();
        }
        assert!(IgnoreBrokenPipe::of(&mut FullDisk).write_all(b"a").is_err());
    }

    #[test]
    fn a_message_of_several_lines_is_one_line_of_json() {
        let mut out = Vec::new();
        let mut lines = JsonLines::new(&mut out);
        writeln!(lines, "error: it is \"wrong\"\nhint: mend it").unwrap();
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
        let message = "it is \"wrong\"\nhint: mend it";
        assert_eq!(lines[0]["fields"]["message"], message);
        assert_eq!(lines[1]["level"], "ERROR");
        assert_eq!(lines[2]["level"], "INFO");
        assert_eq!(lines[2]["fields"]["message"], "building");
    }
}
