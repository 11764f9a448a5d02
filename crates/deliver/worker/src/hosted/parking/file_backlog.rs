//! Finds out whether a tenant's backlog is from a time when the configuration file defined the tenant.

use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::BacklogId;
use hookgate_backlog::store::BacklogStore;
use hookgate_engine::routing::route::SYSTEM_NAME;
use hookgate_message::tenant_version;
use tokio::time::timeout;

/// The start of a key that is a digest. Any other key starts with its tenant's name and a dot.
pub(super) const DIGEST_PREFIX: &str = "~";

/// Shorter than the time that the management API waits for the parking store.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Also returns true if the store fails or is slow, so call this only for a tenant that has something in the store.
pub(super) async fn may_exist(store: &dyn BacklogStore, tenant: &str) -> bool {
    !matches!(timeout(TIMEOUT, exists(store, tenant)).await, Ok(Ok(false)))
}

/// Checks one event at each destination. Only the events of the management API's tenants have a tenant version.
async fn exists(store: &dyn BacklogStore, tenant: &str) -> Result<bool, ParkingError> {
    let prefix = format!("{tenant}.");
    let totals = store.overview().await?.totals;
    for ((destination, owner), events) in &totals {
        if owner != tenant || *events == 0 {
            continue;
        }
        // A global destination also has the keys of other tenants. Each key has at least one event.
        let destination_totals = totals.iter().filter(|((name, _), _)| name == destination);
        let max_keys: u64 = destination_totals.map(|(_, events)| events).sum();
        let limit = usize::try_from(max_keys).unwrap_or(usize::MAX);
        let mut keys = store.due(destination, limit).await?;
        keys.retain(|(_, key)| key.starts_with(&prefix) || key.starts_with(DIGEST_PREFIX));
        keys.sort_by_key(|(_, key)| key.starts_with(DIGEST_PREFIX));
        for (_, key) in keys {
            let id = BacklogId::new(&key, destination);
            let Some(first) = store.entries(&id, "", 1).await?.pop() else {
                continue;
            };
            // A notification can lack the version of a tenant of the API.
            if first.entry.route.tenant != tenant || first.entry.route.source == SYSTEM_NAME {
                continue;
            }
            if tenant_version(&first.entry.event.message).is_none() {
                return Ok(true);
            }
            break;
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hookgate_backlog::Backlog;
    use hookgate_backlog::key::{AddReason, NewEntry};
    use hookgate_backlog::record::EntryRoute;
    use hookgate_backlog::testing::memory::MemoryParking;
    use hookgate_policy::testing::sample;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_waiting_events_without_a_tenant_version_are_from_the_file() {
        let backlog = Backlog::new(Arc::new(MemoryParking::default()));
        for (key, tenant, source, context) in [
            (
                "api.orders.a",
                "api",
                "orders",
                r#""tenant_version":7,"v":1"#,
            ),
            ("plain.orders.a", "plain", "orders", r#""v":1"#),
            ("~digest", "hashed", "orders", r#""v":1"#),
            ("notified._hookgate.a", "notified", SYSTEM_NAME, r#""v":1"#),
        ] {
            let event = sample(key, "e1", 1).with(r#""v":1"#, context);
            let route = EntryRoute {
                tenant: tenant.into(),
                source: source.into(),
                ..EntryRoute::default()
            };
            let reason = AddReason::Waiting(Duration::ZERO, None);
            let mut entry = NewEntry::sample(event, 1, route, reason);
            let mut key_backlog = backlog.key(BacklogId::new(key, "global"), None);
            Box::pin(key_backlog.add(&mut entry, None)).await.unwrap();
        }
        for (tenant, expected) in [
            ("api", false),
            ("plain", true),
            ("hashed", true),
            ("notified", false),
            ("new", false),
        ] {
            let has_backlog = may_exist(&*backlog.store, tenant).await;
            assert_eq!(has_backlog, expected, "{tenant}");
        }
    }
}
