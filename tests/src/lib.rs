//! The test kit that the end-to-end tests and the `demo` and `story` programs share. It configures, runs and kills the
//! real binaries, and simulates providers and destinations.
//!
//! The kit uses only the gateway's external interfaces: its command line, its configuration and HTTP. Functions that
//! return no `Result` are for tests, and panic if they fail.

#![allow(
    clippy::missing_panics_doc,
    reason = "a panic is how the kit fails a test"
)]

pub mod admin;
pub mod assert;
pub mod cli;
pub mod files;
pub mod gateway;
pub mod http_server;
pub mod poll;
pub mod provider;
pub mod published;
pub mod raw;
pub mod sign;
pub mod site;
pub mod wait;
pub mod worker;
