//! Checks that protect a handler's writes from out-of-order events and lost updates.

use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;

/// Returns [`Failure::OutOfOrder`] unless the event's version (`incoming`) is exactly one more than the stored version
/// (`current`).
pub fn expect_next(current: i64, incoming: i64) -> Result<(), Failure> {
    if current.checked_add(1) == Some(incoming) {
        Ok(())
    } else {
        Err(Failure::OutOfOrder(format!(
            "version {incoming} does not follow version {current}"
        )))
    }
}

/// Returns [`Failure::Conflict`] if `rows`, the number of rows changed by an `UPDATE … WHERE version = $n`, is zero.
pub fn expect_unchanged(rows: u64) -> Result<(), Failure> {
    match rows {
        0 => Err(Failure::Conflict(
            "the row has changed since it was read".into(),
        )),
        _ => Ok(()),
    }
}

/// Returns the sequence number that the provider assigned to the event within its ordering key.
pub fn sequence(event: &Received<'_>) -> Result<i64, Failure> {
    let sequence_text = event.context.sequence.as_deref();
    let message = match sequence_text.map(|text| text.trim().parse()) {
        _ if event.subject.is_none() => "the event has no ordering key",
        Some(Ok(number @ 0..)) => return Ok(number),
        Some(_) => "the event's sequence is not an integer from 0 to 2^63 - 1",
        None => "the event has no sequence number",
    };
    Err(Failure::Permanent(format!(
        "{message}\n\
         hint: `first_sequence` needs a source that numbers each key's events; route events from other sources to \
         another destination"
    )))
}

/// The first character of a [`sequence_position`]. It sorts before all digits.
pub const POSITION_PREFIX: char = '-';

/// Returns the sort position of a parked event that has a provider's sequence number. Such events sort by that number,
/// and before all events that are positioned by the queue's sequence number.
pub fn sequence_position(sequence: i64) -> String {
    format!("{POSITION_PREFIX}{sequence:020}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Event;
    use crate::testing::{numbered, sample};

    #[test]
    fn the_sequence_guard_accepts_only_the_next_version() {
        assert_eq!(expect_next(1, 2), Ok(()));
        for (current, incoming) in [(1, 3), (1, 1), (2, 1), (i64::MAX, i64::MIN)] {
            let message = format!("version {incoming} does not follow version {current}");
            assert_eq!(
                expect_next(current, incoming),
                Err(Failure::OutOfOrder(message))
            );
        }
        assert!(matches!(expect_unchanged(0), Err(Failure::Conflict(_))));
        assert_eq!(expect_unchanged(1), Ok(()));
    }

    #[test]
    fn the_error_names_the_missing_key_or_sequence_number() {
        let sequence_of = |event: Event| sequence(&Event::read(&event.whole()).unwrap());
        assert_eq!(sequence_of(numbered("e", " 007", 1)), Ok(7));
        for (event, expected) in [
            (sample("a", "e", 1), "no ordering key"),
            (numbered("e", "1", 1).with("sequence", "x"), "no sequence"),
            (numbered("e", "1700000000.000200", 1), "not an integer"),
            (numbered("e", "-1", 1), "not an integer"),
            (numbered("e", "9223372036854775808", 1), "not an integer"),
        ] {
            let message = sequence_of(event).unwrap_err();
            assert!(
                !message.may_pass() && message.to_string().contains(expected),
                "{message}"
            );
        }
    }
}
