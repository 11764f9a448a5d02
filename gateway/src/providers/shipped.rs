//! The providers inside the binary: the project's plugins and presets, as `build.rs` made them.
//!
//! Bytes alone: nothing is compiled here. A file is named as its manifest is, which a test holds.

use std::path::Path;

use include_dir::{Dir, File, include_dir};

static FILES: Dir<'_> = include_dir!("$OUT_DIR/shipped");

/// A shipped plugin or preset.
#[derive(Clone, Copy)]
pub struct ShippedProvider(&'static File<'static>);

/// Returns all shipped providers.
pub fn all() -> impl Iterator<Item = ShippedProvider> {
    FILES.files().map(ShippedProvider)
}

/// Returns the shipped provider of that name.
pub fn find(name: &str) -> Option<ShippedProvider> {
    all().find(|shipped| shipped.name() == name)
}

impl ShippedProvider {
    /// Returns the provider's name.
    pub fn name(self) -> &'static str {
        let stem = self.file().file_stem().and_then(|stem| stem.to_str());
        stem.unwrap_or_default()
    }

    /// Returns the name that it would have in a plugin directory: `NAME.wasm` or `NAME.json`.
    pub fn file(self) -> &'static Path {
        self.0.path()
    }

    /// Returns the component, or the preset's JSON.
    pub fn bytes(self) -> &'static [u8] {
        self.0.contents()
    }

    /// Returns what a plugin would answer if it were compiled and asked for its manifest; `None` of a preset.
    pub(super) fn manifest(self) -> Option<&'static str> {
        let file = FILES.get_file(format!("manifests/{}.json", self.name()))?;
        file.contents_utf8()
    }
}
