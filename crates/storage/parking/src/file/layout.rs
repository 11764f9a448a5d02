//! The files and tables in a parking directory, for backups, repairs and commands.

pub use hookgate_backlog::checksum::{has_checksum, is_intact};

pub use crate::file::backlog_tables::{
    BACKLOG_DUE, BACKLOG_EVENTS, BACKLOG_KEYS, BACKLOG_OLDEST, BACKLOG_PARKED, BACKLOG_SETTINGS,
    BACKLOG_TOTALS,
};
pub use crate::file::database::{FILE, UNFINISHED};
pub use crate::file::marker::{MARKER, accept_loss, is_absent, is_lost, set_aside};
pub use crate::file::repair;
pub use crate::file::tables::{AUDIT, EVENTS, KEYS, PROGRESS};

/// The file in the parking directory in which a running worker records its admin listener's address, so that commands
/// can find it.
pub const ADMIN_FILE: &str = "admin-address";
