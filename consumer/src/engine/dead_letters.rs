//! Messages that the queue gives up on. They are brought into the parking, so that there is one place to look.
//!
//! The queue lets later events overtake a dead letter. So a message is parked at its last receive, while it still holds
//! them back. One that reaches the dead-letter queue all the same is put where it belongs among its key's parked events.

use std::collections::HashMap;

use tokio::time::sleep;

use super::Engine;
use crate::broker::{Broker, Pulled, REST};
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::event::Event;
use crate::parking::{self, FailureRecord, Parking, ParkingError, is_finished};
use crate::work::WorkOutcome;

/// The released log target, which filters and queries depend on. It differs from the module path.
const LOG_TARGET: &str = "hookgate_consumer::engine::dead";

/// The receives below which an event is always tried: a few restarts in a row are no reason to park it.
const OFTEN: u32 = 5;

/// The most keys whose latest dead letter is remembered.
const REMEMBERED: usize = 1_000;

fn never_acknowledged(event: &Event, then: &str) -> FailureRecord {
    let now = wall_ms();
    FailureRecord {
        error: format!(
            "received {} times and never acknowledged: {then}",
            event.receives
        ),
        attempts: event.receives,
        first_at: now,
        last_at: now,
        ..FailureRecord::default()
    }
}

impl<B: Broker, D: Deliver, P: Parking> Engine<B, D, P> {
    /// Returns a failure if the queue will not give this message out again.
    pub(super) async fn last_receive(&self, event: &Event) -> Option<FailureRecord> {
        if event.receives < OFTEN || self.dead.is_none() {
            return None;
        }
        let is_last = u64::from(event.receives) >= self.broker.max_receives().await?;
        is_last.then(|| {
            never_acknowledged(event, "it was parked before later events could overtake it")
        })
    }

    /// Empties the dead-letter queue into the parking, until the worker stops.
    pub(super) async fn dead_letters(&self) {
        let Some(dead) = &self.dead else {
            return;
        };
        // The place of each key's latest dead letter. The search for the next one's begins there.
        let mut places = HashMap::new();
        while let Some(pulled) = self.work.stop.run_until_cancelled(dead.pull(1)).await {
            if let Err(error) = &pulled {
                tracing::warn!(target: LOG_TARGET, %error, "no dead letters could be pulled");
                sleep(REST).await;
            }
            let pulled = pulled.unwrap_or_default();
            if pulled.is_empty() || places.len() >= REMEMBERED {
                places.clear();
            }
            for Pulled { mut event, receipt } in pulled {
                let after = places.remove(event.group());
                if let Err(error) = self.park_letter(&mut event, after).await {
                    self.work.telemetry.parking_failed();
                    tracing::warn!(target: LOG_TARGET, %error, "a dead letter is not parked yet");
                } else if let Err(error) = dead.delete(&receipt).await {
                    tracing::warn!(target: LOG_TARGET, %error, id = event.id(), "a message could not be deleted yet");
                } else {
                    self.work.note(&event, WorkOutcome::Parked, true).await;
                    places.insert(event.message.group_id, event.sequence);
                }
            }
        }
    }

    async fn park_letter(
        &self,
        event: &mut Event,
        after: Option<String>,
    ) -> Result<(), ParkingError> {
        let parking = &*self.work.parking;
        event.sequence = match self.work.guarded_place(event) {
            Some(place) => place,
            None => place(parking, event, after).await?,
        };
        let done = parking.done(event.known_by()).await?;
        if is_finished(&done) {
            return Ok(());
        }
        let failed = never_acknowledged(event, "it came by the dead-letter queue");
        self.work.park(event, failed, done).await
    }
}

/// Returns a dead letter's place in its key. Its sequence is the dead-letter queue's, and orders it among dead letters
/// alone. So the place is `A.B`: the sequence of the last parked event that the gateway received before it, and its own.
async fn place(
    parking: &impl Parking,
    letter: &Event,
    after: Option<String>,
) -> Result<String, ParkingError> {
    let (mut before, received_at) = (after.clone(), letter.received_at());
    let is_itself = |event: &Event| event.known_by() == letter.known_by();
    let found = parking::find(parking, letter.group(), after, |event| {
        let is_later = (event.received_at(), &event.sequence) > (received_at, &letter.sequence);
        if !is_later {
            before = Some(event.sequence.clone());
        }
        is_later || is_itself(event)
    });
    if let Some(parked) = found.await?.filter(|parked| is_itself(&parked.event)) {
        return Ok(parked.event.sequence);
    }
    let anchor = before.as_deref().and_then(|place| place.split('.').next());
    Ok(format!("{}.{}", anchor.unwrap_or("0"), letter.sequence))
}
