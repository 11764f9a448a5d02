//! Prints the progress of a long command.

use std::io::Write;
use std::time::{Duration, Instant};

const PRINT_INTERVAL: Duration = Duration::from_secs(2);

/// The last line of progress, and its time.
pub(super) struct Progress {
    shown: String,
    shown_at: Instant,
}

impl Progress {
    pub(super) fn start() -> Self {
        Self {
            shown: String::new(),
            shown_at: Instant::now(),
        }
    }

    /// Prints the text if a line is due and the text has changed. A failure to write does not end the command.
    pub(super) fn show(&mut self, err: &mut dyn Write, text: String) {
        if self.shown_at.elapsed() >= PRINT_INTERVAL && text != self.shown {
            let _ = writeln!(err, "{text}").and_then(|()| err.flush());
            self.shown = text;
            self.shown_at = Instant::now();
        }
    }
}

/// The progress of a known number of steps.
pub(super) struct StepCounter {
    label: &'static str,
    total: usize,
    done: usize,
    progress: Progress,
}

impl StepCounter {
    pub(super) fn new(label: &'static str, total: usize) -> Self {
        Self {
            label,
            total,
            done: 0,
            progress: Progress::start(),
        }
    }

    /// Counts a finished step.
    pub(super) fn advance(&mut self, err: &mut dyn Write) {
        self.done += 1;
        let text = format!("{}: {} of {}", self.label, self.done, self.total);
        self.progress.show(err, text);
    }
}
