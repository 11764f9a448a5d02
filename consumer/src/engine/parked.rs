//! The engine's work beside the queue: parked keys that an operator wants tried again, and the broker's dead letters.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::Engine;
use crate::broker::{Broker, BrokerError, Pulled, REST};
use crate::destination::Deliver;
use crate::parking::{self, Amount, FINISHED, Failed, Key, KeyState, Parking, ParkingError, TAKEN};
use crate::work::{Left, wall_ms};

/// How often parked keys are looked at for retries.
const LOOK: Duration = Duration::from_millis(500);

impl<B: Broker, D: Deliver, P: Parking> Engine<B, D, P> {
    /// Tries parked keys again that an operator asked for, each in order.
    pub(super) async fn retries(self: &Arc<Self>) {
        let mut at_work: HashMap<String, AbortOnDropHandle<()>> = HashMap::new();
        let mut looks = interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = looks.tick() => {}
                () = self.work.stop.cancelled() => break,
            }
            at_work.retain(|_, task| !task.is_finished());
            let keys = match self.look().await {
                Ok(keys) => keys,
                Err(error) => {
                    tracing::error!(%error, "parked keys cannot be looked at");
                    continue;
                }
            };
            for (group, key) in keys {
                if key.state == KeyState::Retry && !at_work.contains_key(&group) {
                    let engine = Arc::clone(self);
                    let again = group.clone();
                    let task = async move { engine.retry(again, key.rate).await };
                    at_work.insert(group, AbortOnDropHandle::new(tokio::spawn(task)));
                }
            }
        }
        for task in at_work.into_values() {
            let _ = task.await;
        }
    }

    /// Returns all parked keys, and tells how much is parked.
    async fn look(&self) -> Result<BTreeMap<String, Key>, ParkingError> {
        let keys = self.work.parking.keys().await?;
        self.work.telemetry.parked(Amount::of(&keys), wall_ms());
        Ok(keys)
    }

    /// Tries a key's events again, in order, as long as the key is this worker's to try.
    async fn retry(&self, group: String, rate: u32) {
        let every_event = async {
            while !self.work.stop.is_cancelled() && self.retry_one(&group).await? {
                if rate > 0 {
                    sleep(Duration::from_secs(1) / rate).await;
                }
            }
            Ok::<_, Left>(())
        };
        let keeps = async {
            loop {
                sleep(TAKEN / 3).await;
                match self.work.parking.take(&group, wall_ms()).await {
                    Ok(true) => {}
                    // Taken away, or parked again: the event at work goes on to its end where it is this worker's.
                    Ok(false) => return,
                    Err(error) => {
                        tracing::warn!(%error, key = group, "a key could not be kept for its retry yet");
                    }
                }
            }
        };
        let mut keeps = std::pin::pin!(keeps);
        let mut every_event = std::pin::pin!(every_event);
        let ended = tokio::select! {
            ended = &mut every_event => ended,
            () = &mut keeps => every_event.await,
        };
        if let Err(error) = ended {
            tracing::warn!(%error, key = group, "the retry of a key stopped");
        }
    }

    /// Tries a key's first event again: whether the key goes on with the next one.
    async fn retry_one(&self, group: &str) -> Result<bool, Left> {
        // Parked again, dropped, or another worker's.
        if !self.work.parking.take(group, wall_ms()).await? {
            return Ok(false);
        }
        match parking::first(&*self.work.parking, group).await? {
            Some(first) => self.work.again(first).await,
            None => Ok(false),
        }
    }

    /// Brings the broker's dead letters into the parking, so that there is one place to look.
    pub(super) async fn dead_letters(&self) {
        let Some(dead) = &self.dead else {
            return;
        };
        while !self.work.stop.is_cancelled() {
            let pulled = tokio::select! {
                pulled = dead.pull(1) => pulled,
                () = self.work.stop.cancelled() => return,
            };
            match pulled {
                Ok(pulled) => {
                    for pulled in pulled {
                        self.bury(dead, pulled).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "no dead letters could be pulled");
                    sleep(REST).await;
                }
            }
        }
    }

    async fn bury(&self, dead: &B, pulled: Pulled) {
        if let Err(error) = self.bring_home(dead, pulled).await {
            tracing::warn!(%error, "a dead letter is not parked yet");
        }
    }

    async fn bring_home(&self, dead: &B, pulled: Pulled) -> Result<(), BrokerError> {
        let unavailable = |error: ParkingError| BrokerError::Unavailable(error.to_string());
        let done = self.work.parking.done(pulled.event.known_by()).await;
        let done = done.map_err(unavailable)?;
        let is_finished = done.iter().any(|done| done == FINISHED);
        let now = wall_ms();
        let failed = Failed {
            error: format!(
                "received {} times and never acknowledged: it came by the dead-letter queue",
                pulled.event.receives
            ),
            attempts: pulled.event.receives,
            first_at: now,
            last_at: now,
            ..Failed::default()
        };
        if !is_finished {
            let parked = self.work.park(&pulled.event, failed, done).await;
            parked.map_err(unavailable)?;
        }
        dead.delete(&pulled.receipt).await?;
        let noted = self.work.parking.acknowledged(&pulled.event).await;
        noted.map_err(unavailable)
    }
}
