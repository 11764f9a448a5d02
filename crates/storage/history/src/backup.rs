//! Makes a verified copy of an embedded history.

use std::path::Path;

use crate::database::sqlite::copy_store;
use crate::error::{HistoryError, Result};
use crate::repair::find_damage;

/// Copies the history in `directory`, which may be in use, and verifies the copy. Returns the number of its events.
pub fn back_up(directory: &Path, target: &Path) -> Result<u64> {
    let events = copy_store(directory, target)?;
    find_damage(target, None)?.map_or(Ok(events), |_| Err(HistoryError::Damaged))
}
