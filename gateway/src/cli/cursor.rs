//! How far a command has come that follows a gateway's queue.
//!
//! A sequence alone does not say it: between two looks the gateway may have started with new data, whose sequences
//! begin anew. So after each start the queue is read from its beginning, and what was shown before is passed over.

use uuid::Uuid;

/// A place in the queue, which outlasts the gateway's restarts.
pub(super) struct QueueCursor {
    /// The sequence that the next page begins after.
    pub after: u64,
    /// The run of the gateway that `after` belongs to; `None` until a page has named one.
    run: Option<Uuid>,
    /// The sequence of the last event that was shown.
    shown: u64,
    /// No event up to `shown` was sent later than this, in ms since 1970.
    newest: u64,
}

impl QueueCursor {
    /// Begins after a sequence, at the time `now`.
    pub(super) fn new(after: u64, run: Option<Uuid>, now: u64) -> Self {
        Self {
            after,
            run,
            shown: after,
            newest: now,
        }
    }

    /// Moves to the end of a page. Returns `false` if the page is of another run: it must be dropped, and the next one
    /// is the queue's first.
    pub(super) fn advance(&mut self, run: Option<Uuid>, next: u64) -> bool {
        let is_same = self.run.is_none() || self.run == run;
        self.run = run;
        self.after = if is_same { next.max(self.after) } else { 0 };
        is_same
    }

    /// Returns whether an event is still to be shown, and counts it as shown.
    pub(super) fn take(&mut self, sequence: u64, sent_at: u64) -> bool {
        let is_new = sequence > self.shown || sent_at > self.newest;
        if is_new {
            (self.shown, self.newest) = (sequence, sent_at.max(self.newest));
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sequences that are shown of a run's queue of (sequence, sent at).
    fn shown(cursor: &mut QueueCursor, run: u128, queue: &[(u64, u64)]) -> Vec<u64> {
        loop {
            let mut page = queue.to_vec();
            page.retain(|(sequence, _)| *sequence > cursor.after);
            let next = page.last().map_or(cursor.after, |last| last.0);
            if cursor.advance(Some(Uuid::from_u128(run)), next) {
                page.retain(|&(sequence, sent_at)| cursor.take(sequence, sent_at));
                return page.iter().map(|event| event.0).collect();
            }
        }
    }

    #[test]
    fn a_restart_with_the_same_data_shows_nothing_twice() {
        let mut cursor = QueueCursor::new(1, None, 100);
        // The third came back from the dead letters, with its first time.
        let queue = [(1, 90), (2, 110), (3, 50), (4, 120)];
        assert_eq!(shown(&mut cursor, 1, &queue[..3]), [2, 3]);
        assert_eq!(shown(&mut cursor, 2, &queue), [4]);
    }

    #[test]
    fn new_data_is_shown_whole_whether_it_is_shorter_or_longer() {
        let mut cursor = QueueCursor::new(3, Some(Uuid::from_u128(1)), 100);
        assert!(shown(&mut cursor, 2, &[]).is_empty());
        assert_eq!(shown(&mut cursor, 2, &[(1, 110), (2, 110)]), [1, 2]);
        let longer = [(1, 120), (2, 120), (3, 130)];
        assert_eq!(shown(&mut cursor, 3, &longer), [1, 2, 3]);
    }
}
