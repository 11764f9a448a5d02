//! Keeps the circuit breakers and the stored pauses in step, so that a pause holds for all workers and across restarts.

use super::{BacklogRuntime, BacklogWorker};
use crate::breaker::Breaker;
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::parking::backlog::settings::BacklogSettings;
use crate::parking::{Parking, ParkingError};
use crate::routing::state::StoredPause;
use crate::work::LOG_TARGET;

impl BacklogRuntime {
    /// Pauses or resumes a destination for all workers.
    pub async fn set_paused(
        &self,
        name: &str,
        is_paused: bool,
        (stored, breaker): (&StoredPause, &Breaker),
    ) -> Result<(), ParkingError> {
        let (store, _refreshing) = (&*self.backlog.store, self.refreshing.lock().await);
        let mut settings = BacklogSettings::read(store).await?;
        settings
            .set_paused(store, name, is_paused, wall_ms())
            .await?;
        stored.apply(is_paused, breaker);
        if !is_paused {
            breaker.resume();
        }
        self.refresh.notify_one();
        Ok(())
    }
}

impl<D: Deliver, P: Parking> BacklogWorker<D, P> {
    /// Applies the stored pauses to the circuit breakers, and stores the pauses that 410 responses have caused.
    pub(super) async fn synchronize_pauses(&self, settings: &mut BacklogSettings) {
        if !settings.is_supported {
            return;
        }
        let (routing, store) = (self.work.routing.load_full(), &*self.runtime.backlog.store);
        for (name, active) in routing.iter() {
            let (stored, breaker) = (&active.stored_pause, &active.destination.breaker);
            if breaker.is_open()
                && breaker.is_paused()
                && !stored.is_paused()
                && let Err(error) = settings.set_paused(store, name, true, wall_ms()).await
                && let Some(line) = self.work.telemetry.parking_line("pause")
            {
                tracing::warn!(
                    target: LOG_TARGET, %error, destination = name, left_out = line.left_out,
                    "a destination's pause is not stored yet"
                );
            }
            stored.apply(settings.pause(name).since.is_some(), breaker);
        }
    }
}
