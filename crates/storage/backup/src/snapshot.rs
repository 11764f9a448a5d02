//! Takes snapshots of the stores that this process has open, and writes them as a stream.

use std::fs::{self, File};
use std::io::{Read as _, Write};

use hookgate_embedded::Embedded;
use hookgate_embedded::snapshot::{CHECKPOINT, FileSnapshot, IDENTITY};
use hookgate_parking::file::{FileParking, ParkingSnapshot};
use redb::{MultimapTableHandle as _, ReadTransaction, TableHandle as _};

use super::store::BackupStore;
use super::{BackupError, stream};

/// The maximum number of a file's bytes in one record.
const CHUNK_SIZE: u64 = 1 << 20;

/// The snapshots of one backup. Writers do not wait for a snapshot, but cannot free the space that it refers to.
pub struct StoreSnapshots {
    data: Option<FileSnapshot>,
    /// The queue's file `IDENTITY`, or nothing.
    identity: Vec<u8>,
    parking: Option<ParkingSnapshot>,
}

impl StoreSnapshots {
    /// Takes the snapshots in the order of [`BackupStore::ALL`]. This function may block.
    pub fn take(
        data: Option<&Embedded>,
        parking: Option<&FileParking>,
    ) -> Result<Self, BackupError> {
        let data = data.map(Embedded::snapshot).transpose()?;
        let identity = data
            .as_ref()
            .map(|data| data.layout.directory.with_file_name(IDENTITY));
        let identity = match identity.filter(|path| path.exists()) {
            Some(path) => fs::read(&path).map_err(BackupError::at(&path))?,
            None => Vec::new(),
        };
        let parking = parking.map(FileParking::snapshot).transpose()?;
        Ok(Self {
            data,
            identity,
            parking,
        })
    }

    /// Returns the stores that have a snapshot.
    pub fn stores(&self) -> Vec<BackupStore> {
        let has_snapshot = |store: &BackupStore| match store {
            BackupStore::Data => self.data.is_some(),
            BackupStore::Parking => self.parking.is_some(),
        };
        BackupStore::ALL.into_iter().filter(has_snapshot).collect()
    }

    /// Writes the stream and releases the snapshots. If a store cannot be read, the stream ends with the reason.
    pub fn send(self, to: &mut dyn Write) -> Result<(), BackupError> {
        let Self {
            data,
            identity,
            parking,
        } = self;
        let send_result = data
            .map_or(Ok(()), |files| write_file_records(&files, &identity, to))
            .and_then(|()| {
                parking.map_or(Ok(()), |rows| send_tables(BackupStore::Parking, &rows, to))
            });
        let result = match &send_result {
            Ok(()) => stream::write_record(to, stream::END_TAG, &[], &[]),
            Err(BackupError::Interrupted(_)) => return send_result,
            Err(error) => {
                stream::write_record(to, stream::FAILED_TAG, error.to_string().as_bytes(), &[])
            }
        };
        let flush_result = result.and_then(|()| to.flush());
        send_result.and(flush_result.map_err(BackupError::Interrupted))
    }
}

fn write_file_records(
    snapshot: &FileSnapshot,
    identity: &[u8],
    to: &mut dyn Write,
) -> Result<(), BackupError> {
    stream::write_record(
        to,
        stream::STORE_TAG,
        BackupStore::Data.name().as_bytes(),
        identity,
    )
    .map_err(BackupError::Interrupted)?;
    let mut send_record = |tag, field: &[u8]| {
        stream::write_record(to, tag, field, &[]).map_err(BackupError::Interrupted)
    };
    send_record(stream::FILE_TAG, CHECKPOINT.as_bytes())?;
    send_record(stream::BYTES_TAG, &snapshot.checkpoint)?;
    let mut chunk = Vec::new();
    for (name, size) in &snapshot.files {
        send_record(stream::FILE_TAG, name.name().as_bytes())?;
        let path = snapshot.layout.path(*name);
        let mut file = File::open(&path)
            .map_err(BackupError::at(&path))?
            .take(*size);
        loop {
            chunk.clear();
            let read_result = (&mut file).take(CHUNK_SIZE).read_to_end(&mut chunk);
            if read_result.map_err(BackupError::at(&path))? == 0 {
                break;
            }
            send_record(stream::BYTES_TAG, &chunk)?;
        }
    }
    Ok(())
}

pub(super) fn send_tables(
    store: BackupStore,
    snapshot: &ReadTransaction,
    to: &mut dyn Write,
) -> Result<(), BackupError> {
    let multimaps = snapshot.list_multimap_tables();
    if let Some(table) = multimaps.map_err(BackupError::database)?.next() {
        return Err(BackupError::Unknown {
            kind: "table",
            name: table.name().to_owned(),
        });
    }
    stream::write_record(to, stream::STORE_TAG, store.name().as_bytes(), &[])
        .map_err(BackupError::Interrupted)?;
    for handle in snapshot.list_tables().map_err(BackupError::database)? {
        let table = store.table(handle.name())?;
        stream::write_record(to, stream::TABLE_TAG, handle.name().as_bytes(), &[])
            .map_err(BackupError::Interrupted)?;
        table.export(snapshot, to)?;
    }
    Ok(())
}
