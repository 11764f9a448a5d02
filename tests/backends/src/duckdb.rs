//! Runs the DuckDB command-line program that `make backends` installs.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the path of the `duckdb` program, or an error if it is not installed.
pub fn program() -> io::Result<PathBuf> {
    crate::venv_program("duckdb").ok_or(io::Error::other("duckdb is missing: run `make backends`"))
}

/// Runs SQL statements on a database file. Returns one line per row, with `|` between the columns.
pub fn query(file: &Path, statements: &str) -> io::Result<String> {
    let mut command = Command::new(program()?);
    command.args(["-init", "/dev/null", "-bail", "-list", "-noheader"]);
    let output = command.arg(file).args(["-c", statements]).output()?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout)
            .trim_end()
            .to_owned())
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr)))
    }
}
