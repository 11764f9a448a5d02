//! Measures how much of a parking store each tenant uses.
//!
//! The figures are summed from the key records. Stored totals would drift, because earlier releases share the store and would
//! not maintain them. The events that those releases have stored are not counted.

use std::collections::HashMap;

use super::backlog::store::BacklogStore;
pub use super::backlog::usage::{KeyUsage, ParkingUsage, UsageByTenant};
use super::{KEYS_PAGE_SIZE, Key, ParkingError};

/// The setting with the time from which events that are parked for all destinations are counted.
const COUNTED_SINCE_SETTING: &str = "usage:since";

/// The number of events that are in memory at a time.
const PAGE_SIZE: usize = 16;

/// The events that have been read of a key that is parked for all destinations. Such a key's record has no size.
#[derive(Default)]
struct MeasuredKey {
    tenant: Box<str>,
    parked_at: u64,
    /// The number of events, including the uncounted ones.
    events: u64,
    last_sequence: Option<Box<str>>,
    usage: KeyUsage,
    /// The number of the latest measurement that has found the key.
    seen_in: u64,
}

impl MeasuredKey {
    /// Reads the events that are new, or all of them if some have been removed or inserted.
    async fn update(
        &mut self,
        store: &dyn BacklogStore,
        group: &str,
        key: &Key,
        counted_since: u64,
    ) -> Result<(), ParkingError> {
        if key.since == self.parked_at && key.events >= self.events {
            self.read_up_to(key.events, store, group, counted_since)
                .await?;
        }
        if key.since != self.parked_at || key.events != self.events {
            *self = Self {
                parked_at: key.since,
                ..Self::default()
            };
            self.read_up_to(key.events, store, group, counted_since)
                .await?;
        }
        Ok(())
    }

    async fn read_up_to(
        &mut self,
        events: u64,
        store: &dyn BacklogStore,
        group: &str,
        counted_since: u64,
    ) -> Result<(), ParkingError> {
        while self.events < events {
            let limit = usize::try_from(events - self.events)
                .map_or(PAGE_SIZE, |unread| unread.min(PAGE_SIZE));
            let page = store
                .events_for_all(group, self.last_sequence.as_deref(), limit)
                .await?;
            let Some(last) = page.last() else { break };
            self.last_sequence = Some(last.event.sequence.as_str().into());
            self.events += page.len() as u64;
            if let Some(tenant) = last.event.source().split('/').nth(1) {
                self.tenant = tenant.into();
            }
            for parked in page
                .iter()
                .filter(|parked| parked.parked_at >= counted_since)
            {
                self.usage.add(&parked.event, parked.event.size());
            }
        }
        Ok(())
    }
}

/// Measures one store repeatedly.
pub struct UsageMeter {
    started_at: u64,
    counted_since: Option<u64>,
    measurements: u64,
    keys: HashMap<String, MeasuredKey>,
}

impl UsageMeter {
    /// If no process has measured the store before, the events that were parked before `started_at` are never counted.
    pub fn new(started_at: u64) -> Self {
        Self {
            started_at,
            counted_since: None,
            measurements: 0,
            keys: HashMap::new(),
        }
    }

    /// Returns the time from which parked events are counted, and records it if this is the first process to ask.
    pub async fn counted_since(&mut self, store: &dyn BacklogStore) -> Result<u64, ParkingError> {
        if let Some(time) = self.counted_since {
            return Ok(time);
        }
        let Some(settings) = store.overview().await?.settings else {
            return Ok(self.started_at);
        };
        let stored_time = settings
            .get(COUNTED_SINCE_SETTING)
            .and_then(|time| time.parse().ok());
        // A later time is from before the clock was set back, or from a process that started later.
        let time = self.started_at.min(stored_time.unwrap_or(u64::MAX));
        if stored_time != Some(time) {
            // A gateway may have only read access, and then leaves this to the workers.
            let _ = store
                .put_setting(COUNTED_SINCE_SETTING, &time.to_string())
                .await;
        }
        Ok(*self.counted_since.insert(time))
    }

    /// Reads the usage of all tenants. This takes time in proportion to the number of keys.
    pub async fn measure(
        &mut self,
        store: &dyn BacklogStore,
    ) -> Result<UsageByTenant, ParkingError> {
        let counted_since = self.counted_since(store).await?;
        self.measurements += 1;
        let mut cursor = None::<String>;
        loop {
            let page = store
                .keys_for_all(cursor.as_deref(), KEYS_PAGE_SIZE)
                .await?;
            cursor = page.get(KEYS_PAGE_SIZE - 1).map(|(group, _)| group.clone());
            for (group, key) in page {
                let key_usage = self.keys.entry(group.clone()).or_default();
                key_usage.update(store, &group, &key, counted_since).await?;
                key_usage.seen_in = self.measurements;
            }
            if cursor.is_none() {
                break;
            }
        }
        self.keys.retain(|_, key| key.seen_in == self.measurements);
        self.keys.shrink_to(2 * self.keys.len());
        let mut usage = store.usage().await?;
        for key in self.keys.values() {
            usage.add(&key.tenant, key.usage, false);
            usage.mark_unrouted(&key.tenant, key.usage);
        }
        Ok(usage)
    }
}
