//! Removes the notifications about a deleted tenant that have not been delivered yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_backlog::key::{KeyBacklog, RemovalReason};
use hookgate_backlog::record::{BacklogId, BacklogState, RetryRate};
use hookgate_backlog::store::{BacklogStore, after_position, waiting_keys};
use hookgate_backlog::{Backlog, EVENTS_PAGE_SIZE, KEYS_PAGE_SIZE, ParkingError};
use serde_json::Value;

use super::store::{Incident, due_incidents};
use crate::routing::route::SYSTEM_NAME;

/// Removes a tenant's incidents, and the operator's notifications about it. The tenant's own notifications are discarded like
/// its other events.
pub async fn erase_notifications(
    store: Arc<dyn BacklogStore>,
    tenant: &str,
) -> Result<(), ParkingError> {
    let name = format!("){tenant}/");
    for (_, key) in due_incidents(&*store).await? {
        if key.contains(&name) {
            remove_incident(&*store, &key, tenant).await?;
        }
    }
    super::source_records::erase_tenant(&*store, tenant).await?;
    let backlog = Backlog::new(store);
    for id in operator_keys(&*backlog.store).await? {
        remove_entries(backlog.open(&id.key, &id.destination).await?, tenant).await?;
    }
    Ok(())
}

async fn remove_incident(
    store: &dyn BacklogStore,
    key: &str,
    tenant: &str,
) -> Result<(), ParkingError> {
    loop {
        let mut incident = Incident::read(store, key).await?;
        // The name of a global destination may start like those of the tenant's.
        let belongs_to_tenant = incident
            .state
            .take()
            .is_some_and(|(_, notification)| notification.tenant == tenant);
        if !belongs_to_tenant || incident.replace(None).await? {
            return Ok(());
        }
    }
}

/// Returns the waiting and parked keys of the notifications that no tenant owns.
async fn operator_keys(store: &dyn BacklogStore) -> Result<BTreeSet<BacklogId>, ParkingError> {
    let prefix = format!("{SYSTEM_NAME}.");
    let mut keys = BTreeSet::from_iter(waiting_keys(store, SYSTEM_NAME).await?);
    keys.retain(|id| id.key.starts_with(&prefix));
    let mut cursor = Some(BacklogId::new(&prefix, ""));
    while let Some(after) = cursor {
        let mut page = store.parked(&after, KEYS_PAGE_SIZE).await?;
        page.retain(|record| record.id.key.starts_with(&prefix));
        cursor = page.get(KEYS_PAGE_SIZE - 1).map(|last| last.id.clone());
        keys.extend(page.into_iter().map(|record| record.id));
    }
    Ok(keys)
}

async fn remove_entries(mut key: KeyBacklog, tenant: &str) -> Result<(), ParkingError> {
    let first = key.record().map(|record| record.first.clone());
    let mut start_position = String::new();
    loop {
        let page = key
            .store()
            .entries(key.id(), &start_position, EVENTS_PAGE_SIZE)
            .await?;
        let Some(last) = page.last() else { break };
        start_position = after_position(&last.position);
        for placed in &page {
            if serde_json::from_str::<Value>(&placed.entry.event.body)
                .is_ok_and(|body| body["tenant"] == tenant)
            {
                key.remove(placed, RemovalReason::TenantDeleted, None)
                    .await?;
            }
        }
    }
    // As after `parked skip`, a parked key continues without the event that has stopped it.
    if key.record().map(|record| &record.first) != first.as_ref() {
        key.change_parked(&[], BacklogState::Retry, RetryRate::default(), None)
            .await?;
    }
    Ok(())
}
