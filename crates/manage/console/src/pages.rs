//! One module for each section of the console.

pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod destination_form;
pub(crate) mod destinations;
pub(crate) mod editor;
pub(crate) mod event;
pub(crate) mod events;
pub(crate) mod limits;
pub(crate) mod overview;
pub(crate) mod parked;
pub(crate) mod parked_list;
pub(crate) mod parked_retry;
mod plan;
pub(crate) mod plugins;
pub(crate) mod portal_links;
pub(crate) mod preview;
pub(crate) mod recovery;
pub(crate) mod rejections;
pub(crate) mod replays;
pub(crate) mod routing;
mod schema_form;
mod setup;
pub(crate) mod sign_in;
mod silence;
pub(crate) mod source;
pub(crate) mod source_form;
pub(crate) mod sources;
pub(crate) mod tenant;
mod tenant_queue;
pub(crate) mod tenants;
pub(crate) mod tokens;
mod usage;

use crate::visit::{Visit, with_query};

/// Returns the API's target for the page of a list that the visit's `after` selects.
fn page_target(visit: &Visit, path: &str, filter: &[(&str, &str)]) -> String {
    with_query(
        path,
        &[filter, &[("limit", "50")], &visit.fields.select(&["after"])].concat(),
    )
}
