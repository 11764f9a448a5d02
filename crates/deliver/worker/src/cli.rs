//! The commands for parked keys, destinations, migrations and the relay. The `hookgate` program defines the command line.

mod admin_client;
pub(crate) mod destinations;
pub(crate) mod locator;
pub(crate) mod migrate;
pub(crate) mod parked;
pub(crate) mod plan;
pub(crate) mod relay;
pub(crate) mod test_destination;

use std::io::Write;

use tokio::runtime::Runtime;

/// The exit code for a failure.
const FAILED: u8 = 1;
/// The exit code for a command that is to be repeated later.
const TRY_AGAIN: u8 = 75;
/// The exit code for a configuration error.
const CONFIG: u8 = 78;

/// An exit code and the error message to print.
pub type CommandError = (u8, String);

fn command_failure(error: impl std::fmt::Display) -> CommandError {
    (FAILED, format!("error: {error}"))
}

fn runtime() -> Result<Runtime, CommandError> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(command_failure)
}

/// Prints the line with a program's addresses, and tells systemd that the program is ready.
pub fn announce_ready(addresses: &str, out: &mut dyn Write) {
    let _ = writeln!(out, "ready: {addresses}").and_then(|()| out.flush());
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}
