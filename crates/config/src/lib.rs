//! The reader that `hookgate.toml` and `worker.toml` share. It knows no key of either.
//!
//! | module | owns |
//! |---|---|
//! | [`document`] | TOML, read past its mistakes, and the line of each key |
//! | [`problem`] | the report |
//! | [`reference`](mod@reference) | generates the configuration references in `docs/` |
//! | [`secret`] | `env:NAME`, `file:PATH`, and references to AWS |
//! | [`starter`] | writing a first configuration and its secrets |
//! | [`units`] | durations, sizes and rates |

pub mod document;
pub mod problem;
pub mod reference;
pub mod secret;
pub mod starter;
pub mod units;
