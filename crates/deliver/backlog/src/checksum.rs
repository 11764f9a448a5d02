//! Adds a checksum to a stored event, and verifies it.
//!
//! A stored event begins with a JSON object. The checksum is that object's first field, and
//! is the CRC-32 of all bytes that follow it.

use serde::Serialize;

use crate::ParkingError;

const FIELD_PREFIX: &str = "{\"checksum\":\"";

/// The length of the field, with its eight digits, closing quote and comma.
const FIELD_LENGTH: usize = FIELD_PREFIX.len() + 10;

fn checksum_field(checksum: u32) -> String {
    format!("{FIELD_PREFIX}{checksum:08x}\",")
}

/// Serializes a struct with a checksum. A `body` follows it after a newline.
pub fn encode(head: &impl Serialize, body: Option<&str>) -> Result<String, ParkingError> {
    let head = serde_json::to_string(head)?;
    let parts = [
        &head[1..],
        body.map_or("", |_| "\n"),
        body.unwrap_or_default(),
    ];
    let mut checksum = crc32fast::Hasher::new();
    for part in parts {
        checksum.update(part.as_bytes());
    }
    let [fields, newline, body] = parts;
    Ok([&checksum_field(checksum.finalize()), fields, newline, body].concat())
}

/// Returns whether a stored event begins with a checksum.
pub fn has_checksum(stored: &[u8]) -> bool {
    stored.starts_with(FIELD_PREFIX.as_bytes())
}

/// Returns false if a stored event does not match its checksum. Releases up to 0.3.0 store none.
pub fn is_intact(stored: &[u8]) -> bool {
    !has_checksum(stored)
        || stored
            .split_at_checked(FIELD_LENGTH)
            .is_some_and(|(found, rest)| found == checksum_field(crc32fast::hash(rest)).as_bytes())
}

/// Returns the stored bytes, or an error if they do not match their checksum.
pub fn verified(stored: &[u8]) -> Result<&[u8], ParkingError> {
    if is_intact(stored) {
        Ok(stored)
    } else {
        Err(ParkingError::damaged(
            "an event does not match its checksum",
        ))
    }
}

#[cfg(test)]
mod tests {
    use hookgate_message::Received;
    use hookgate_policy::testing::sample;

    use crate::record::{BacklogEntry, EntryRoute};
    use crate::store::placed_entry;

    fn with_each_bit_changed(stored: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        (0..stored.len() * 8).map(|bit| {
            let mut corrupted_bytes = stored.to_vec();
            corrupted_bytes[bit / 8] ^= 1 << (bit % 8);
            corrupted_bytes
        })
    }

    #[test]
    fn a_flipped_bit_decodes_to_the_original_event_or_a_damaged_placeholder() {
        let event = sample("key", "e0", 1);
        let mut entry = BacklogEntry {
            event,
            added_at: 1,
            route: EntryRoute::default(),
            moved_from: None,
            failed: None,
            is_parked_for_all: false,
        };
        let stored_entry = entry.encode().unwrap();
        let entries = with_each_bit_changed(&stored_entry)
            .map(|bytes| placed_entry("key", "1", &bytes).entry)
            .filter_map(|read| (read != entry).then_some(read.event));
        for event in entries {
            assert!(event.is_damaged() && Received::read_unresolved(&event.whole()).is_err());
            assert_eq!(
                (event.group(), &*event.sequence, &*event.body),
                ("key", "1", "")
            );
        }
    }
}
