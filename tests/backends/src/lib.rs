//! Backends for tests: real servers that run as child processes on free ports, and a proxy that injects faults between
//! the gateway and a server.
//!
//! This crate does not depend on the gateway. If a server is not installed, the test fails with installation
//! instructions; it is never skipped.

pub mod aws;
pub mod duckdb;
pub mod kafka;
pub mod postgres;
pub mod process;
pub mod proxy;
pub mod redis;
pub mod s3;

use std::path::PathBuf;

/// Fails a test of `make test` that needs `program`, so that the mistake also shows on a machine that has the program.
fn assert_level_allows(program: &str) {
    assert!(
        std::env::var_os("TEST_LEVEL").is_none_or(|level| level != "test"),
        "`make test` must work without {program}\nhint: list this test under [test-backends] in tests/levels.txt"
    );
}

/// Finds a path that `make backends` installed, by searching the directories above the running executable.
pub fn installed_path(path: &str) -> Option<PathBuf> {
    assert_level_allows(path);
    let current_exe = std::env::current_exe().ok()?;
    let mut candidates = current_exe.ancestors().map(|above| above.join(path));
    candidates.find(|candidate| candidate.exists())
}

/// Finds a program in the virtual environment that `make backends` created.
pub fn venv_program(name: &str) -> Option<PathBuf> {
    installed_path(&format!("venv/bin/{name}"))
}
