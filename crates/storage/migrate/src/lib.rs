//! Converts the stores that earlier releases have written. Every other crate uses only the current version of its store.
//!
//! | Store | Steps | Migrated by |
//! |---|---|---|
//! | [`CONTROL`], and its snapshots | `control/` | `serve` and `restore` if it is local, and else `migrate` |
//! | [`HISTORY`] | `history/` | The same |
//! | [`parking`] | `parking/` | A starting worker if it is a file, and else `migrate` |
//!
//! Each step is one file that never changes after its release, and is safe to repeat after a kill.
//!
//! # What this does not do
//!
//! Messages, claims, backlog entries, payloads and encrypted tenants are never rewritten in bulk, so their readers know all
//! versions. The embedded queue converts its file under its own lock. The schema `hookgate` only gains tables and functions, from
//! the statements in the crate `postgres` that also create it.

pub mod parking;
mod sql;

pub use sql::{SqlMigrationError, SqlStore};

/// The fail point that follows each step.
const AFTER_STEP: &str = "after-migration-step";

/// The control store.
pub const CONTROL: SqlStore = SqlStore {
    name: "control",
    file: "control.sqlite",
    lock_key: 0x6374_726c,
    steps: &[
        include_str!("control/1_tenants.sql"),
        include_str!("control/2_plugins.sql"),
        include_str!("control/3_sessions.sql"),
        include_str!("control/4_identity.sql"),
        include_str!("control/5_parking_ids.sql"),
        include_str!("control/6_tenant_format.sql"),
        include_str!("control/7_shared_sources.sql"),
        include_str!("control/8_audit_detail.sql"),
        include_str!("control/9_tables.sql"),
    ],
};

/// The catalog of the history.
pub const HISTORY: SqlStore = SqlStore {
    name: "history",
    file: "catalog.sqlite",
    lock_key: 0x6869_7374,
    steps: &[
        include_str!("history/1_catalog.sql"),
        include_str!("history/2_replays.sql"),
        include_str!("history/3_dictionary.sql"),
        include_str!("history/4_erased_accounts.sql"),
        include_str!("history/5_tables.sql"),
    ],
};
