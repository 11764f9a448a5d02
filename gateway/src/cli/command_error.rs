//! The error of a command that chooses its own exit code.

use std::io::Write;

use super::{EXIT_FAILED, EXIT_OK};

/// An exit code and the error message to print.
pub type CommandError = (u8, String);

pub(super) fn command_failure(error: impl std::fmt::Display) -> CommandError {
    (EXIT_FAILED, format!("error: {error}"))
}

/// Prints the error, if any, and returns the exit code.
pub(super) fn exit_code(result: Result<(), CommandError>, err: &mut dyn Write) -> u8 {
    let Err((code, message)) = result else {
        return EXIT_OK;
    };
    let _ = writeln!(err, "{}", message.trim_end());
    code
}
