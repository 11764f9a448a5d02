//! Backends for tests: real servers as processes of their own on free ports, and a proxy between the gateway
//! and any of them that breaks what it is told to break.
//!
//! Knows nothing of the gateway. A server that is not installed is an error that says how to install it, and
//! never a test that is left out.

pub mod aws;
pub mod duckdb;
pub mod postgres;
pub mod process;
pub mod proxy;
pub mod redis;

/// Returns a program that `make backends` has installed beside what cargo builds, of which the running one is a part.
pub fn in_venv(name: &str) -> Option<std::path::PathBuf> {
    let running = std::env::current_exe().ok()?;
    let mut found = running
        .ancestors()
        .map(|above| above.join("venv/bin").join(name));
    found.find(|path| path.is_file())
}
