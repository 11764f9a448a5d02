//! Turns the backlog on. Release 0.2.0 had none, and later ones left it off in an existing store until `migrate` was run.

use hookgate_backlog::ParkingError;
use hookgate_backlog::store::BacklogStore;
use hookgate_parking::any::AnyParking;

/// The setting that `migrate` wrote. Gateways of 0.4.0 read it, too.
const ENABLED: &str = "enabled";

/// The setting of a new store, which Terraform writes. It applies unless the other one exists.
const ENABLED_BY_DEFAULT: &str = "enabled-by-default";

pub(super) async fn is_done(store: &dyn BacklogStore) -> Result<bool, ParkingError> {
    let settings = store.overview().await?.settings;
    let value = settings.get(ENABLED).or(settings.get(ENABLED_BY_DEFAULT));
    Ok(value.is_some_and(|value| value == "true"))
}

pub(super) async fn apply(parking: &AnyParking) -> Result<(), ParkingError> {
    match parking {
        AnyParking::File(_) => return Ok(()),
        AnyParking::Table(_) => drop(parking.setting_or_insert("shards", "8").await?),
        AnyParking::Database(_) => {}
    }
    parking.backlog_store().put_setting(ENABLED, "true").await
}
