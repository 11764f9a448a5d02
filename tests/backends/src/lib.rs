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

/// Finds a program that `make backends` installed, by searching for `venv/bin` in the directories above the running
/// executable.
pub fn in_venv(name: &str) -> Option<std::path::PathBuf> {
    let running = std::env::current_exe().ok()?;
    let mut found = running
        .ancestors()
        .map(|above| above.join("venv/bin").join(name));
    found.find(|path| path.is_file())
}
