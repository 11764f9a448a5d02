//! Converts a file of `hookgate record` to the message that the gateway would queue.

use std::path::Path;
use std::sync::Arc;

use hookgate_config_file::LoadedConfig;
use hookgate_ingest::pipeline::{Gateway, Timing};
use hookgate_ingest::tenants::{Bindings, Tenants};
use hookgate_interfaces::MemoryPair;
use hookgate_listeners::route;
use hookgate_message::{Message, Received, attribute};
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_tools::vectors::{self, Vector};
use hookgate_process::clock::{SharedClock, SystemClock};

use super::escaped_error;
use crate::cli::admin_client::runtime;
use crate::cli::command_error::CommandError;
use crate::cli::source::ConfiguredSources;
use crate::cli::stored_tenants::account_holder;

/// Returns the source and the request, if the vectors are exactly one recording.
fn only_delivery(mut all: Vec<Vector>, now: u64) -> Option<(String, Delivery)> {
    let vector = all.pop().filter(|_| all.is_empty())?;
    let target = vector.recorded?.target;
    let (source, rest) = route(&target)?;
    let source = source.to_owned();
    let path_suffix = rest.to_owned();
    let delivery = Delivery {
        id: uuid::Uuid::now_v7(),
        // RFC 3339 ends with the year 9999.
        received_at: vector
            .timestamp_now
            .map_or(now, |seconds| seconds.min(253_402_300_799) * 1000),
        method: vector.method,
        target,
        rest: path_suffix,
        headers: vector.headers,
        body: vector.body,
    };
    Some((source, delivery))
}

/// Returns the delivery's source, as `TENANT/SOURCE`, and its message.
pub(super) fn message(
    path: &Path,
    loaded: &LoadedConfig,
) -> Result<(String, Message), CommandError> {
    let clock: SharedClock = Arc::new(SystemClock);
    let vectors = vectors::read(path).map_err(escaped_error)?;
    let Some((name, delivery)) = only_delivery(vectors, clock.wall_ms()) else {
        return Err(escaped_error(format!(
            "{} does not contain exactly one recorded delivery\nhint: use one file written by `hookgate record`",
            path.display()
        )));
    };
    let sources = ConfiguredSources::new(loaded).map_err(escaped_error)?;
    let source = sources.find(&name).map_err(escaped_error)?;
    let delivery = Arc::new(delivery);
    let build_message = |bindings| {
        let message = runtime()?.block_on(async {
            let timing = Timing::default();
            let backend = MemoryPair::new(&clock, timing.window);
            let gateway = Gateway::new(backend, Arc::clone(&clock), Arc::default(), timing);
            gateway
                .tenants
                .store(Arc::new(Tenants::default().with_file_bindings(bindings)));
            gateway.dry_run(&source, Arc::clone(&delivery)).await
        });
        message.map_err(|reason| {
            escaped_error(format!("{name} would not queue this delivery: {reason}"))
        })
    };
    let mut message = build_message(Bindings::default())?;
    if let Some(account) = Received::read(&message)
        .ok()
        .as_ref()
        .and_then(Received::account)
        && let Some(holder) = account_holder(loaded, &source, account)?
    {
        let mut bindings = Bindings::default();
        bindings.set(&holder.tenant, Some(holder.bound_tenant(None, 0)));
        message = build_message(bindings)?;
    }
    let source = message.attribute(attribute::SOURCE).unwrap_or_default();
    Ok((source.trim_start_matches('/').to_owned(), message))
}
