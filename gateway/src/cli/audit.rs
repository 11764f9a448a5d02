//! Adds the changes that commands make beside the configuration file to the audit log of the management API.

use std::io::Write;
use std::path::Path;

use hookgate_api::CommandRecord;
use hookgate_process::clock::{Clock as _, SystemClock};

use super::admin_client::load_running_config;
use super::command_error::CommandError;

fn write(config: &Path, records: &[CommandRecord<'_>]) -> Result<(), CommandError> {
    if let Some(location) = load_running_config(config)?.0.control_location()? {
        CommandRecord::write_all(records, &location, SystemClock.wall_ms())?;
    }
    Ok(())
}

/// Records changes if the API is on. A failure is only a warning, because these commands must work while that store is down.
pub(super) fn record(config: &Path, records: &[CommandRecord<'_>], err: &mut dyn Write) {
    if let Err(error) = write(config, records) {
        let _ = writeln!(
            err,
            "warning: the audit log will not show this change: {error}"
        );
    }
}
