//! The stored description of why an event has failed.

use hookgate_mask::MaskedText;
use serde::{Deserialize, Deserializer, Serialize};

/// Reads a stored error, and masks the credentials in any URL that it quotes.
fn masked<'de, D: Deserializer<'de>>(stored: D) -> Result<String, D::Error> {
    Ok(MaskedText::new(&String::deserialize(stored)?).into())
}

/// The details of an event's failure.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRecord {
    /// The error message of the last attempt.
    #[serde(deserialize_with = "masked")]
    pub error: String,
    /// The name of the destination that failed. Empty if no destination was called.
    pub destination: String,
    /// The total number of attempts.
    pub attempts: u32,
    /// The time of the first attempt, in milliseconds since the Unix epoch.
    pub first_at: u64,
    /// The time of the last attempt, in milliseconds since the Unix epoch.
    pub last_at: u64,
}

impl FailureRecord {
    /// Combines the failure of a retry with the earlier failure of the same event.
    #[must_use]
    pub fn after(self, earlier: Option<&Self>) -> Self {
        Self {
            attempts: self.attempts + earlier.map_or(0, |earlier| earlier.attempts),
            first_at: earlier
                .map(|earlier| earlier.first_at)
                .filter(|at| *at != 0)
                .unwrap_or(self.first_at),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_error_is_masked_when_it_is_read() {
        let stored_json = r#"{"error":"item 2 of 3: 400 from https://me:hush@app.test/?token=hush",
            "destination":"app","attempts":1,"first_at":1,"last_at":1}"#;
        let record: FailureRecord = serde_json::from_str(stored_json).unwrap();
        assert_eq!(
            record.error,
            "item 2 of 3: 400 from https://me:***@app.test/?token=***"
        );
    }
}
