//! Stores how long an event has been failing, so that `retry.max_age` holds across restarts and across the receives
//! that SQS forces every 12 hours.
//!
//! The record is a progress record under a key of its own, so it needs no migration and older releases ignore it.
//! Without it the event is only parked later, so a failure of the store is logged and does not delay delivery.

use std::time::Duration;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::log_target;
use hookgate_delivery::parking::{Parking, ParkingError};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::Received;
use serde::{Deserialize, Serialize};

use crate::telemetry::Telemetry;

/// The stored JSON. Times are in milliseconds since the Unix epoch.
#[derive(Serialize, Deserialize)]
struct StoredAge {
    destination: String,
    first_at: u64,
    age_ms: u64,
    /// The time at which the event had that age. `None` if the destination was paused, so that the age stood still.
    at: Option<u64>,
}

/// The stored age of one event at one destination.
pub(super) struct AgeRecord<'a, P> {
    parking: &'a P,
    telemetry: &'a Telemetry,
    event: &'a Received<'a>,
    destination: &'a str,
    exists: bool,
}

impl<'a, P: Parking> AgeRecord<'a, P> {
    pub fn new(
        parking: &'a P,
        telemetry: &'a Telemetry,
        event: &'a Received<'a>,
        destination: &'a str,
    ) -> Self {
        Self {
            parking,
            telemetry,
            event,
            destination,
            exists: false,
        }
    }

    /// Returns whether the record has been loaded or may have been saved.
    pub fn exists(&self) -> bool {
        self.exists
    }

    /// Returns the time of the event's first attempt and its current age.
    pub async fn load(&mut self) -> Option<(u64, Duration)> {
        let stored_age = self.parking.done(&self.key()).await;
        let stored_age: StoredAge =
            serde_json::from_str(self.ok_or_log(stored_age)?.first()?).ok()?;
        self.exists = stored_age.destination == self.destination;
        let elapsed_ms = stored_age.at.map_or(0, |at| wall_ms().saturating_sub(at));
        let age = Duration::from_millis(stored_age.age_ms.saturating_add(elapsed_ms));
        self.exists.then_some((stored_age.first_at, age))
    }

    pub async fn save(&mut self, first_at: u64, age: Duration, is_paused: bool) {
        let stored = StoredAge {
            destination: self.destination.to_owned(),
            first_at,
            age_ms: age.as_millis().try_into().unwrap_or(u64::MAX),
            at: (!is_paused).then(wall_ms),
        };
        let key = self.key();
        let write_progress = async {
            self.parking
                .progress(&key, &[serde_json::to_string(&stored)?])
                .await
        };
        self.ok_or_log(write_progress.await);
        self.exists = true;
    }

    pub async fn remove(&self) {
        self.ok_or_log(self.parking.forget(&self.key()).await);
    }

    fn key(&self) -> String {
        ReservedKey::FailureAge(&self.event.effect()).encode()
    }

    fn ok_or_log<T>(&self, result: Result<T, ParkingError>) -> Option<T> {
        let log = |error: &ParkingError| {
            if let Some(line) = self.telemetry.parking_error_permit("age") {
                tracing::warn!(
                    target: log_target::EVENTS, %error, id = self.event.id, left_out = line.suppressed,
                    "the age of a failing event is not stored"
                );
            }
        };
        result.inspect_err(log).ok()
    }
}
