//! Stores incidents, so that all workers together report each one once.
//!
//! An incident is a key record without entries, at a destination that does not exist. That gives it conditional writes and an
//! index by time in every parking store. It adds nothing to the totals, so no worker drains it.

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, KeyRecord};
use hookgate_backlog::store::{BacklogStore, BacklogWrite, KeyChange};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::clock::wall_ms;
use serde::{Deserialize, Serialize};

use super::MAX_INCIDENTS;
use super::notification::{Notification, NotificationKind, ReportedUsage};
use crate::routing::health::MAX_FAILURE_GAP;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum IncidentStage {
    /// The notification has yet to be added to the backlogs. Any worker may do that once the record is due.
    Pending,
    /// The destination is failing. The record has been due since the reported failure.
    Open,
    /// The record only prevents a repetition, and is deleted when it is due.
    Reported,
}

/// An incident's record as it was last read or written.
pub(super) struct Incident<'a> {
    store: &'a dyn BacklogStore,
    id: BacklogId,
    record: Option<KeyRecord>,
    pub state: Option<(IncidentStage, Notification)>,
}

impl<'a> Incident<'a> {
    pub async fn read(store: &'a dyn BacklogStore, key: &str) -> Result<Self, ParkingError> {
        let id = BacklogId::new(key, &ReservedKey::Incidents.encode());
        let record = store.record(&id).await?;
        let state = record
            .as_ref()
            .and_then(|record| record.incident.as_deref())
            .map(serde_json::from_str)
            .transpose()?;
        Ok(Self {
            store,
            id,
            record,
            state,
        })
    }

    pub fn due_at(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.due)
    }

    /// Returns `false` if another process has changed the record.
    pub async fn write(
        &mut self,
        stage: IncidentStage,
        notification: &Notification,
        due: u64,
    ) -> Result<bool, ParkingError> {
        let incident = Some(serde_json::to_string(&(stage, notification))?.into());
        self.replace(Some(KeyRecord {
            id: self.id.clone(),
            version: fastrand::i64(..),
            due,
            incident,
            ..KeyRecord::default()
        }))
        .await
    }

    pub async fn replace(&mut self, after: Option<KeyRecord>) -> Result<bool, ParkingError> {
        let old_record = std::mem::replace(&mut self.record, after.clone());
        replace_record(self.store, &self.id, old_record, after).await
    }
}

/// Changes a record that has no entries. Returns `false` if it is no longer `before`.
pub(super) async fn replace_record(
    store: &dyn BacklogStore,
    id: &BacklogId,
    before: Option<KeyRecord>,
    after: Option<KeyRecord>,
) -> Result<bool, ParkingError> {
    let change = Some(KeyChange {
        id: id.clone(),
        before,
        after,
        add: None,
        remove: Vec::new(),
    });
    let write = BacklogWrite {
        change,
        progress: None,
    };
    store.write(vec![write]).await.pop().unwrap_or(Ok(false))
}

/// Returns the due times and keys of the incidents, earliest first.
pub(super) async fn due_incidents(
    store: &dyn BacklogStore,
) -> Result<Vec<(u64, String)>, ParkingError> {
    store
        .due(&ReservedKey::Incidents.encode(), MAX_INCIDENTS)
        .await
}

/// Records that a source has begun or ceased to reject deliveries. Returns `false` if the call is to be repeated later.
pub async fn report_source(
    store: &dyn BacklogStore,
    tenant: &str,
    source: &str,
    is_rejecting: bool,
) -> Result<bool, ParkingError> {
    let notification = Notification {
        kind: NotificationKind::Rejecting,
        tenant: tenant.to_owned(),
        source: source.to_owned(),
        ..Notification::default()
    };
    report(
        store,
        &ReservedKey::SourceIncident(tenant, source).encode(),
        notification,
        is_rejecting,
    )
    .await
}

/// Like [`report_source`], for a tenant that has begun or ceased to be near a limit.
pub async fn report_limit(
    store: &dyn BacklogStore,
    tenant: &str,
    usage: ReportedUsage,
    is_near: bool,
) -> Result<bool, ParkingError> {
    let key = ReservedKey::LimitIncident(tenant, &usage.limit).encode();
    let notification = Notification {
        kind: NotificationKind::Approaching,
        tenant: tenant.to_owned(),
        usage: Some(usage),
        ..Notification::default()
    };
    report(store, &key, notification, is_near).await
}

async fn report(
    store: &dyn BacklogStore,
    key: &str,
    notification: Notification,
    is_ongoing: bool,
) -> Result<bool, ParkingError> {
    let mut incident = Incident::read(store, key).await?;
    let now = wall_ms();
    match (incident.state.take(), is_ongoing) {
        (None, false) => Ok(true),
        (Some((IncidentStage::Pending, _)), false) if incident.due_at() > now => Ok(false),
        (Some((_, reported)), false) => {
            incident
                .write(
                    IncidentStage::Reported,
                    &reported,
                    incident.due_at().min(now + MAX_FAILURE_GAP),
                )
                .await
        }
        // The previous incident may have ended only recently.
        (Some((stage, _)), true) if incident.due_at() > now => {
            Ok(stage == IncidentStage::Pending || incident.due_at() > now + MAX_FAILURE_GAP)
        }
        (_, true) => {
            let notification = Notification {
                owner: notification.tenant.clone(),
                since: now,
                at: now,
                ..notification
            };
            incident
                .write(IncidentStage::Pending, &notification, 0)
                .await
        }
    }
}
