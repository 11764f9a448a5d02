//! Tests large events and the spill, which both use the payload store.

pub mod backends;
mod bad_objects;
mod check;
mod cleanup;
mod commands;
mod consumers;
pub mod events;
mod failing_store;
mod kept;
mod kills;
mod large;
mod limits;
mod outage;
pub mod site;
mod spill;

use std::fs;

use events::{accept, event, github, large_event, small_event, status};
use hookgate_tests::gateway::Gateway;
use site::AppSite;

use crate::setup;

// Settings that the tests combine. They use dotted keys, so that their order does not matter.

const DIRECTORY_CONFIG: &str = "payloads.directory = 'payloads'";
/// The only queue that needs no server and has no payload store by default.
const MEMORY_QUEUE_CONFIG: &str = "queue.kind = 'memory'";
/// Makes a [`large_event`] too large for a message.
const SMALL_QUEUE_CONFIG: &str = "queue.max_message = '32KiB'";
const PARKING_CONFIG: &str = "parking.path = 'parking'";
const SPILL_CONFIG: &str = "tenants.acme.sources.events.overload = 'spill'";
/// Lets one event through after each start.
const RATE_LIMIT: &str = "limits.rate = '1/h'\nlimits.burst = 1";
pub const QUEUE_LISTENER_CONFIG: &str =
    "queue.listen = { address = '@QUEUE@', access_keys.worker = 'env:ACCESS' }";
/// Delivers all events to the site's application.
pub const DESTINATION_CONFIG: &str = "tenants.acme.destinations.app = { url = '@APPLICATION@', allow_private = true }\n\
    tenants.acme.routes = [{ to = ['app'] }]\nworker.visibility = '3s'\nretry = { first = '10ms', most = '100ms' }";

/// Returns the ids of the events in the embedded queue, in order.
async fn queued_ids(gateway: &Gateway) -> Vec<String> {
    let messages = gateway.queued_events().await;
    let ids = messages
        .iter()
        .map(|message| &message["attributes"]["ce-id"]);
    ids.map(|id| id.as_str().unwrap().to_owned()).collect()
}

/// Groups event ids by ordering key, and keeps the order within each key.
fn sort_by_key(mut ids: Vec<String>) -> Vec<String> {
    ids.sort_by_key(|id| id.chars().next());
    ids
}
