//! Copies the remaining messages of a segment to the end of the log, so that the segment can be deleted.

use hookgate_interfaces::failpoint;

use crate::consume::SharedQueues;
use crate::storage::entry::{Location, LogEntry};
use crate::storage::error::FileError;
use crate::storage::frame::{FrameReader, HEADER_SIZE, decode};
use crate::storage::layout::DataFile;
use crate::storage::log::Log;

/// How many bytes of the segment one step reads. Requests wait for at most one step.
const STEP_BYTES: u64 = 1 << 20;

pub(super) struct Relocation {
    pub(super) segment: u32,
    frames: FrameReader,
}

impl Relocation {
    pub(super) fn for_segment(segment: u32, log: &Log) -> Result<Self, FileError> {
        let layout = &log.database.layout;
        let name = DataFile::Segment(segment);
        Ok(Self {
            segment,
            frames: layout.frames(name, 0).map_err(layout.error(name))?,
        })
    }

    /// Copies some messages in a commit of their own, and returns whether any remain.
    pub(super) fn step(&mut self, log: &mut Log, queues: &SharedQueues) -> Result<bool, FileError> {
        log.begin()?;
        let mut remaining_bytes = queues.index().bytes_in(self.segment);
        let end = self.frames.offset() + STEP_BYTES;
        let mut new_locations = Vec::new();
        let mut copy_messages = || {
            while remaining_bytes > 0 && self.frames.offset() < end {
                let offset = self.frames.offset();
                let payload = self.frames.read()?;
                let location = Location::new(self.segment, offset, HEADER_SIZE + payload.len());
                if let (entry @ LogEntry::Message(header), content) = decode(payload)?
                    && queues.index().location(header.sequence) == Some(location)
                {
                    new_locations.push((
                        header.sequence,
                        log.append_with(entry, |to| to.extend_from_slice(content)),
                    ));
                    remaining_bytes -= u64::from(location.length);
                }
            }
            Ok(())
        };
        // The copies that precede a read error are committed too, so that no entry is left for another commit.
        let copy_result = copy_messages();
        log.commit()?;
        failpoint::here(failpoint::AFTER_RELOCATION);
        // Readers follow the index, so it changes only after the commit.
        let mut index = queues.index();
        for (sequence, location) in new_locations {
            index.relocate(sequence, location);
        }
        copy_result.map_err(log.database.layout.error(DataFile::Segment(self.segment)))?;
        Ok(remaining_bytes > 0)
    }
}
