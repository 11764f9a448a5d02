//! Builds database files from the stream that a running process sends.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use hookgate_embedded::snapshot::{CHECKPOINT, DataFile, IDENTITY, LOG_DIRECTORY};
use hookgate_process::directory::create_private_directory;
use redb::Database;

use super::BackupError;
use super::store::{self, BackupStore};
use super::stream::{self, RecordFields};
use super::table::CopiedTable;
use super::target::create_new_directory;

/// The amount of memory, in bytes, at which buffered rows are committed.
const MAX_BATCH_BYTES: usize = 16 << 20;

/// Writes each store of the stream to its own directory in `root`. Fails unless the stream is complete and contains
/// exactly the `expected` stores.
pub fn receive(
    from: &mut dyn Read,
    expected: &[BackupStore],
    root: &Path,
) -> Result<(), BackupError> {
    let mut received_stores = Vec::new();
    let mut table: Option<TableWriter> = None;
    let mut file: Option<(File, PathBuf)> = None;
    loop {
        let (tag, fields) = stream::read_record(from).map_err(BackupError::Interrupted)?;
        let text = || String::from_utf8_lossy(&fields[0]).into_owned();
        if !matches!(tag, stream::ROW_TAG | stream::BYTES_TAG) {
            table.take().map(TableWriter::finish).transpose()?;
            file = None;
        }
        match (tag, received_stores.last().copied()) {
            (stream::STORE_TAG, _) => {
                let store = BackupStore::from_name(&text())?;
                create_new_directory(&root.join(store.name()))?;
                if store == BackupStore::Data && !fields[1].is_empty() {
                    let path = root.join(store.name()).join(IDENTITY);
                    std::fs::write(&path, &fields[1]).map_err(BackupError::at(&path))?;
                }
                received_stores.push(store);
            }
            (stream::TABLE_TAG, Some(store)) => {
                table = Some(TableWriter::create(store, &text(), root)?);
            }
            (stream::ROW_TAG, _) => table.as_mut().ok_or(BackupError::Malformed)?.add(fields)?,
            (stream::FILE_TAG, Some(BackupStore::Data)) => file = Some(create_file(&text(), root)?),
            (stream::BYTES_TAG, _) => {
                let (file, path) = file.as_mut().ok_or(BackupError::Malformed)?;
                file.write_all(&fields[0]).map_err(BackupError::at(path))?;
            }
            (stream::FAILED_TAG, _) => return Err(BackupError::Sender(text())),
            (stream::END_TAG, _) if received_stores == expected => break,
            _ => return Err(BackupError::Malformed),
        }
    }
    // The response ends when the sender is ready for another backup.
    let _ = io::copy(from, &mut io::sink());
    Ok(())
}

/// Creates a file of the gateway's log. Only the log's own names are accepted, so a stream cannot write elsewhere.
fn create_file(name: &str, root: &Path) -> Result<(File, PathBuf), BackupError> {
    if name != CHECKPOINT && DataFile::parse(name).is_none() {
        return Err(BackupError::Unknown {
            kind: "file",
            name: hookgate_message::escape::line(name),
        });
    }
    let directory = root.join(BackupStore::Data.name()).join(LOG_DIRECTORY);
    create_private_directory(&directory).map_err(BackupError::at(&directory))?;
    let path = directory.join(name);
    let file = File::create_new(&path).map_err(BackupError::at(&path))?;
    Ok((file, path))
}

/// A table of a new redb file, and the rows that have not been committed to it yet.
struct TableWriter {
    database: Database,
    table: &'static dyn CopiedTable,
    rows: Vec<RecordFields>,
    bytes: usize,
}

impl TableWriter {
    fn create(store: BackupStore, name: &str, root: &Path) -> Result<Self, BackupError> {
        let path = root.join(store.name()).join(store.file_name());
        let mut builder = store::database_builder();
        // The whole file is checked once it is complete.
        builder.set_check_integrity_on_open(false);
        Ok(Self {
            table: store.table(name)?,
            database: builder.create(path).map_err(BackupError::database)?,
            rows: Vec::new(),
            bytes: 0,
        })
    }

    fn add(&mut self, row: RecordFields) -> Result<(), BackupError> {
        self.bytes += size_of::<RecordFields>() + row[0].capacity() + row[1].capacity();
        self.rows.push(row);
        if self.bytes >= MAX_BATCH_BYTES {
            self.commit()?;
        }
        Ok(())
    }

    fn commit(&mut self) -> Result<(), redb::Error> {
        let transaction = self.database.begin_write()?;
        self.table.import(&self.rows, &transaction)?;
        transaction.commit()?;
        self.rows.clear();
        self.bytes = 0;
        Ok(())
    }

    fn finish(mut self) -> Result<(), BackupError> {
        self.commit()?;
        self.database.close().map_err(BackupError::database)
    }
}
