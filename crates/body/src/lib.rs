//! Decodes request bodies, for provider plugins and for templates.

pub mod coding;
pub mod multipart;
