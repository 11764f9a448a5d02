//! Components for tests: the guests of `tests/guests`, each put into the one world.
//!
//! Knows WAT and the marks in those files, nothing of the host. What comes out is bytes that may be loaded
//! or refused like any file's.

#![allow(
    clippy::missing_panics_doc,
    clippy::return_self_not_must_use,
    reason = "only tests call this"
)]

const WORLD: &str = include_str!("../world.wat");

/// The text of `accept.wat`.
pub const ACCEPT: &str = include_str!("../accept.wat");
/// The text of `spin.wat`.
pub const SPIN: &str = include_str!("../spin.wat");
/// The text of `scan.wat`.
pub const SCAN: &str = include_str!("../scan.wat");
/// The text of `hog.wat`.
pub const HOG: &str = include_str!("../hog.wat");
/// The text of `tables.wat`.
pub const TABLES: &str = include_str!("../tables.wat");
/// The text of `recurse.wat`.
pub const RECURSE: &str = include_str!("../recurse.wat");
/// The text of `trap.wat`.
pub const TRAP: &str = include_str!("../trap.wat");
/// The text of `lie.wat`.
pub const LIE: &str = include_str!("../lie.wat");
/// The text of `probe.wat`.
pub const PROBE: &str = include_str!("../probe.wat");
/// The text of `foreign.wat`.
pub const FOREIGN: &str = include_str!("../foreign.wat");

const MANIFEST: &str = r#"{"v":1,"name":"guest","version":"1.0.0","schemes":["guest"]}"#;

/// A component's text in the making.
#[derive(Clone)]
pub struct Guest(String);

impl Guest {
    /// Makes the world around a core.
    pub fn new(core: &str) -> Self {
        Self(WORLD.into()).mark("GUEST", core)
    }

    /// Puts `text` in the place of a mark.
    pub fn mark(self, name: &str, text: &str) -> Self {
        self.replace(&format!("(;{name};)"), text)
    }

    /// Puts `new` in the place of `old`, which must be there.
    pub fn replace(self, old: &str, new: &str) -> Self {
        assert!(self.0.contains(old), "no {old} in\n{}", self.0);
        Self(self.0.replace(old, new))
    }

    /// Gives it this manifest instead of a plain one.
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

/// Returns a guest that answers with these bytes as its verdict, in a memory of so many more pages.
pub fn lie(verdict: &str, pages: u32) -> Guest {
    Guest::new(LIE)
        .mark("VERDICT", verdict)
        .mark("PAGES", &pages.to_string())
}

/// Returns the bytes of a component or module in text.
pub fn binary(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap_or_else(|error| panic!("{error}"))
}

const HEX: &[u8; 16] = b"0123456789abcdef";

/// Returns a string of the text format.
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
