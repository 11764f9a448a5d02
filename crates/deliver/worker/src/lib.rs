//! Configures, assembles and operates a worker.

mod admin;
pub mod assembly;
mod check;
pub mod config;
mod credentials;
mod error;
pub mod hosted;
mod local_stores;
mod permissions;
mod preview;
mod relay;
pub mod relay_process;
mod replays;
pub mod sample;
mod store_directories;
pub mod watcher;
