//! Tracks the position of a command that follows a gateway's queue.
//!
//! A sequence number alone is not enough. Between two polls, the gateway may restart with a new database, whose
//! sequence numbers start over. After each restart, the queue is therefore read from the beginning, and events that
//! were already shown are skipped.

use uuid::Uuid;

/// A position in the queue that stays valid across restarts of the gateway.
pub(super) struct QueueCursor {
    /// The next page starts after this sequence number.
    pub after: u64,
    /// The id of the gateway process that `after` refers to. `None` until a page has provided the id.
    run: Option<Uuid>,
    /// The sequence number of the last event that was shown.
    shown: u64,
    /// Upper bound on the send time of the events up to `shown`, in milliseconds since the Unix epoch.
    newest: u64,
}

impl QueueCursor {
    /// Creates a cursor that starts after the sequence number `after`. `now` is in milliseconds since the Unix epoch.
    pub(super) fn new(after: u64, run: Option<Uuid>, now: u64) -> Self {
        Self {
            after,
            run,
            shown: after,
            newest: now,
        }
    }

    /// Moves to the end of a page. Returns `false` if the gateway has restarted since the previous page. The caller
    /// must then discard the page, and the cursor returns to the start of the queue.
    pub(super) fn advance(&mut self, run: Option<Uuid>, next: u64) -> bool {
        let is_same = self.run.is_none() || self.run == run;
        self.run = run;
        self.after = if is_same { next.max(self.after) } else { 0 };
        is_same
    }

    /// Returns `true` if the event has not been shown yet, and marks it as shown.
    pub(super) fn mark_shown(&mut self, sequence: u64, sent_at: u64) -> bool {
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

    /// Returns the sequence numbers that the cursor shows from `queue`, which holds (sequence number, send time) pairs.
    fn shown_sequences(cursor: &mut QueueCursor, run: u128, queue: &[(u64, u64)]) -> Vec<u64> {
        loop {
            let mut page = queue.to_vec();
            page.retain(|(sequence, _)| *sequence > cursor.after);
            let last_sequence = page.last().map_or(cursor.after, |last| last.0);
            if cursor.advance(Some(Uuid::from_u128(run)), last_sequence) {
                page.retain(|&(sequence, sent_at)| cursor.mark_shown(sequence, sent_at));
                return page.iter().map(|event| event.0).collect();
            }
        }
    }

    #[test]
    fn the_cursor_repeats_no_event_after_a_restart_with_the_same_data() {
        let mut cursor = QueueCursor::new(1, None, 100);
        // The third event was moved back from the dead-letter queue and kept its original send time.
        let queue = [(1, 90), (2, 110), (3, 50), (4, 120)];
        assert_eq!(shown_sequences(&mut cursor, 1, &queue[..3]), [2, 3]);
        assert_eq!(shown_sequences(&mut cursor, 2, &queue), [4]);
    }

    #[test]
    fn the_cursor_shows_every_event_of_a_replaced_queue_of_any_length() {
        let mut cursor = QueueCursor::new(3, Some(Uuid::from_u128(1)), 100);
        assert!(shown_sequences(&mut cursor, 2, &[]).is_empty());
        assert_eq!(
            shown_sequences(&mut cursor, 2, &[(1, 110), (2, 110)]),
            [1, 2]
        );
        let longer_queue = [(1, 120), (2, 120), (3, 130)];
        assert_eq!(shown_sequences(&mut cursor, 3, &longer_queue), [1, 2, 3]);
    }
}
