//! Encodes the records in which a running process sends a backup.
//!
//! A record is a tag byte and two fields, each preceded by its length in 4 bytes. The stream is never stored. It is
//! complete only if it ends with [`END_TAG`].

use std::io::{self, Read, Write};

/// Starts the store that the first field names.
pub(super) const STORE_TAG: u8 = b'S';
/// Starts the table that the first field names.
pub(super) const TABLE_TAG: u8 = b'T';
/// A key and a value of the current table, as redb encodes them.
pub(super) const ROW_TAG: u8 = b'R';
/// Starts the file that the first field names, in the directory of the gateway's log.
pub(super) const FILE_TAG: u8 = b'N';
/// The next bytes of the current file, in the first field.
pub(super) const BYTES_TAG: u8 = b'B';
/// Ends an incomplete stream. The first field is the reason.
pub(super) const FAILED_TAG: u8 = b'F';
/// Ends a complete stream.
pub(super) const END_TAG: u8 = b'E';

/// The two fields of a record.
pub(super) type RecordFields = [Vec<u8>; 2];

pub(super) fn write_record(
    to: &mut dyn Write,
    tag: u8,
    first: &[u8],
    second: &[u8],
) -> io::Result<()> {
    to.write_all(&[tag])?;
    for field in [first, second] {
        let length = u32::try_from(field.len()).map_err(io::Error::other)?;
        to.write_all(&length.to_be_bytes())?;
        to.write_all(field)?;
    }
    Ok(())
}

pub(super) fn read_record(from: &mut dyn Read) -> io::Result<(u8, RecordFields)> {
    let mut tag = [0_u8];
    from.read_exact(&mut tag)?;
    Ok((tag[0], [read_field(from)?, read_field(from)?]))
}

fn read_field(from: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u64::from(u32::from_be_bytes(length));
    // The buffer grows with the bytes that arrive, so a wrong length allocates nothing.
    let mut field = Vec::new();
    Read::take(from, length).read_to_end(&mut field)?;
    if field.len() as u64 == length {
        Ok(field)
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
