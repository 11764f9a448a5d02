//! Writes a batch to a DuckDB file by running the DuckDB executable (1.4 or later) once. Other programs can open the
//! file between batches.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use hookgate_interfaces::failure::Failure;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::Statements;

/// Prefixes of the errors that are caused by the values in one row. Any other error would affect every batch.
const PERMANENT_ERRORS: [&str; 3] = ["Conversion Error", "Constraint Error", "Out of Range Error"];

/// Pairs of a substring of a DuckDB error and the hint to show for it.
const HINTS: [(&str, &str); 3] = [
    (
        "Could not set lock",
        "close the program that has the file open",
    ),
    (
        "Cannot open file",
        "check `merge.duckdb`, and that this worker may write in its directory",
    ),
    ("near \"MERGE\"", "install DuckDB 1.4 or later"),
];

/// The DuckDB executable and the database file that it writes.
pub struct DuckDb {
    /// The path of the `duckdb` program.
    pub program: PathBuf,
    /// An absolute path, so that DuckDB cannot mistake it for an option or a URL.
    pub file: PathBuf,
}

impl DuckDb {
    pub(super) async fn write(
        &self,
        statements: &Statements,
        lines: &[String],
    ) -> Result<(), Failure> {
        self.run(&self.file, &format!("BEGIN; {statements} COMMIT"), lines)
            .await
    }

    /// Merges an empty batch and rolls back. Does not create the file if it is missing.
    pub(super) async fn check(&self, statements: &Statements) -> Result<(), Failure> {
        let is_new = !self.file.exists() && self.file.parent().is_some_and(Path::is_dir);
        let file = if is_new {
            Path::new(":memory:")
        } else {
            &self.file
        };
        self.run(file, &format!("BEGIN; {statements} ROLLBACK"), &[])
            .await
    }

    async fn run(&self, file: &Path, sql: &str, lines: &[String]) -> Result<(), Failure> {
        let spawn_failure = |error: std::io::Error| {
            let hint = "install DuckDB's command line program, or set `merge.program` to its path";
            Failure::unavailable(format!(
                "cannot run {}: {error}\nhint: {hint}",
                self.program.display()
            ))
        };
        // The child process does not read ~/.duckdbrc, download extensions, inherit secrets or receive the terminal's
        // Ctrl-C.
        let mut child = Command::new(&self.program)
            .args(["-batch", "-bail", "-init", "/dev/null"])
            .arg(file)
            .args([
                "-c",
                &format!("SET autoinstall_known_extensions = false; {sql}"),
            ])
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "HOME"))
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(spawn_failure)?;
        let stdin = child.stdin.take();
        let write_stdin = async {
            stdin
                .ok_or(std::io::ErrorKind::BrokenPipe)?
                .write_all(lines.concat().as_bytes())
                .await
        };
        let (fed, result) = tokio::join!(write_stdin, child.wait_with_output());
        match result.map_err(spawn_failure)? {
            result if result.status.success() => fed.map_err(spawn_failure),
            result => Err(failure_from_stderr(
                &String::from_utf8_lossy(&result.stderr),
                result.status,
            )),
        }
    }
}

fn failure_from_stderr(stderr: &str, status: std::process::ExitStatus) -> Failure {
    let error_line = stderr
        .lines()
        .find(|line| line.contains("Error"))
        .or(stderr.lines().next());
    let reason = error_line.map_or(format!("DuckDB exited with {status}"), |line| {
        format!("DuckDB: {line}")
    });
    if error_line.is_some_and(|line| {
        PERMANENT_ERRORS
            .iter()
            .any(|prefix| line.starts_with(prefix))
    }) {
        return Failure::Permanent(reason);
    }
    Failure::unavailable(
        match HINTS.iter().find(|(words, _)| stderr.contains(words)) {
            Some((_, hint)) => format!("{reason}\nhint: {hint}"),
            None => reason,
        },
    )
}
