//! A replica's lag: the age of the oldest position of the primary that the replica has not replayed.
//!
//! Only this process's clock is read, and a quiet primary makes no lag. Both differ from
//! `now() - pg_last_xact_replay_timestamp()`.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The most positions that are kept for one replica.
const MARKS: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// The primary's LSNs that are yet to be replayed, each with the time at which it was first seen.
    marks: VecDeque<(u64, Instant)>,
    /// Whether a mark was replayed. Until then, the replica may lack writes of any age.
    pub is_known: bool,
}

impl Lag {
    /// Notes where the primary was at a time.
    pub fn written(&mut self, lsn: u64, at: Instant) {
        let is_full = self.marks.len() == MARKS;
        match self.marks.back_mut() {
            Some((last, _)) if *last >= lsn => {}
            // The older time stays, so the lag is never too small.
            Some((last, _)) if is_full => *last = lsn,
            _ => self.marks.push_back((lsn, at)),
        }
    }

    /// Notes how far the replica has replayed.
    pub fn replayed(&mut self, lsn: u64) {
        while self.marks.pop_front_if(|(mark, _)| *mark <= lsn).is_some() {
            self.is_known = true;
        }
    }

    /// Returns the lag of a replica that had replayed no more at this time.
    pub fn at(&self, time: Instant) -> Duration {
        let oldest = self.marks.front();
        oldest.map_or(Duration::ZERO, |(_, seen)| time.duration_since(*seen))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_being_stuck_is_told_whole_in_bounded_memory() {
        let (mut lag, begun) = (Lag::default(), Instant::now());
        let at = |second| begun + Duration::from_secs(second);
        for second in 0..86_400 {
            lag.written(second * 10, at(second));
        }
        assert_eq!((lag.marks.len(), lag.is_known), (MARKS, false));
        lag.replayed(15);
        assert_eq!((lag.at(at(86_400)).as_secs(), lag.is_known), (86_398, true));
        lag.replayed(500_000);
        assert!(lag.at(at(86_400)).as_secs() >= 36_399);
        lag.replayed(863_990);
        assert_eq!(lag.at(at(200_000)), Duration::ZERO);
    }
}
