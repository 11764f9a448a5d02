//! Changes a route, and warns if that may leave events in a backlog without a route.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hookgate_schema::RouteSettings;
use tokio::time::timeout;

use super::state::ApiState;
use crate::operations::Control;
use crate::operations::call::{Call, Outcome};
use crate::problem::{ApiResult, Finding};

/// How long a change waits for the parking store. After that, the warning has no numbers.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

const UNROUTED_EVENTS_HINT: &str = "the events continue by themselves when a route sends their source to that destination again. \
    You can also retry the parked keys, which sends the events to destinations that were added since, or drop the keys";

/// Runs `operation`, which gives the route `name` the settings `replacement`, or deletes the route if there are none.
pub(super) async fn change_route<T: Send + 'static>(
    state: &Arc<ApiState>,
    call: Call,
    tenant: &str,
    name: String,
    replacement: Option<RouteSettings>,
    operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<Outcome<T>> + Send + 'static,
) -> ApiResult<Outcome<T>> {
    let guard = state.lock_tenant(tenant).await?;
    let tenant_name = tenant.to_owned();
    let (document, _) = state
        .run(move |control| control.document(&tenant_name))
        .await?;
    if document
        .routes
        .get(&name)
        .is_none_or(|old| keeps_destinations(old, replacement.as_ref()))
    {
        return state.change_locked(guard, call, tenant, operation).await;
    }
    // The events are counted first, because a worker may park them as soon as the change is stored.
    let backlogs_query = timeout(COUNT_TIMEOUT, state.control.host.tenant_backlogs(tenant));
    let counts = backlogs_query.await.ok().and_then(Result::ok);
    let change = state.change_locked(guard, call, tenant, move |control, call, tenant| {
        let mut outcome = operation(control, call, tenant)?;
        let mut document = document.outline(|_| false);
        let old_config = document.to_config(tenant);
        document.routes.remove(&name);
        document
            .routes
            .extend(replacement.map(|route| (name, route)));
        let new_config = document.to_config(tenant);
        let destinations = control
            .host
            .destinations_losing_routes(&old_config, &new_config);
        outcome
            .warnings
            .extend(waiting_events_warning(&destinations, counts.as_ref()));
        Ok(outcome)
    });
    change.await
}

/// Returns whether a route still names all of its destinations for the same sources.
fn keeps_destinations(old: &RouteSettings, new: Option<&RouteSettings>) -> bool {
    old.destinations().iter().all(|name| {
        new.is_some_and(|new| new.source == old.source && new.destinations().contains(name))
    })
}

/// Returns one warning for all destinations, in ASCII, so that it is suitable for a header.
fn waiting_events_warning(
    destinations: &BTreeSet<String>,
    counts: Option<&BTreeMap<String, u64>>,
) -> Option<Finding> {
    let mut backlogs = Vec::new();
    for name in destinations {
        let events = match counts.map(|counts| counts.get(name).copied().unwrap_or(0)) {
            Some(0) => continue,
            Some(1) => "up to 1 event".to_owned(),
            Some(count) => format!("up to {count} events"),
            None => "an unknown number of events".to_owned(),
        };
        backlogs.push(format!("{events} for `{}`", name.escape_default()));
    }
    (!backlogs.is_empty()).then(|| Finding {
        field: String::new(),
        message: format!(
            "waiting events that no longer have a route will be parked: {}",
            backlogs.join(", ")
        ),
        hint: Some(UNROUTED_EVENTS_HINT.to_owned()),
    })
}
