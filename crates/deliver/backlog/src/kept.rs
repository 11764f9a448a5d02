//! Keeps a copy of a large event's body for as long as a backlog entry needs it.
//!
//! Each record has a copy of its own, which is written before the record and deleted after it. A crash in between leaves an
//! orphan. A copy is named `STORE/KEY.TIME.RANDOM`. `STORE` identifies the parking store, because workers with different
//! parking stores may share a bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use hookgate_interfaces::payloads::{BodyStore, KEPT_ATTRIBUTE, KEPT_PREFIX, PayloadError};
use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::event::Event;
use hookgate_policy::failpoint;
use tokio::sync::OnceCell;

use crate::record::BacklogId;
use crate::store::{BacklogStore, after_position};
use crate::{EVENTS_PAGE_SIZE, ParkingError};

/// The prefix of the settings that name the parking store's ids. Workers that start together may each add one.
const ID_SETTING: &str = "payloads:";

/// The age up to which a copy's record may still be written. A worker holds a message for at most 12 hours.
const ORPHAN_GRACE_PERIOD: Duration = Duration::from_hours(24);

/// The interval between searches for orphans.
const SEARCH_INTERVAL: Duration = Duration::from_hours(1);

/// The copies that belong to one parking store.
pub struct KeptBodies {
    payloads: Arc<dyn BodyStore>,
    parking: Arc<dyn BacklogStore>,
    id: OnceCell<String>,
}

/// The failure of one of the two stores.
#[derive(Debug, thiserror::Error)]
pub enum KeepError {
    /// The parking store failed.
    #[error(transparent)]
    Parking(#[from] ParkingError),
    /// The payload store has logged this error.
    #[error(transparent)]
    Payloads(#[from] PayloadError),
}

/// Returns the ordering key and the time in a copy's name.
fn parse(name: &str) -> Option<(String, u64)> {
    let mut parts = name.split_once('/')?.1.split('.');
    let group_bytes = BASE64URL_NOPAD.decode(parts.next()?.as_bytes()).ok()?;
    Some((
        String::from_utf8(group_bytes).ok()?,
        parts.next()?.parse().ok()?,
    ))
}

/// Returns the tenant of the copy with this name, unless its ordering key is a digest.
pub fn tenant_of_copy(name: &str) -> Option<String> {
    let (key, _) = parse(name)?;
    Some(key.split_once('.')?.0.to_owned())
}

impl KeptBodies {
    /// Manages the copies in `payloads` that belong to the events in `parking`.
    pub fn new(payloads: Arc<dyn BodyStore>, parking: Arc<dyn BacklogStore>) -> Arc<Self> {
        Arc::new(Self {
            payloads,
            parking,
            id: OnceCell::new(),
        })
    }

    async fn store_ids(&self) -> Result<Vec<String>, ParkingError> {
        let id = |name: String| Some(name.strip_prefix(ID_SETTING)?.to_owned());
        let settings = self.parking.overview().await?.settings;
        Ok(settings.into_keys().filter_map(id).collect())
    }

    async fn read_or_add_id(&self) -> Result<String, ParkingError> {
        if let Some(id) = self.store_ids().await?.pop() {
            return Ok(id);
        }
        let id = format!("{:016x}", fastrand::u64(..));
        self.parking
            .put_setting(&format!("{ID_SETTING}{id}"), "true")
            .await?;
        Ok(id)
    }

    /// Returns a large event with a new copy of its body. If the body is lost, the event's attempt will report that.
    pub async fn keep(&self, event: &Event) -> Result<Event, KeepError> {
        let id = self.id.get_or_try_init(|| self.read_or_add_id()).await?;
        let name = format!(
            "{id}/{}.{}.{:016x}",
            BASE64URL_NOPAD.encode(event.group().as_bytes()),
            wall_ms(),
            fastrand::u64(..)
        );
        let mut kept_event = event.clone();
        if self.payloads.keep(&event.whole(), &name).await? {
            kept_event
                .message
                .attributes
                .retain(|(name, _)| name != KEPT_ATTRIBUTE);
            kept_event
                .message
                .attributes
                .push((KEPT_ATTRIBUTE.into(), name));
            failpoint::here(failpoint::AFTER_KEEP);
        }
        Ok(kept_event)
    }

    /// Deletes an event's copy after the removal of its record. `location` is the entry's backlog and
    /// position. It is read again, because a worker that has lost its lease removes nothing.
    pub async fn delete(&self, event: &Event, (backlog, position): (&str, &str)) {
        let name @ Some(_) = event.attribute(KEPT_ATTRIBUTE) else {
            return;
        };
        let id = BacklogId::new(event.group(), backlog);
        let found = self.parking.entries(&id, position, 1).await;
        if !found.is_ok_and(|found| {
            (found.iter()).all(|entry| entry.entry.event.attribute(KEPT_ATTRIBUTE) != name)
        }) {
            return;
        }
        failpoint::here(failpoint::BEFORE_UNKEEP);
        self.payloads.delete_kept(&event.message).await;
    }

    /// Deletes orphans periodically. Never returns.
    pub async fn clean_up(self: Arc<Self>) {
        loop {
            if let Err(error) = self.delete_orphans().await {
                tracing::warn!(target: "hookgate::payloads", %error, "the search for orphaned objects failed");
            }
            tokio::time::sleep(SEARCH_INTERVAL).await;
        }
    }

    async fn delete_orphans(&self) -> Result<(), KeepError> {
        let mut by_group = BTreeMap::<_, BTreeSet<_>>::new();
        let cutoff = wall_ms().saturating_sub(milliseconds(ORPHAN_GRACE_PERIOD));
        for id in self.store_ids().await? {
            for object in self.payloads.list(&format!("{KEPT_PREFIX}{id}/")).await? {
                let name = object.key.trim_start_matches(KEPT_PREFIX);
                if let Some((group, _)) = parse(name).filter(|(_, at)| *at < cutoff) {
                    by_group.entry(group).or_default().insert(name.to_owned());
                }
            }
        }
        for (group, names) in by_group {
            for name in self.unreferenced_names(&group, names).await? {
                self.payloads
                    .delete(&format!("{KEPT_PREFIX}{name}"))
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns those of `names` that no record of an ordering key has.
    async fn unreferenced_names(
        &self,
        group: &str,
        mut names: BTreeSet<String>,
    ) -> Result<BTreeSet<String>, ParkingError> {
        for record in self.parking.records(group).await? {
            let mut start_position = String::new();
            while !names.is_empty() {
                let page = self
                    .parking
                    .entries(&record.id, &start_position, EVENTS_PAGE_SIZE)
                    .await?;
                let Some(last) = page.last() else { break };
                start_position = after_position(&last.position);
                for name in page
                    .iter()
                    .filter_map(|entry| entry.entry.event.attribute(KEPT_ATTRIBUTE))
                {
                    names.remove(name);
                }
            }
        }
        Ok(names)
    }
}
