//! Configures, assembles and operates a worker.

mod admin;
pub mod assembly;
mod check;
mod cli;
pub mod config;
mod error;
pub mod hosted;
mod local_stores;
mod permissions;
mod preview;
mod relay;
mod relay_process;
mod replays;
mod sample;
mod store_directories;
pub mod watcher;
