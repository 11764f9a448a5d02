//! The error of a command, and its exit code.

use std::io::{self, Write};
use std::path::PathBuf;

use hookgate_backup::BackupError;
use hookgate_history::HistoryError;
use hookgate_listeners::client::ClientError;
use http::StatusCode;

use super::{EXIT_CONFIG, EXIT_FAILED, EXIT_OK};

pub(super) type Result<T, E = CommandError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("{0}")]
    Config(hookgate_config_file::Problems),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Recovery(#[from] hookgate_repair::RecoveryError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Control(#[from] hookgate_api::ControlError),
    #[error(transparent)]
    Identity(#[from] hookgate_service::stores::IdentityError),
    #[error(
        "the admin listener's port is 0 in {}, so the system chose a port when the gateway started\n\
         hint: `serve` printed the address at startup; pass it with `--admin`",
        _0.display()
    )]
    AnyPort(PathBuf),
    #[error("cannot load the admin token: {0}")]
    Token(String),
    #[error("the gateway responded: {0}")]
    Refused(String),
    /// An error response of the management API.
    #[error("{1}")]
    Api(StatusCode, String),
    #[error("{0}")]
    Absent(String),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
    /// An exit code, and a message that is printed as it is.
    #[error("{1}")]
    Exit(u8, String),
}

impl CommandError {
    /// Wraps the error of a command that has its own error type.
    pub(super) fn other(error: impl std::fmt::Display) -> Self {
        Self::Absent(error.to_string())
    }

    fn code(&self) -> u8 {
        match self {
            Self::Exit(code, _) => *code,
            Self::Config(_) => EXIT_CONFIG,
            _ => EXIT_FAILED,
        }
    }

    /// Returns the text to print. Problems have the same format as in `check` and `serve`.
    pub(super) fn report(&self) -> String {
        let has_prefix = matches!(self, Self::Exit(..) | Self::Config(_));
        let prefix = if has_prefix { "" } else { "error: " };
        format!("{prefix}{}", self.to_string().trim_end())
    }

    /// Adds a line to the report.
    pub(super) fn followed_by(self, line: &str) -> Self {
        Self::Exit(self.code(), format!("{}\n{line}", self.report()))
    }
}

impl From<hookgate_config_file::Problems> for CommandError {
    fn from(problems: hookgate_config_file::Problems) -> Self {
        Self::Config(problems)
    }
}

/// Prints the error, if any, and returns the exit code.
pub(super) fn exit_code(result: Result<()>, err: &mut dyn Write) -> u8 {
    match result {
        // The reader closed the output. This is the only way for `tail` and `listen` to exit successfully.
        Err(CommandError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => EXIT_OK,
        Ok(()) => EXIT_OK,
        Err(error) => {
            let _ = writeln!(err, "{}", error.report());
            error.code()
        }
    }
}
