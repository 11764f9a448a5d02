//! Checksummed frames, of which all files of the database consist.
//!
//! A frame is the payload's length and CRC-32, each in 4 little-endian bytes, followed by the payload, which is never
//! empty. The checksum also depends on the database, the file and the offset. Neither a misplaced write nor a message
//! body that imitates a frame is therefore valid.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use serde::{Deserialize, Serialize};

use super::error::damage_error;

pub const HEADER_SIZE: usize = 8;

/// The size of a sequential read. It fits into the processor's cache.
const READ_SIZE: usize = 256 << 10;

/// The part of a checksum's input that identifies the database and the file.
#[derive(Debug, Clone, Copy, Default)]
pub struct Seed(u64);

impl Seed {
    pub fn new(salt: u64, file: u32) -> Self {
        Self(salt ^ (u64::from(file) << 32))
    }

    fn checksum(self, offset: u64, payload: &[u8]) -> u32 {
        // Fibonacci hashing, which lets every input bit affect the upper half.
        let initial_crc = (self.0 ^ offset).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let mut hasher = crc32fast::Hasher::new_with_initial(initial_crc as u32);
        hasher.update(payload);
        hasher.finalize()
    }

    /// Appends a frame whose payload `write` appends. `buffer` will be written to the file at `start`.
    pub fn append(self, buffer: &mut Vec<u8>, start: u64, write: impl FnOnce(&mut Vec<u8>)) {
        let frame_start = buffer.len();
        buffer.extend([0; HEADER_SIZE]);
        write(buffer);
        let (header, payload) = buffer[frame_start..].split_at_mut(HEADER_SIZE);
        let length = u32::try_from(payload.len()).expect("a frame is smaller than 4 GiB");
        header[..4].copy_from_slice(&length.to_le_bytes());
        header[4..].copy_from_slice(
            &self
                .checksum(start + frame_start as u64, payload)
                .to_le_bytes(),
        );
    }

    /// Returns the payload if `bytes`, which were read at `offset`, begin with a valid frame.
    pub fn parse(self, bytes: &[u8], offset: u64) -> Option<&[u8]> {
        let payload = bytes.get(HEADER_SIZE..frame_length(bytes)?)?;
        (bytes[4..HEADER_SIZE] == self.checksum(offset, payload).to_le_bytes()).then_some(payload)
    }

    /// Reads and checks a frame of known length. The result includes the header.
    pub fn read(self, file: &File, offset: u64, length: u32) -> io::Result<Vec<u8>> {
        let mut frame = vec![0; length as usize];
        file.read_exact_at(&mut frame, offset)?;
        self.parse(&frame, offset)
            .ok_or_else(|| invalid_frame_error(offset))?;
        Ok(frame)
    }
}

fn frame_length(bytes: &[u8]) -> Option<usize> {
    let length = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    length.checked_add(HEADER_SIZE).filter(|_| length > 0)
}

/// Returns the error for a place at which a valid frame must be.
pub fn invalid_frame_error(offset: u64) -> io::Error {
    damage_error(format!(
        "the data at byte {offset} is incomplete or has a wrong checksum"
    ))
}

/// Appends a value in the postcard format.
pub fn encode(value: &impl Serialize, to: &mut Vec<u8>) {
    postcard::to_io(value, to)
        .expect("stored types have known lengths, and a vector accepts every write");
}

/// Decodes a value in the postcard format, and returns it with the bytes after it.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> io::Result<(T, &'a [u8])> {
    postcard::take_from_bytes(bytes)
        .map_err(|error| damage_error(format!("an entry cannot be decoded: {error}")))
}

/// Reads the frames of a file in order.
pub struct FrameReader {
    file: File,
    seed: Seed,
    size: u64,
    /// The offset of the next frame, with which `buffer[at..]` begins.
    offset: u64,
    buffer: Vec<u8>,
    position: usize,
}

impl FrameReader {
    pub fn new(file: File, seed: Seed, offset: u64) -> io::Result<Self> {
        Ok(Self {
            size: file.metadata()?.len(),
            file,
            seed,
            offset,
            buffer: Vec::new(),
            position: 0,
        })
    }

    /// Returns the offset of the next frame.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the next payload, or `None` if the file ends or no valid frame follows.
    pub fn try_read(&mut self) -> io::Result<Option<&[u8]>> {
        self.fill(HEADER_SIZE)?;
        let Some(length) = frame_length(&self.buffer[self.position..]) else {
            return Ok(None);
        };
        self.fill(length)?;
        let payload = self.seed.parse(&self.buffer[self.position..], self.offset);
        if payload.is_some() {
            self.position += length;
            self.offset += length as u64;
        }
        Ok(payload)
    }

    /// Returns the next payload, which must exist.
    pub fn read(&mut self) -> io::Result<&[u8]> {
        let offset = self.offset;
        self.try_read()?.ok_or_else(|| invalid_frame_error(offset))
    }

    /// Returns the bytes from the next frame's offset to the end of the file.
    pub fn read_to_end(&mut self) -> io::Result<&[u8]> {
        self.fill(self.remaining())?;
        Ok(&self.buffer[self.position..])
    }

    fn remaining(&self) -> usize {
        usize::try_from(self.size.saturating_sub(self.offset)).unwrap_or(usize::MAX)
    }

    /// Makes `wanted` bytes available in the buffer, if the file has that many left.
    fn fill(&mut self, wanted: usize) -> io::Result<()> {
        if self.buffer.len() - self.position < wanted && wanted <= self.remaining() {
            self.buffer
                .resize(wanted.max(READ_SIZE).min(self.remaining()), 0);
            self.position = 0;
            self.file.read_exact_at(&mut self.buffer, self.offset)?;
        }
        Ok(())
    }
}
