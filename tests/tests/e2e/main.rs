//! End-to-end tests that use the real binaries from outside. The binaries are killed and suspended at the worst
//! moments, overloaded, deprived of their dependencies, and shut down.
//!
//! The tests do not sleep to wait for something to happen. They poll for each condition, with a deadline that only a
//! broken gateway reaches.

#![allow(clippy::unwrap_used, reason = "a failed helper must fail its test")]

mod backup;
mod bodies;
mod brokers;
mod claims;
mod commands;
mod compatibility;
mod consume;
mod content;
mod crash;
mod develop;
mod drain;
mod edge;
mod errors;
mod forged;
mod from_aws;
mod guide;
mod hardening;
mod hostile;
mod jose;
mod keys;
mod library;
mod logging;
mod neighbour;
mod options;
mod payloads;
mod public;
mod published;
mod readme;
mod rejects;
mod reload;
mod remote;
mod required_settings;
mod reshape;
mod send;
mod setup;
mod single;
mod stopped;
mod tmpfs;
mod totals;
mod worker;
