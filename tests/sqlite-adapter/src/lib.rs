//! Lets the DynamoDB emulator, dynoxide, use Hookgate's version of SQLite.
//!
//! A workspace can link only one SQLite, so the emulator's requirement would otherwise decide which version Hookgate ships.

use std::fmt;

pub use current::*;

/// Replaces [`current::Error`], whose `extended_code` has another type than the emulator's rusqlite expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Error {
    pub code: ErrorCode,
    pub extended_code: i32,
}

impl Error {
    pub fn new(extended_code: i32) -> Self {
        Self {
            code: current::Error::new(extended_code).code,
            extended_code,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        current::Error::new(self.extended_code).fmt(f)
    }
}

impl std::error::Error for Error {}
