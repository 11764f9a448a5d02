//! Runs a command to completion and checks its result.

use std::time::Duration;

use tokio::process::Command;

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code, or `None` if a signal ended the process.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error output.
    pub stderr: String,
}

impl CommandOutput {
    /// Returns the standard output, followed by the standard error output.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}

/// Runs a command whose output must be UTF-8.
pub async fn run(command: &mut Command) -> CommandOutput {
    let output = command.output().await;
    let output = output.unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    CommandOutput {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).expect("text"),
        stderr: String::from_utf8(output.stderr).expect("text"),
    }
}

/// Like [`run`], for a command that must exit within `limit`.
pub async fn run_within(limit: Duration, command: &mut Command) -> CommandOutput {
    let output = tokio::time::timeout(limit, run(command)).await;
    output.unwrap_or_else(|_| panic!("{command:?} did not exit within {limit:?}"))
}

/// Like [`run`], for a command that must exit with `code`.
pub async fn expect(command: &mut Command, code: i32) -> CommandOutput {
    let output = run(command).await;
    assert_eq!(output.code, Some(code), "{command:?}: {}", output.text());
    output
}
