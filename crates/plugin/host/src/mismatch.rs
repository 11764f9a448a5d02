//! Explains why a signature does not match.

pub(crate) mod diagnose;
pub mod variants;
