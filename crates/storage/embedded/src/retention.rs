//! The clock against which the embedded queue measures retention.
//!
//! The clock starts at zero when the limits take effect, and advances only while a gateway runs with the limits in
//! effect. Each message records the reading at which it entered its queue. A message of an earlier release has no
//! reading and counts from zero, that is, from the upgrade.
//!
//! The reading is saved in the database. Time that was not saved before a kill is lost, which only keeps messages
//! longer.

use std::time::Duration;

use hookgate_process::clock::millis;

/// The running time after which the reading is saved again while messages are waiting. An idle gateway syncs the
/// database for this purpose alone, so a shorter interval costs more disk writes.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The time for which gateways have run with the limits in effect, summed across restarts.
#[derive(Debug, Default)]
pub(super) struct RetentionClock {
    /// The current reading, in milliseconds.
    reading: u64,
    /// The reading in the database.
    saved: u64,
    /// The monotonic time of the last update, in milliseconds.
    updated_at: u64,
}

impl RetentionClock {
    /// Creates a clock that continues from the reading `saved` at the given monotonic time.
    pub(super) fn resume(saved: u64, monotonic: Duration) -> Self {
        Self {
            reading: saved,
            saved,
            updated_at: millis(monotonic),
        }
    }

    pub(super) fn reading(&self) -> u64 {
        self.reading
    }

    /// Adds the time since the last update if `is_running`, and otherwise discards that time.
    pub(super) fn update(&mut self, monotonic: Duration, is_running: bool) {
        // Another thread may have read the monotonic clock later, but updated this clock first.
        let elapsed_ms = millis(monotonic).saturating_sub(self.updated_at);
        self.updated_at += elapsed_ms;
        if is_running {
            self.reading = self.reading.saturating_add(elapsed_ms);
        }
    }

    /// Returns the reading if it must be saved now, and then treats it as saved. If `is_urgent` is false, small advances
    /// are left for later. After a failed write, the clock is loaded from the database again.
    pub(super) fn take_unsaved(&mut self, is_urgent: bool) -> Option<u64> {
        let unsaved_ms = self.reading - self.saved;
        if unsaved_ms == 0 || (!is_urgent && unsaved_ms < millis(SAVE_INTERVAL)) {
            return None;
        }
        self.saved = self.reading;
        Some(self.reading)
    }
}
