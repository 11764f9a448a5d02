//! The event history, which answers "what became of this event?".
//!
//! Gateways and workers pass records to a [`Recorder`], which never blocks them. Its thread writes the records in
//! batches to a [`HistoryStore`]. Commands open the store themselves, so they need no running process.
//!
//! The store is divided into time partitions. Everything about an event is in the partition of the time at which the
//! event was received, and retention removes whole partitions. *Trimming* removes the oldest records of single tenants.
//! SQLite and PostgreSQL run the same statements.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `record` | The records that gateways and workers produce |
//! | `activity` | The counts by minute, and the latest result at each source and destination |
//! | `recorder` | The bounded buffer, its writer thread, sampling, gaps and metrics |
//! | `large_bodies` | Copies the bodies of large events from the payload store |
//! | `store` | Writing, searching, timelines, retention, erasure and replay jobs, for any database |
//! | `store_thread` | Access to a store from asynchronous tasks |
//! | `database` | The interface to a database, and its implementations for SQLite and PostgreSQL |
//! | `repair` | Finds damage in the files, and copies their intact rows |
//! | `key`, `term` | The keys by which records are ordered and found, and the text that a person searches for |
//! | `payload` | The stored form of a message, and its display without signatures |
//! | `settings`, `error` | The settings of `[history]`, and the error type |

mod activity;
mod backup;
mod database;
mod error;
mod key;
mod large_bodies;
mod payload;
mod record;
mod recorder;
pub mod repair;
mod settings;
mod store;
mod store_thread;
mod term;
#[cfg(test)]
mod tests;

pub use activity::{Counts, Endpoint, Health};
pub use backup::back_up;
pub use database::sqlite::CATALOG_FILE;
pub use error::HistoryError;
pub use key::COPY_FIELD;
pub use payload::Payload;
pub use record::{DeliveryRecord, EventRecord, Record, State, Step, StepKind, held_backlog};
pub use recorder::{Recorder, RecorderCounters};
pub use settings::{Connect, Connecting, HistorySettings, Location, Retention};
pub use store::HistoryStore;
pub use store::accounts::{ACCOUNT_FIELD, AccountEvents, EarlierCounts, SeenAccount};
pub use store::activity::{Activity, EndpointHealth, Period};
pub use store::find::Scan;
pub use store::gaps::Gap;
pub use store::partitions::Maintenance;
pub use store::payloads::Payloads;
pub use store::rejections::RejectionFilter;
pub use store::replays::ReplayFailure;
pub use store::replays::items::{ItemChanges, LeaseStatus, ReplayItem, ReplayLease};
pub use store::replays::job::{
    Renewal, Replay, ReplayCounts, ReplayOutcome, ReplayProgress, ReplayRequest, ReplayState,
};
pub use store::search::removed::RemovedPeriod;
pub use store::search::{EventSummary, Filter, MAX_PAGE, Order, Page};
pub use store::timeline::{MAX_TIMELINES, Timeline, TimelineEntry};
pub use store::usage::TenantUsage;
pub use store_thread::StoreThread;
pub use term::SearchTerm;
