//! The providers that a source can name: files in the plugin directory, and those built into the binary.

pub mod registry;
pub mod shipped;
pub mod transforms;
pub mod uploads;
