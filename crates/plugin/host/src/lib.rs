//! Runs provider plugins: WebAssembly components that authenticate a delivery (one inbound webhook request) and
//! identify its event.
//!
//! A plugin is a pure function of the delivery and the [`SourceSetup`] of the source, which is the configured endpoint
//! that received the delivery. A plugin refers to keys by name but never sees them: the host verifies signatures on its
//! behalf. A rejection is a normal verdict. A [`PluginFault`] means that the plugin or the host failed.
//!
//! | module | contents |
//! |---|---|
//! | [`delivery`] | the request that a plugin receives and the verdict that it returns |
//! | [`manifest`], [`grammar`], [`preset`], [`file`](mod@file) | a plugin's description, its options, and the files that hold them |
//! | [`Sandbox`], `host` | wasmtime, resource limits, and the functions that a plugin can call |
//! | [`crypto`], [`encoding`], [`json`] | the implementation of those functions |
//! | [`keys`] | public keys and certificates that are fetched by URL |
//! | [`mismatch`] | diagnosis of signatures that do not match |
//! | [`ordering`] | an ordering key that the source chooses instead of the plugin |
//! | [`transform`] | runs transforms, filters and templates for the worker |
//! | [`sample`] | signed sample requests, for checking a source's configuration |

pub mod account;
pub mod crypto;
pub mod delivery;
pub mod encoding;
mod fault;
pub mod file;
pub mod grammar;
mod host;
mod interface;
pub mod json;
pub mod keys;
mod limits;
mod locate;
pub mod manifest;
pub mod mismatch;
pub mod ordering;
pub mod preset;
pub mod sample;
mod sandbox;
pub mod transform;
mod wasm_plugin;

pub use fault::PluginFault;
pub use host::{SignedSegment, VerifyRequest};
pub use interface::{
    CallResult, Explanation, HANDSHAKE_OPTIONS, Plugin, SourceSetup, TrialResult,
    configuration_error,
};
pub use limits::SandboxLimits;
pub use manifest::{ChallengeSpec, Manifest, SignedBody};
pub use sandbox::{Sandbox, SandboxError, WasmPlugin};

/// Maximum size in bytes of a body that [`decompress_body`] decompresses.
const MAX_DECODED_BYTES: usize = 64 << 20;

/// Decompresses a body according to its `Content-Encoding` header. Returns `None` if the body is not compressed or
/// cannot be decompressed.
pub fn decompress_body(headers: &http::HeaderMap, body: &bytes::Bytes) -> Option<bytes::Bytes> {
    host::decoded(headers, body, MAX_DECODED_BYTES)?.ok()
}
