//! The gateway's integration tests. They form a single binary so that everything is linked only once.
//!
//! The examples of the delivery protocol are tests named after their outcome, in these files:
//!
//! | topic | file |
//! |---|---|
//! | the lease clock | `crates/base/process/src/clock.rs` |
//! | definite and ambiguous failures, and the possible-duplicate flag | `crates/receive/ingest/src/pipeline/tests.rs` |
//! | the records that a settle call can encounter | `contract/store.rs` |
//! | the lease and takeover policy for each provider | `crates/app/config-file/src/policy/tests.rs` |
//! | event ids | `crates/storage/interfaces/src/identity/tests.rs` |
//! | the response to a duplicate | `crates/receive/ingest/src/outcome/tests.rs` |
//! | copies of an event sent to two instances | `chaos/without_faults.rs` |

#![allow(clippy::unwrap_used, reason = "what fails here fails a test")]

mod accounts;
mod allocations;
mod architecture;
mod attacks;
mod authentic;
mod aws;
mod chaos;
mod contract;
mod differential;
mod genuine;
mod model;
mod plugins;
mod postgres;
mod presets;
mod providers;
mod redis;
mod samples;
mod schema;
mod service;
mod signed_boundaries;
mod signed_fields;
mod sizes;
mod templates;
