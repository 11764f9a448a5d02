//! Records in the control store that tenants have finished moving to another queue. Any number of processes may do that.

use std::sync::{Arc, OnceLock, PoisonError};

use hookgate_ingest::pipeline::Gateway;
use hookgate_telemetry::target;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{ApiService, TICK_INTERVAL};
use crate::backends::Backends;

/// Returns the tenant and the epoch of each move that has nothing more to wait for.
fn finished_moves(api: &ApiService, gateway: &Gateway<Backends>) -> Vec<(String, u64)> {
    let moves = api
        .host
        .moves
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    gateway.telemetry.set_tenants_moving(moves.len());
    let context = api.host.context.load();
    let worker_slot = api.host.worker.upgrade();
    match worker_slot.as_deref().and_then(OnceLock::get) {
        Some(worker) => worker.queue_moves().drained(),
        None if context.active.loaded.settings.worker.sections.delivers() => Vec::new(),
        // Without any worker, a move ends with its switch.
        None => {
            let now = gateway.clock.wall_ms();
            let switched_moves = moves.iter().filter(|(_, since)| **since <= now);
            switched_moves
                .map(|(tenant, since)| (tenant.clone(), *since))
                .collect()
        }
    }
}

/// Finishes moves. Never returns.
pub(super) async fn run(api: &ApiService, gateway: &Gateway<Backends>) {
    loop {
        sleep(TICK_INTERVAL).await;
        // The follower reports an unreachable store, and the workers deliver without this record.
        for (tenant, epoch) in finished_moves(api, gateway) {
            let handler = Arc::clone(&api.handler);
            let name = tenant.clone();
            if !api.follower.is_unreachable()
                && let Ok(true) = spawn_blocking(move || handler.finish_move(&name, epoch)).await
                && api.follower.refresh(&tenant).await
            {
                tracing::info!(target: target::MONITOR, tenant, "a tenant has finished moving to another queue");
            }
        }
    }
}
