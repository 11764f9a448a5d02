//! The parts of the history and the payload store that the engine uses. With them, the engine needs none of
//! the libraries for databases and S3.

pub mod history;
pub mod payloads;
pub mod reserved;
