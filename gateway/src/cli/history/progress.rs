//! Shows the progress of a long command on standard error.

use std::io::{self, IsTerminal as _, Write};
use std::time::{Duration, Instant};

/// The interval between updates on a terminal, where each replaces the previous one.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);

/// The interval between lines anywhere else.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

const BAR_WIDTH: u64 = 30;

/// A line of progress, which disappears from a terminal when this value is dropped.
pub(super) struct Progress<'a> {
    err: &'a mut dyn Write,
    is_terminal: bool,
    shown: String,
    shown_at: Instant,
}

/// Returns a bar that is filled in proportion.
pub(super) fn progress_bar(done: u64, total: u64) -> String {
    let filled_cells = (done * BAR_WIDTH).checked_div(total).unwrap_or(0);
    let cells: String = (0..BAR_WIDTH)
        .map(|cell| if cell < filled_cells { '#' } else { '-' })
        .collect();
    format!("[{cells}]")
}

impl<'a> Progress<'a> {
    pub fn new(err: &'a mut dyn Write) -> Self {
        Self {
            err,
            is_terminal: io::stderr().is_terminal(),
            shown: String::new(),
            shown_at: Instant::now(),
        }
    }

    /// Shows the text if an update is due and the text has changed. A failure to write does not end the command.
    pub fn show(&mut self, text: impl FnOnce() -> String) {
        if self.shown_at.elapsed()
            < if self.is_terminal {
                TERMINAL_INTERVAL
            } else {
                LOG_INTERVAL
            }
        {
            return;
        }
        let text = text();
        if text == self.shown {
            return;
        }
        let _ = if self.is_terminal {
            // Wrapping is off for this text, because a wrapped line could not be replaced.
            write!(self.err, "\r\x1b[K\x1b[?7l{text}\x1b[?7h")
        } else {
            writeln!(self.err, "{text}")
        };
        let _ = self.err.flush();
        (self.shown, self.shown_at) = (text, Instant::now());
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        if self.is_terminal && !self.shown.is_empty() {
            let _ = write!(self.err, "\r\x1b[K");
        }
    }
}
