//! Keeps a worker from receiving events until its parking store has the current format, and reports later leftovers.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_engine::telemetry::Telemetry;
use hookgate_migrate::parking::old_keys::expect_no_old_keys;
use hookgate_parking::any::AnyParking;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::log_target;
use tokio::time::sleep;

pub(crate) const MIGRATION_MESSAGE: &str = "the parking store needs a migration, so no events are delivered\n\
    hint: run `hookgate migrate`";

/// Migrates a file, or waits for the migration of a shared store. `awaits_migration` is set meanwhile.
pub(super) async fn wait(
    parking: &AnyParking,
    telemetry: &Telemetry,
    awaits_migration: &AtomicBool,
) {
    loop {
        // Whether anything needs converting is checked only once, because that reads all key records.
        let result = if awaits_migration.load(Relaxed) {
            hookgate_migrate::parking::is_current(parking).await
        } else {
            Box::pin(hookgate_migrate::parking::prepare(parking)).await
        };
        if let Ok(is_current) = result {
            if awaits_migration.swap(!is_current, Relaxed) && is_current {
                tracing::info!(target: log_target::WORKER, "the parking store has been migrated");
            }
            if is_current {
                return;
            }
        }
        if let Some(line) = telemetry.parking_error_permit("format") {
            let left_out = line.suppressed;
            if let Err(error) = result {
                tracing::error!(target: log_target::WORKER, %error, left_out, "the parking store failed: no events are received until it recovers");
            } else {
                tracing::error!(target: log_target::WORKER, left_out, "{MIGRATION_MESSAGE}");
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Logs an error every minute while a shared store has keys that only a migration can read. Other keys are still delivered.
pub(super) async fn watch(parking: Arc<AnyParking>) {
    loop {
        if let Err(ParkingError::Unmigrated) = expect_no_old_keys(&parking).await {
            tracing::error!(target: log_target::WORKER,
                "an outdated worker has parked keys, whose events are not delivered\n\
                 hint: stop that worker, and run `hookgate migrate`"
            );
        }
        sleep(Duration::from_mins(1)).await;
    }
}
