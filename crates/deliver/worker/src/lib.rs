//! Assembles and operates a worker: its engine, stores, admin listener, checks and previews.

pub mod admin;
pub mod assembly;
pub mod bounds;
pub mod check;
mod credentials;
mod error;
pub mod hosted;
mod local_stores;
mod permissions;
pub mod preview;
pub mod sample;
mod store_directories;
