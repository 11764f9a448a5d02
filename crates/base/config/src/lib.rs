//! The building blocks of the configuration, whether it comes from a file, a flag or the management API.
//!
//! | module | contents |
//! |---|---|
//! | [`document`] | parses TOML, continues after errors, and records the line of each key |
//! | [`problem`] | collects and prints errors, warnings and notes |
//! | [`reference`](mod@reference) | generates the configuration references in `docs/` |
//! | [`schema`] | the keys of sources, destinations, routes and limits |
//! | [`secret`] | secret references: `env:NAME`, `file:PATH` and secrets in AWS |
//! | [`starter`] | writes an initial configuration and its secrets |
//! | [`units`] | times, durations, sizes and rates, for files, flags and the API |
//! | [`watch`] | detects changes to files, for reloads |

pub mod document;
pub mod problem;
pub mod reference;
pub mod schema;
pub mod secret;
pub mod starter;
pub mod units;
pub mod watch;
