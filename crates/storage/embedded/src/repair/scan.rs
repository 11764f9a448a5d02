//! Reads all valid frames of a file, including those after a damaged one.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;

use crate::storage::error::FileError;
use crate::storage::frame::HEADER_SIZE;
use crate::storage::layout::{DataFile, Layout};

/// An upper bound on the length of a frame.
const MAX_FRAME_BYTES: usize = 4 * hookgate_message::MAX_MESSAGE;

const SECTOR_SIZE: usize = 4096;

/// A part of a file.
#[derive(Clone, Copy)]
pub(super) enum FilePart<'a> {
    /// The payload of a valid frame.
    Frame(&'a [u8]),
    /// The start of some bytes that are not a valid frame, without the header that a frame would have there. The zeros at the
    /// end of a segment are such bytes too.
    Invalid(&'a [u8]),
}

/// Reads `length` bytes, of which those are zero that the disk cannot read or the file does not have.
pub fn read_or_zero(file: &File, offset: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    if file.read_exact_at(&mut bytes, offset).is_err() {
        for (sector, at) in bytes
            .chunks_mut(SECTOR_SIZE)
            .zip((offset..).step_by(SECTOR_SIZE))
        {
            let _ = file.read_exact_at(sector, at);
        }
    }
    bytes
}

/// Calls `visit` with the offset and contents of each part. A missing file has none.
pub(super) fn scan(
    layout: &Layout,
    name: DataFile,
    mut visit: impl FnMut(u64, FilePart<'_>) -> Result<(), FileError>,
) -> Result<(), FileError> {
    let file = match File::open(layout.path(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(layout.error(name))?,
    };
    let size = file.metadata().map_err(layout.error(name))?.len();
    let seed = layout.seed(name);
    let mut start = 0;
    let mut follows_frame = true;
    while start < size {
        let remaining_bytes = usize::try_from(size - start).unwrap_or(usize::MAX);
        let window = read_or_zero(&file, start, remaining_bytes.min(4 * MAX_FRAME_BYTES));
        let mut position = 0;
        while position < window.len().min(3 * MAX_FRAME_BYTES) {
            let bytes = &window[position..window.len().min(position + MAX_FRAME_BYTES)];
            let offset = start + position as u64;
            let payload = seed.parse(bytes, offset);
            if let Some(payload) = payload {
                visit(offset, FilePart::Frame(payload))?;
            } else if follows_frame {
                visit(
                    offset,
                    FilePart::Invalid(bytes.get(HEADER_SIZE..).unwrap_or_default()),
                )?;
            }
            follows_frame = payload.is_some();
            position += payload.map_or(1, |payload| HEADER_SIZE + payload.len());
        }
        start += position as u64;
    }
    Ok(())
}
