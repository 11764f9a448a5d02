//! Decodes request bodies, for provider plugins and for templates, and formats them for display.

pub mod coding;
pub mod display;
pub mod multipart;
