//! The control store's record of the shared parking store of an SQS queue, which cannot keep a record itself.

use std::io;
use std::time::Duration;

use hookgate_api::{ControlError, ControlStore, Location, ParkingRecord};
use hookgate_process::clock::{Clock as _, SystemClock};

/// The time after which the control store counts as unreachable.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The time for which a process that is killed during [`ControlRecord::advance`] keeps others from it.
const LEASE_MS: u64 = 60_000;

/// The place of one record. Its methods do nothing while there is no control store.
#[derive(Clone)]
pub(super) struct ControlRecord {
    pub control: Location,
    /// The queue's URL and the parking store's location. After a change of either, no store is expected.
    pub name: String,
}

impl ControlRecord {
    pub async fn get(&self) -> io::Result<Option<ParkingRecord>> {
        self.run(ControlStore::parking_record).await
    }

    /// Returns `false` if the record is no longer `expected`.
    pub async fn replace(
        &self,
        expected: Option<ParkingRecord>,
        new: Option<ParkingRecord>,
    ) -> io::Result<bool> {
        self.run(move |store, name| store.replace_parking_record(name, expected.as_ref(), new))
            .await
    }

    /// Runs `write`, which gives the parking store `generation`, and then records it. Does nothing while another process
    /// does so, because a late write of a lower generation would look like a restore.
    pub async fn advance<E: From<io::Error>>(
        &self,
        recorded: ParkingRecord,
        generation: u64,
        write: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        let leased = ParkingRecord {
            leased_at: SystemClock.wall_ms(),
            ..recorded.clone()
        };
        if leased.leased_at.abs_diff(recorded.leased_at) >= LEASE_MS
            && self.replace(Some(recorded), Some(leased.clone())).await?
        {
            write.await?;
            let advanced_record = ParkingRecord {
                generation,
                leased_at: 0,
                ..leased.clone()
            };
            self.replace(Some(leased), Some(advanced_record)).await?;
        }
        Ok(())
    }

    async fn run<T: Default + Send + 'static>(
        &self,
        call: impl FnOnce(&ControlStore, &str) -> Result<T, ControlError> + Send + 'static,
    ) -> io::Result<T> {
        let Self { control, name } = self.clone();
        let blocking_call = move || match ControlStore::open_existing(&control)? {
            Some(store) => call(&store, &name),
            None => Ok(T::default()),
        };
        tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(blocking_call))
            .await??
            .map_err(io::Error::other)
    }
}
