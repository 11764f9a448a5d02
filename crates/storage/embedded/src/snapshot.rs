//! Gives backups a consistent view of the database, and turns copied files into a data directory.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use hookgate_interfaces::queue::QueueError;

use super::Embedded;
use super::error::DatabaseOpenError;
use super::file::{DataDirectory, Format, MARKER_FILE};
pub use super::file::{IDENTITY, LOG_DIRECTORY};
pub use super::format1::{
    CLAIMS, COUNTERS, DATABASE_FILE, DEAD_LETTERS, EXPIRY, MESSAGES, RECEIVE_STATES, SENT_ORDER,
    SENT_TIMES,
};
pub use super::lock::DirectoryLock;
use super::sequence::SEQUENCE_FILE;
pub use super::storage::checkpoint::CHECKPOINT;
pub use super::storage::database::FileSnapshot;
pub use super::storage::layout::DataFile;
use super::storage::records::record::RecordKind;

impl Embedded {
    /// Takes a snapshot of all committed data. This function may block.
    pub fn snapshot(&self) -> Result<FileSnapshot, QueueError> {
        Ok(self.open_database()?.snapshot())
    }
}

/// Returns the files of a database that no process has open, relative to its `directory`. There are none if the
/// directory has never held one.
pub fn stored_files(directory: &Path) -> Result<Vec<PathBuf>, DatabaseOpenError> {
    let mut files: Vec<PathBuf> = match Format::detect(directory)? {
        None => return Ok(Vec::new()),
        Some(Format::Redb) => vec![DATABASE_FILE.into()],
        Some(Format::Log) => {
            let names = DataFile::list(&directory.join(LOG_DIRECTORY))?
                .into_iter()
                .map(DataFile::name);
            let names = names.chain([CHECKPOINT.to_owned()]);
            names
                .map(|name| Path::new(LOG_DIRECTORY).join(name))
                .collect()
        }
    };
    let metadata_files = [MARKER_FILE, SEQUENCE_FILE, IDENTITY]
        .map(PathBuf::from)
        .into_iter();
    files.extend(metadata_files.filter(|name| directory.join(name).exists()));
    Ok(files)
}

/// Checks a copied database as a gateway would, and adds the `FORMAT` and `SEQUENCE` files.
///
/// Returns the numbers of queued events, dead letters and claims, or `None` for a copy in format 1. Such a copy is not
/// migrated, so that the release which wrote it can restore it.
pub fn complete_copy(directory: &Path) -> Result<Option<[u64; 3]>, DatabaseOpenError> {
    let data_directory = DataDirectory::lock(directory)?;
    if Format::detect(directory)? == Some(Format::Redb) {
        super::format1::open(directory)?;
        data_directory.write_marker(Format::Redb)?;
        return Ok(None);
    }
    let open_database = data_directory.reopen()?;
    data_directory.write_marker(Format::Log)?;
    let mut records = open_database.log.database.records.scan();
    let mut claims = 0;
    while let Some((key, _)) = records.read()? {
        claims += u64::from(key.kind == RecordKind::Claim);
    }
    let [events, dead] = open_database.queues.counts();
    Ok(Some([events, dead, claims]))
}

/// Returns the disk space that the files below `path` use, in bytes. A database file can be sparse.
pub fn disk_usage(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flatten()
            .map(|entry| disk_usage(&entry.path()))
            .sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.blocks() * 512),
    }
}
