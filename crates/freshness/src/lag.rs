//! Measures a replica's lag as the age of the oldest WAL position of the primary that the replica has not replayed.
//!
//! Unlike `now() - pg_last_xact_replay_timestamp()`, this measure uses only the local process's clock, and it stays at
//! zero while the primary is idle.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The maximum number of primary positions that are remembered for one replica.
const MAX_TRACKED_POSITIONS: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// The primary's LSNs that the replica has yet to replay, each with the time at which it was first seen.
    marks: VecDeque<(u64, Instant)>,
    /// Whether the replica has replayed at least one of the marks. Until it has, it may lack writes of any age.
    pub is_known: bool,
}

impl Lag {
    /// Records that the primary had written up to `lsn` at time `at`.
    pub fn record_write(&mut self, lsn: u64, at: Instant) {
        let is_full = self.marks.len() == MAX_TRACKED_POSITIONS;
        match self.marks.back_mut() {
            Some((last, _)) if *last >= lsn => {}
            // Keep the older timestamp, so that the lag is never underestimated.
            Some((last, _)) if is_full => *last = lsn,
            _ => self.marks.push_back((lsn, at)),
        }
    }

    /// Records that the replica has replayed up to `lsn`.
    pub fn record_replay(&mut self, lsn: u64) {
        while self.marks.pop_front_if(|(mark, _)| *mark <= lsn).is_some() {
            self.is_known = true;
        }
    }

    /// Returns the lag at `time`, assuming that the replica had made no further progress by then.
    pub fn lag_at(&self, time: Instant) -> Duration {
        let oldest_mark = self.marks.front();
        oldest_mark.map_or(Duration::ZERO, |(_, seen)| time.duration_since(*seen))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_day_of_lag_is_reported_in_bounded_memory() {
        let mut lag = Lag::default();
        let started = Instant::now();
        let at_second = |second| started + Duration::from_secs(second);
        for second in 0..86_400 {
            lag.record_write(second * 10, at_second(second));
        }
        assert_eq!(
            (lag.marks.len(), lag.is_known),
            (MAX_TRACKED_POSITIONS, false)
        );
        lag.record_replay(15);
        assert_eq!(
            (lag.lag_at(at_second(86_400)).as_secs(), lag.is_known),
            (86_398, true)
        );
        lag.record_replay(500_000);
        assert!(lag.lag_at(at_second(86_400)).as_secs() >= 36_399);
        lag.record_replay(863_990);
        assert_eq!(lag.lag_at(at_second(200_000)), Duration::ZERO);
    }
}
