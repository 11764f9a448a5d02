//! Lets tests make the syncs of one database's log fail, after the data has been written.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

static FAILING: Mutex<Vec<(PathBuf, io::ErrorKind)>> = Mutex::new(Vec::new());

/// Makes the syncs below `directory` fail with `error`, or succeed again.
pub fn fail_syncs(directory: &Path, error: Option<io::ErrorKind>) {
    let mut failing_directories = FAILING.lock().unwrap();
    failing_directories.retain(|(path, _)| path != directory);
    failing_directories.extend(error.map(|error| (directory.to_owned(), error)));
}

pub(super) fn before_sync(directory: &Path) -> io::Result<()> {
    let failing_directories = FAILING.lock().unwrap();
    let injected_fault = failing_directories
        .iter()
        .find(|(path, _)| directory.starts_with(path));
    injected_fault.map_or(Ok(()), |(_, error)| Err((*error).into()))
}
