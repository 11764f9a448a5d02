//! Erases deleted tenants from the embedded queue's files and from the payload store, once their messages have been consumed.
//!
//! Every gateway does this for its own stores, whichever process has finished the deletion.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use hookgate_config_file::Role;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::spill::DAMAGED_SUFFIX;
use hookgate_interfaces::queue::TenantId;
use hookgate_payloads::{PayloadLocation, SPILL_PREFIX};
use hookgate_telemetry::target;
use tokio::time::sleep;

use super::Service;
use super::backends::Backends;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failure.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// Never returns. No store records an erasure, so a new process repeats those of all names that are still reserved.
pub(super) async fn watch(service: &Service) {
    let gateway = &service.gateway;
    let Some(api) = service
        .api
        .as_ref()
        .filter(|_| service.live.load().loaded.settings.role != Role::Worker)
    else {
        return std::future::pending().await;
    };
    let mut erased_deletions = HashSet::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let mut deletions = api.follower.deletions(gateway.clock.wall_ms());
        deletions.retain(|deletion| {
            deletion.is_finished
                && !erased_deletions.contains(&(deletion.tenant.clone(), deletion.reserved_until))
        });
        // Consumers of SQS that are not workers still get the tenant's messages, and need their bodies.
        let can_erase = gateway.backend.embedded_queues().is_some()
            || service
                .live
                .load()
                .loaded
                .settings
                .worker
                .sections
                .delivers();
        deletions.retain(|deletion| can_erase && is_unused(gateway, &deletion.tenant));
        let mut last_failure = None;
        for deletion in deletions {
            match erase(gateway, &deletion.tenant).await {
                Ok(()) => _ = erased_deletions.insert((deletion.tenant, deletion.reserved_until)),
                Err(error) => last_failure = Some((deletion.tenant, error)),
            }
        }
        if let Some((tenant, error)) = last_failure {
            tracing::warn!(target: target::MONITOR, tenant, %error, "the data of a deleted tenant cannot be removed yet");
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns whether the file has not taken a tenant's name, and none of its events are spilled or in the embedded queue.
fn is_unused(gateway: &Gateway<Backends>, tenant: &str) -> bool {
    !gateway.tenants.load().is_in_file(tenant)
        && !gateway.spill_by_tenant().contains_key(tenant)
        && gateway.backend.embedded_queues().is_none_or(|queue| {
            !queue
                .bytes_by_tenant()
                .contains_key(&TenantId::from_name(tenant))
        })
}

async fn erase(
    gateway: &Gateway<Backends>,
    tenant: &str,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    if let Some(store) = &gateway.messages.payloads {
        for object in store.list(&format!("{SPILL_PREFIX}{tenant}/")).await? {
            if object.key.ends_with(DAMAGED_SUFFIX) {
                store.delete(&object.key).await?;
            }
        }
        let delete_result = store.delete_large(tenant).await;
        // A gateway need not be allowed to delete these in S3, where the lifecycle rule then removes them.
        if !matches!(store.location(), PayloadLocation::S3 { .. }) {
            delete_result?;
        }
    }
    if let Some(queue) = gateway.backend.embedded_queues() {
        queue.erase_deleted().await?;
    }
    Ok(())
}
