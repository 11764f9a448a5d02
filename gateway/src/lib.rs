//! The commands of the `hookgate` program.
//!
//! [`hookgate_service`] runs the gateway, and [`hookgate_ingest`] processes its deliveries.

pub mod cli;
