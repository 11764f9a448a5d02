//! The name of the running program, for messages that suggest a command.

use std::sync::OnceLock;

static PROGRAM_NAME: OnceLock<&str> = OnceLock::new();

/// Sets the name. Only the first call has an effect.
pub fn set_program_name(name: &'static str) {
    let _ = PROGRAM_NAME.set(name);
}

/// Returns the name of the running program.
pub fn name() -> &'static str {
    PROGRAM_NAME.get().unwrap_or(&"hookgate-worker")
}
