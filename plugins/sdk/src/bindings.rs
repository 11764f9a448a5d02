//! Types and functions of the plugin interface, which wit-bindgen generated from `provider.wit`.
//!
//! This is the only module that knows how values pass between the plugin and the host. Plugins use the items that other
//! modules re-export. The remaining items are public because the export macro needs them.
#![allow(
    missing_docs,
    unsafe_code,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::pedantic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "generated code"
)]

include!("generated.rs");
