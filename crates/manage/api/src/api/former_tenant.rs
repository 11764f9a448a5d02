//! Finds out whether a tenant of the configuration file has had a name, and whether it has left data.
//!
//! The data of a tenant that a restored control store has forgotten does not count, because defining that tenant again is
//! how it is recovered. Its events have a tenant version, and those of the file's tenants do not.

use std::sync::Arc;
use std::time::Duration;

use hookgate_history::{Filter, HistoryStore, Order};
use hookgate_message::tenant_version;
use tokio::time::timeout;

use super::state::ApiState;
use crate::host::worker::{ParkingRemains, WorkerError};
use crate::model::state::TenantState;
use crate::operations::tenants::FormerTenant;
use crate::problem::ApiResult;
use crate::store::file_tenants::FileTenantState;

/// How long the history may take. The names that were read earlier then decide.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the parking store may take. No tenant can be created without it.
const PARKING_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether a tenant's latest event arrived while the file defined the tenant.
fn has_file_event(store: &mut HistoryStore, tenant: &str) -> ApiResult<bool> {
    let page = store.search(&Filter::for_tenant(tenant), Order::NewestFirst, None, 20)?;
    // A notification can lack the version of a tenant of the API.
    let latest_event = page
        .events
        .iter()
        .find(|event| !event.source.ends_with("/_hookgate"));
    let keys = Vec::from_iter(latest_event.map(|event| event.delivery));
    Ok(store
        .messages(&keys)?
        .values()
        .any(|message| tenant_version(message).is_none()))
}

pub(super) async fn find(state: &Arc<ApiState>, tenant: &str) -> ApiResult<FormerTenant> {
    let name = tenant.to_owned();
    let tenant_lookup = state.run(move |control| {
        control.ensure_file_tenants_recorded()?;
        let tenant_exists = control
            .get_tenant(&name)
            .is_ok_and(|found| found.value.state != TenantState::Deleted);
        Ok((
            tenant_exists,
            control.with_store(|store| store.file_tenant(&name))?,
        ))
    });
    let is_recorded = match tenant_lookup.await? {
        (true, _) => return Ok(FormerTenant::Unknown),
        (false, Some(FileTenantState::Defined)) => return Ok(FormerTenant::DefinedElsewhere),
        (false, recorded) => recorded.is_some(),
    };
    let name = tenant.to_owned();
    let history = state.run_with(&state.limits.history, move |control| {
        control.read_history_tenants();
        let found = control.with_history(|store| {
            if is_recorded {
                Ok(store.has_seen(&name)?)
            } else {
                has_file_event(store, &name)
            }
        });
        // A failure here does not fail the request, and must not be logged as if it did.
        Ok(found.ok())
    });
    let parking = state.control.host.parking_remains(tenant);
    let (history, parking) = tokio::join!(
        timeout(HISTORY_TIMEOUT, history),
        timeout(PARKING_TIMEOUT, parking)
    );
    if !is_recorded {
        // The tenant may have been removed before any gateway recorded it, as while the API was off.
        let is_proven = matches!(history, Ok(Ok(Some(true))))
            || matches!(parking, Ok(Ok(ParkingRemains::OfFileTenant)));
        let is_history_clear =
            matches!(history, Ok(Ok(Some(false)))) || !state.control.history_may_have(tenant);
        let is_parking_clear = matches!(parking, Ok(Ok(_) | Err(WorkerError::Unsupported(_))));
        return Ok(if is_proven {
            FormerTenant::WithData
        } else if !is_history_clear {
            FormerTenant::Unchecked("the history")
        } else if !is_parking_clear {
            FormerTenant::Unchecked("the parking store")
        } else {
            FormerTenant::Unknown
        });
    }
    // Without the history, nothing shows that the queue has none of its events.
    let is_unused = matches!(history, Ok(Ok(Some(false))))
        && matches!(
            parking,
            Ok(Ok(ParkingRemains::Nothing) | Err(WorkerError::Unsupported(_)))
        );
    Ok(if is_unused {
        FormerTenant::Unused
    } else {
        FormerTenant::WithData
    })
}
