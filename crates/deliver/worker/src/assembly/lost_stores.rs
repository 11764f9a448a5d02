//! Reports the loss of a shared parking store, a history in PostgreSQL or a payload store in S3. Delivery continues.
//!
//! The history and the payload store get a marker with the parking store's id. The parking store records the marker once it is
//! written, so a recorded marker that is absent means a loss, also after a kill or during concurrent starts.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::settings::STORE_ID;
use hookgate_engine::telemetry::Telemetry;
use hookgate_history::{HistoryStore, Location, Recorder};
use hookgate_parking::any::AnyParking;
use hookgate_payloads::{KEPT_PREFIX, PayloadError, PayloadLocation, PayloadStore};
use hookgate_policy::log_target;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// The time before the first repetition of a check that has failed. It doubles up to [`CHECK_INTERVAL`].
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);

/// The time between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The time that a statement in the history may take.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) const PARKING_LOST_MESSAGE: &str = "the parking store was emptied or replaced while this process ran\n\
    hint: restore it from the database's backup, or give up its events with `hookgate stores accept-loss parking` and restart";

/// Waits for the next check. The worker reports the failures of its stores elsewhere.
async fn wait(delay: &mut Duration, has_succeeded: bool) {
    if has_succeeded {
        *delay = CHECK_INTERVAL;
    }
    sleep(*delay).await;
    *delay = CHECK_INTERVAL.min(*delay * 2);
}

/// Compares the parking store's id with the first one that it had. Writes nothing, so that a restore can run meanwhile.
pub(super) async fn watch_parking(parking: Arc<AnyParking>, telemetry: Arc<Telemetry>) {
    let mut first_id = None;
    let mut delay = FIRST_RETRY_DELAY;
    loop {
        if let Ok(found) = parking.identity().await {
            first_id = first_id.or_else(|| found.id.clone());
            let is_lost = found.id != first_id;
            match (telemetry.parking_lost.set(i64::from(is_lost)), is_lost) {
                (0, true) => {
                    tracing::error!(target: log_target::WORKER, "{PARKING_LOST_MESSAGE}");
                }
                (1, false) => {
                    tracing::info!(target: log_target::WORKER, "the parking store was restored");
                }
                _ => {}
            }
        }
        wait(&mut delay, first_id.is_some()).await;
    }
}

/// Checks the marker in the history, whenever that is in PostgreSQL.
pub(super) async fn watch_history(parking: Arc<AnyParking>, history: Recorder) {
    let mut delay = FIRST_RETRY_DELAY;
    loop {
        let (_, location) = history.location();
        let is_checked = match location.filter(|location| location.directory().is_none()) {
            Some(location) => {
                let store = format!("the history in {location}");
                let consequence = "earlier events cannot be searched or replayed";
                check(&parking, &store, consequence, |id| {
                    mark_history(location, id)
                })
                .await
                .is_some()
            }
            None => false,
        };
        wait(&mut delay, is_checked).await;
    }
}

/// Checks the marker in a payload store.
pub(super) async fn watch_payloads(parking: Arc<AnyParking>, location: PayloadLocation) {
    let store = format!("the payload store in {location}");
    let consequence = "spilled events are lost, and a large event without its body is parked";
    let payloads = PayloadStore::new(location, Counter::default());
    let mut delay = FIRST_RETRY_DELAY;
    loop {
        let check_result = check(&parking, &store, consequence, |id| {
            mark_payloads(&payloads, id)
        })
        .await;
        wait(&mut delay, check_result.is_some()).await;
    }
}

/// Reports a loss once. `mark` writes the marker, and returns whether it was absent. Both return `None` after a failure.
async fn check<F: Future<Output = Option<bool>>>(
    parking: &AnyParking,
    store: &str,
    consequence: &str,
    mark: impl FnOnce(String) -> F,
) -> Option<()> {
    let backlog = parking.backlog_store();
    let mut settings = backlog.overview().await.ok()?.settings;
    let name = format!("identity:marker:{store}");
    let was_absent = mark(settings.remove(STORE_ID)?).await?;
    if !settings.contains_key(&name) {
        backlog.put_setting(&name, "true").await.ok()?;
    } else if was_absent {
        tracing::error!(target: log_target::WORKER,
            "{store} was emptied, or is not the one that was used before: {consequence}\n\
             hint: delivery continues; check the store's address, or restore it from its backup"
        );
    }
    Some(())
}

async fn mark_history(location: Location, id: String) -> Option<bool> {
    let (sender, result) = oneshot::channel();
    // Unlike a blocking task, a thread cannot delay the exit.
    std::thread::Builder::new()
        .spawn(move || {
            let store = HistoryStore::open_with_timeout(&location, TIMEOUT);
            let _ = sender.send(store.and_then(|mut store| store.add_marker(&id)).ok());
        })
        .ok()?;
    result.await.ok()?
}

async fn mark_payloads(payloads: &PayloadStore, id: String) -> Option<bool> {
    // Workers may write only to this area, and its objects do not expire.
    let key = format!("{KEPT_PREFIX}{id}.marker");
    match payloads.get(&key, id.len()).await {
        Err(PayloadError::Missing(_)) => payloads.put(&key, id.into()).await.ok().map(|()| true),
        found => found.ok().map(|_| false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_payload_marker_is_absent_only_at_first_and_after_a_loss() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("payloads");
        for _ in 0..2 {
            let store =
                PayloadStore::new(PayloadLocation::Directory(path.clone()), Counter::default());
            for (id, is_absent) in [("a", true), ("b", true), ("a", false)] {
                assert_eq!(mark_payloads(&store, id.into()).await, Some(is_absent));
            }
            std::fs::remove_dir_all(&path).unwrap();
        }
    }
}
