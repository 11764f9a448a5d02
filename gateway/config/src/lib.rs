//! The reader that `hookgate.toml` and `worker.toml` share. It knows no key of either.
//!
//! | module | owns |
//! |---|---|
//! | [`document`] | TOML, read past its mistakes, and the line of each key |
//! | [`problem`] | the report |
//! | [`secret`] | `env:NAME` and `file:PATH` |
//! | [`units`] | durations, sizes and rates |

pub mod document;
pub mod problem;
pub mod secret;
pub mod units;
