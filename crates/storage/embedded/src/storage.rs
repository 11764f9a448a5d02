//! The files of the embedded database (format 2).
//!
//! Every change is appended to the [`log`], which is split into segments. A message stays where it was appended, and
//! space is freed by deleting segments. Claims move on from the log into the files of [`records`]. The [`checkpoint`]
//! lists what is still needed. `docs/design/embedded-storage.md` describes the format.

pub mod checkpoint;
pub mod database;
pub mod entry;
pub mod error;
#[cfg(test)]
pub mod faults;
pub mod frame;
pub mod layout;
pub mod log;
pub mod records;
