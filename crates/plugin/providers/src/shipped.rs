//! The built-in providers: the plugins and presets that `build.rs` embeds in the binary.
//!
//! This module only provides their bytes and compiles nothing. Each file has the same name as its manifest, which a
//! test enforces.

use std::path::Path;

use include_dir::{Dir, File, include_dir};

static FILES: Dir<'_> = include_dir!("$OUT_DIR/shipped");

/// A built-in plugin or preset.
#[derive(Clone, Copy)]
pub struct ShippedProvider(&'static File<'static>);

/// Returns all built-in providers.
pub fn all() -> impl Iterator<Item = ShippedProvider> {
    FILES.files().map(ShippedProvider)
}

/// Returns the built-in provider called `name`.
pub fn find(name: &str) -> Option<ShippedProvider> {
    all().find(|shipped| shipped.name() == name)
}

impl ShippedProvider {
    /// Returns the provider's name.
    pub fn name(self) -> &'static str {
        let stem = self.file().file_stem().and_then(|stem| stem.to_str());
        stem.unwrap_or_default()
    }

    /// Returns the provider's file name in a plugin directory: `NAME.wasm` or `NAME.json`.
    pub fn file(self) -> &'static Path {
        self.0.path()
    }

    /// Returns the component, or the preset's JSON.
    pub fn bytes(self) -> &'static [u8] {
        self.0.contents()
    }

    /// Returns a plugin's manifest without compiling the plugin. Returns `None` for a preset.
    pub(super) fn manifest(self) -> Option<&'static str> {
        let file = FILES.get_file(format!("manifests/{}.json", self.name()))?;
        file.contents_utf8()
    }
}
