//! Calls the parking store on behalf of an event, and waits for the store while it is failing.
//!
//! Meanwhile, the worker keeps the message invisible. Releasing it would increase its receive count until it moved to the
//! dead-letter queue, and the next event of its key would overtake it.

use std::borrow::Cow;
use std::time::Duration;

use hookgate_backlog::kept::KeepError;
use hookgate_backlog::store::KeyLookup;
use hookgate_backlog::{Backlog, Parking, ParkingError};
use hookgate_policy::event::Event;
use hookgate_policy::{broker, log_target};
use tokio::time::sleep;

use super::large::LargeBodies;
use super::{WorkError, WorkLease};
use crate::telemetry::Telemetry;

/// The delay before retrying a failed call.
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) struct StoreAccess<'a> {
    pub parking: &'a Parking,
    pub backlog: &'a Backlog,
    pub large: &'a LargeBodies,
    pub telemetry: &'a Telemetry,
}

impl StoreAccess<'_> {
    /// Retries a call to the parking store until it succeeds, the worker stops or the lease is lost.
    pub async fn retry<T, F>(
        &self,
        key: &str,
        lease: &impl WorkLease,
        call: impl Fn() -> F,
    ) -> Result<T, ParkingError>
    where
        F: Future<Output = Result<T, ParkingError>>,
    {
        loop {
            match call().await {
                Ok(value) => {
                    self.record_success();
                    return Ok(value);
                }
                Err(error) => self.back_off(key, lease, error).await?,
            }
        }
    }

    /// Like [`LargeBodies::keep`], with the retries of [`Self::retry`].
    pub async fn keep_body<'a>(
        &self,
        event: &'a Event,
        lease: &impl WorkLease,
    ) -> Result<Cow<'a, Event>, WorkError> {
        loop {
            match self.large.keep(event).await {
                Ok(kept_event) => return Ok(kept_event),
                Err(KeepError::Parking(error)) => {
                    self.back_off(event.group(), lease, error).await?;
                }
                Err(KeepError::Payloads(_)) => lease
                    .cancellation()
                    .run_until_cancelled(sleep(broker::RETRY_DELAY))
                    .await
                    .ok_or(WorkError::Stopping)?,
            }
        }
    }

    pub fn record_success(&self) {
        if let Some(failures) = self.telemetry.record_parking_success() {
            tracing::info!(target: log_target::EVENTS, failures, "the parking store works again");
        }
    }

    /// Logs a failed call and waits before the next one. Returns the error if the worker stops or the lease is lost.
    pub async fn back_off(
        &self,
        key: &str,
        lease: &impl WorkLease,
        error: ParkingError,
    ) -> Result<(), ParkingError> {
        if let Some(line) = self.telemetry.parking_error_permit("event") {
            tracing::error!(
                target: log_target::EVENTS,
                %error, key, left_out = line.suppressed,
                "the parking store failed: this key's events are not acknowledged until it recovers"
            );
        }
        lease
            .cancellation()
            .run_until_cancelled(sleep(RETRY_DELAY))
            .await
            .ok_or(error)
    }

    /// Reads an event's progress record, and its key's records.
    pub async fn look_up(&self, event: &Event) -> Result<KeyLookup, ParkingError> {
        let store = &self.backlog.store;
        store.lookup(event.group(), event.idempotency_key()).await
    }

    /// Replaces a progress record as part of a batch. An empty list deletes the record.
    pub async fn write_progress(&self, key: &str, progress: &[String]) -> Result<(), ParkingError> {
        self.backlog.progress(key, progress).await
    }
}
