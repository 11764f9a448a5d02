//! Builds WebAssembly components for tests from the WAT files in `tests/guests`.
//!
//! Each guest is a core module that is inserted into `world.wat`, which wraps it as a plugin component. This crate only
//! replaces placeholders and assembles the text. It does not depend on the host, which loads or rejects the resulting
//! bytes like any other plugin file.

#![allow(
    clippy::missing_panics_doc,
    clippy::return_self_not_must_use,
    reason = "only tests call this"
)]

const WORLD: &str = include_str!("../world.wat");

/// A guest that accepts every delivery and takes the event id from the `x-id` header.
pub const ACCEPT: &str = include_str!("../accept.wat");
/// A guest that loops forever without calling the host.
pub const SPIN: &str = include_str!("../spin.wat");
/// A guest that repeats the host call in the placeholder `CALL` forever.
pub const SCAN: &str = include_str!("../scan.wat");
/// A guest that grows its memory until the host denies it, and then runs the placeholder `THEN`.
pub const HOG: &str = include_str!("../hog.wat");
/// A guest that grows a table until the host denies it.
pub const TABLES: &str = include_str!("../tables.wat");
/// A guest that recurses without end.
pub const RECURSE: &str = include_str!("../recurse.wat");
/// A guest that traps immediately.
pub const TRAP: &str = include_str!("../trap.wat");
/// A guest that returns arbitrary bytes as its verdict. See [`lie`].
pub const LIE: &str = include_str!("../lie.wat");
/// A guest that makes the host call in the placeholder `CALL` and responds with the memory that contains the result.
pub const PROBE: &str = include_str!("../probe.wat");
/// A complete component that imports the WASI file system and clock, which plugins may not use.
pub const FOREIGN: &str = include_str!("../foreign.wat");

const MANIFEST: &str = r#"{"v":1,"name":"guest","version":"1.0.0","schemes":["guest"]}"#;

/// A builder for the WAT text of a plugin component.
#[derive(Clone)]
pub struct Guest(String);

impl Guest {
    /// Wraps the core module `core` in the component from `world.wat`.
    pub fn new(core: &str) -> Self {
        Self(WORLD.into()).mark("GUEST", core)
    }

    /// Replaces the placeholder `(;name;)` with `text`.
    pub fn mark(self, name: &str, text: &str) -> Self {
        self.replace(&format!("(;{name};)"), text)
    }

    /// Replaces `old` with `new`. Panics if the text does not contain `old`.
    pub fn replace(self, old: &str, new: &str) -> Self {
        assert!(self.0.contains(old), "no {old} in\n{}", self.0);
        Self(self.0.replace(old, new))
    }

    /// Sets the manifest, instead of the minimal default.
    pub fn manifest(self, json: &str) -> Self {
        self.mark("MANIFEST", &string(json.as_bytes()))
            .mark("MANIFEST_LENGTH", &json.len().to_string())
    }

    /// Returns the component's bytes.
    pub fn wasm(self) -> Vec<u8> {
        if self.0.contains("(;MANIFEST;)") {
            return self.manifest(MANIFEST).wasm();
        }
        binary(&self.0)
    }
}

/// Returns a guest whose verdict is the raw data `verdict`, with `pages` additional pages of memory.
pub fn lie(verdict: &str, pages: u32) -> Guest {
    Guest::new(LIE)
        .mark("VERDICT", verdict)
        .mark("PAGES", &pages.to_string())
}

/// Assembles the WAT text of a component or module into its binary form.
pub fn binary(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap_or_else(|error| panic!("{error}"))
}

const HEX: &[u8; 16] = b"0123456789abcdef";

/// Encodes `bytes` as a WAT string literal.
pub fn string(bytes: &[u8]) -> String {
    let escape = |byte: &u8| {
        [
            b'\\',
            HEX[usize::from(byte >> 4)],
            HEX[usize::from(byte & 15)],
        ]
    };
    let escaped: Vec<u8> = bytes.iter().flat_map(escape).collect();
    format!("\"{}\"", String::from_utf8_lossy(&escaped))
}
