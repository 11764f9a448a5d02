//! The settings that all workers share through the store, such as which destinations are paused.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ParkingError;
use crate::store::{BacklogStore, StoreOverview};

/// The setting with the version of the store's format.
pub const FORMAT_SETTING: &str = "format";

/// The only format from which a worker delivers.
pub const FORMAT: u32 = 2;

/// The setting with the store's random id.
pub const STORE_ID: &str = "identity:id";

/// The prefix of a destination's [`PauseRecord`].
const PAUSE_PREFIX: &str = "pause:";

/// The pauses of one destination, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseRecord {
    /// The start of the current pause, since the Unix epoch.
    pub since: Option<u64>,
    /// The total length of the pauses that have ended.
    pub(crate) ended: u64,
    /// Whether an operator has asked for the current pause, so that the tenant cannot end it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_operator: bool,
}

impl PauseRecord {
    /// Returns the total time for which the destination has been paused.
    pub fn total(self, now: u64) -> u64 {
        self.ended + self.since.map_or(0, |since| now.saturating_sub(since))
    }
}

/// The settings that all workers of a store share.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BacklogSettings {
    pauses: BTreeMap<String, PauseRecord>,
}

impl BacklogSettings {
    /// Reads the settings from a store.
    pub async fn read(store: &dyn BacklogStore) -> Result<Self, ParkingError> {
        Self::of(&store.overview().await?)
    }

    /// Parses the settings in a store's overview.
    pub fn of(overview: &StoreOverview) -> Result<Self, ParkingError> {
        let mut pauses = BTreeMap::new();
        for (name, value) in &overview.settings {
            if let Some(destination) = name.strip_prefix(PAUSE_PREFIX) {
                pauses.insert(destination.to_owned(), serde_json::from_str(value)?);
            }
        }
        Ok(Self { pauses })
    }

    /// Returns a destination's pause record, which is empty if it was never paused.
    pub fn pause(&self, destination: &str) -> PauseRecord {
        self.pauses.get(destination).copied().unwrap_or_default()
    }

    /// Returns the paused destinations of a tenant.
    pub fn paused_of(&self, tenant: &str) -> Vec<String> {
        let is_owned = |name: &str| {
            name.split_once('/')
                .is_some_and(|(owner, _)| owner == tenant)
        };
        let paused_destinations = self
            .pauses
            .iter()
            .filter(|(name, pause)| pause.since.is_some() && is_owned(name));
        paused_destinations.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the names that are paused or have been.
    pub fn recorded_names(&self) -> impl Iterator<Item = &String> {
        self.pauses.keys()
    }

    /// Removes the record of a destination's pauses, from the store and from this copy of its settings.
    pub async fn forget(
        &mut self,
        store: &dyn BacklogStore,
        destination: &str,
    ) -> Result<(), ParkingError> {
        self.pauses.remove(destination);
        store
            .remove_setting(&format!("{PAUSE_PREFIX}{destination}"))
            .await
    }

    /// Pauses or resumes a destination, in the store and in this copy of its settings.
    pub async fn set_paused(
        &mut self,
        store: &dyn BacklogStore,
        destination: &str,
        is_paused: bool,
        now: u64,
    ) -> Result<(), ParkingError> {
        let old_pause = self.pause(destination);
        if old_pause.since.is_some() == is_paused {
            return Ok(());
        }
        let new_pause = PauseRecord {
            since: is_paused.then_some(now),
            ended: old_pause.total(now),
            by_operator: false,
        };
        self.put_pause(store, destination, new_pause).await
    }

    /// Pauses a destination in the store, or takes over its current pause, so that its tenant cannot resume it.
    pub async fn pause_as_operator(
        store: &dyn BacklogStore,
        destination: &str,
        now: u64,
    ) -> Result<(), ParkingError> {
        let mut settings = Self::read(store).await?;
        let old_pause = settings.pause(destination);
        let new_pause = PauseRecord {
            since: old_pause.since.or(Some(now)),
            by_operator: true,
            ..old_pause
        };
        settings.put_pause(store, destination, new_pause).await
    }

    async fn put_pause(
        &mut self,
        store: &dyn BacklogStore,
        destination: &str,
        after: PauseRecord,
    ) -> Result<(), ParkingError> {
        let name = format!("{PAUSE_PREFIX}{destination}");
        store
            .put_setting(&name, &serde_json::to_string(&after)?)
            .await?;
        self.pauses.insert(destination.to_owned(), after);
        Ok(())
    }
}
