//! Prints the progress of a command that sends many requests.

use std::io::Write;
use std::time::{Duration, Instant};

const PRINT_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct StepCounter {
    label: &'static str,
    total: usize,
    done: usize,
    printed_at: Instant,
}

impl StepCounter {
    pub(super) fn new(label: &'static str, total: usize) -> Self {
        Self {
            label,
            total,
            done: 0,
            printed_at: Instant::now(),
        }
    }

    /// Counts a finished step, and prints the count if the previous line is old enough.
    pub(super) fn advance(&mut self, err: &mut dyn Write) {
        self.done += 1;
        if self.printed_at.elapsed() >= PRINT_INTERVAL {
            self.printed_at = Instant::now();
            let _ = writeln!(err, "{}: {} of {}", self.label, self.done, self.total);
            let _ = err.flush();
        }
    }
}
