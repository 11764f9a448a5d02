//! The parts of `stores accept-loss` and `migrate` that concern the control store. They need no encryption key.

use hookgate_api::ControlError;
use hookgate_config_file::LoadedConfig;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_service::expected_control_store;

use super::command_error::CommandError;

/// Makes all processes continue with the store that is there now, or else with an empty one. Describes the changes.
pub(super) fn accept_loss(loaded: &LoadedConfig) -> Result<Vec<String>, CommandError> {
    let Some(location) = loaded.control_location()? else {
        return Ok(Vec::new());
    };
    let expected = expected_control_store(loaded)?;
    let Some(store) = expected.accept_loss(&location, SystemClock.wall_ms())? else {
        return Ok(Vec::new());
    };
    let move_notice = store
        .damaged_file
        .map(|path| format!("the damaged file was moved to {}", path.display()));
    let acceptance_notice = format!(
        "all processes now use the control store in {location} (tenants: {})\n\
         the sources of lost tenants respond with 404, and their events wait until you define them again",
        store.tenants
    );
    Ok(move_notice.into_iter().chain([acceptance_notice]).collect())
}

/// Returns the loss of a store in PostgreSQL, if one is known. New tables would make the restore of its database fail.
pub(super) fn detect_lost_store(loaded: &LoadedConfig) -> Option<ControlError> {
    let location = loaded.control_location().ok()?;
    let location = location.filter(|location| location.directory().is_none())?;
    let error = expected_control_store(loaded).ok()?.check(&location).err();
    error.filter(|error| matches!(error, ControlError::Lost(_)))
}
