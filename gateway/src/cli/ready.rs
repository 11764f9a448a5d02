//! Announces that a long-running command has started.

use std::io::Write;

/// Prints the line with a program's addresses, and tells systemd that the program is ready.
pub fn announce_ready(addresses: &str, out: &mut dyn Write) {
    let _ = writeln!(out, "ready: {addresses}").and_then(|()| out.flush());
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}
