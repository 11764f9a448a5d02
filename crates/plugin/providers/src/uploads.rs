//! The plugins and presets that were uploaded through the management API. Only the API's tenants use them.
//!
//! An upload overrides the built-in provider of the same name, and a file in the plugin directory overrides both.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use hookgate_plugin_host::file::MAX_PRESET_BYTES;
use hookgate_plugin_host::preset::{Preset, PresetError};
use hookgate_plugin_host::{Plugin as _, Sandbox, WasmPlugin, crypto};

use super::registry::{FileDigest, LoadError, MAX_PRESET_DEPTH, PinnedDigests, check_pin};

const SEND_UNCHANGED_HINT: &str = "hint: send the file unchanged, as `curl --upload-file` does";

/// One uploaded file.
pub struct Upload {
    /// The file's SHA-256.
    pub digest: FileDigest,
    content: UploadContent,
}

enum UploadContent {
    Component(Arc<WasmPlugin>),
    /// A preset, the plugin to which it was last applied, and the result, which all sources share.
    Preset(Preset, Mutex<Option<[Arc<WasmPlugin>; 2]>>),
}

impl Upload {
    /// Compiles a component, or parses a preset. The error is a message for an operator.
    pub fn read(sandbox: &Sandbox, bytes: &[u8]) -> Result<Self, String> {
        let content = if bytes.starts_with(b"\0asm") {
            UploadContent::Component(
                sandbox
                    .load(bytes)
                    .map_err(|error| error.to_string())?
                    .into(),
            )
        } else if bytes.is_empty() || bytes.len() as u64 > MAX_PRESET_BYTES {
            return Err(format!(
                "the body is neither a WebAssembly component nor a preset of at most 1 MiB\n{SEND_UNCHANGED_HINT}"
            ));
        } else {
            let preset = Preset::parse(bytes).map_err(|error| match error {
                PresetError::Encoding(_) => format!(
                    "the body is not a WebAssembly component, and as a preset, {error}\n{SEND_UNCHANGED_HINT}"
                ),
                error => error.to_string(),
            })?;
            UploadContent::Preset(preset, Mutex::default())
        };
        Ok(Self {
            digest: crypto::sha256(bytes),
            content,
        })
    }

    /// Returns the provider's name.
    pub fn name(&self) -> &str {
        match &self.content {
            UploadContent::Component(plugin) => &plugin.manifest().name,
            UploadContent::Preset(preset, _) => preset.name(),
        }
    }

    /// For a preset, returns the name of the plugin on which it is based.
    pub fn base(&self) -> Option<&str> {
        match &self.content {
            UploadContent::Component(_) => None,
            UploadContent::Preset(preset, _) => Some(&preset.of),
        }
    }
}

/// The providers that exist without any upload.
pub trait InstalledPlugins {
    /// Returns whether a file in the plugin directory has this name.
    fn has_file(&self, name: &str) -> bool;

    /// Returns the provider from that file, or else the built-in one.
    fn installed_plugin(&self, name: &str) -> Option<Arc<WasmPlugin>>;

    /// Returns `plugins.pinned`.
    fn pins(&self) -> &PinnedDigests;
}

/// The uploads that are in use, by name. `None` stands for one that could not be loaded.
#[derive(Clone, Default)]
pub struct Uploads(pub BTreeMap<String, Option<Arc<Upload>>>);

impl Uploads {
    /// Returns a copy in which one upload is replaced or removed.
    #[must_use]
    pub fn with_upload(&self, name: &str, upload: Option<Arc<Upload>>) -> Self {
        let mut uploads = self.0.clone();
        uploads.remove(name);
        uploads.extend(upload.map(|upload| (name.to_owned(), Some(upload))));
        Self(uploads)
    }

    /// Returns the provider of an upload, or `None` if no upload applies to this name.
    pub fn provider(
        &self,
        name: &str,
        others: &impl InstalledPlugins,
    ) -> Option<Result<Arc<WasmPlugin>, LoadError>> {
        self.resolve(name, others, MAX_PRESET_DEPTH)
    }

    fn resolve(
        &self,
        name: &str,
        others: &impl InstalledPlugins,
        presets: usize,
    ) -> Option<Result<Arc<WasmPlugin>, LoadError>> {
        let upload = self.0.get(name).filter(|_| !others.has_file(name))?;
        let Some(upload) = upload else {
            return Some(Err(LoadError::NotLoaded));
        };
        Some(
            check_pin(others.pins(), name, upload.digest).and_then(|()| {
                let (preset, applied) = match &upload.content {
                    UploadContent::Component(plugin) => return Ok(Arc::clone(plugin)),
                    UploadContent::Preset(preset, applied) => (preset, applied),
                };
                let missing_plugin_error = || PresetError::NoPlugin(preset.of.clone());
                let presets = presets.checked_sub(1).ok_or_else(missing_plugin_error)?;
                // A preset whose `of` is its own name extends the built-in provider that it overrides.
                let uploaded_base =
                    (preset.of != name).then(|| self.resolve(&preset.of, others, presets));
                let base = match uploaded_base.flatten() {
                    Some(base) => base?,
                    None => others
                        .installed_plugin(&preset.of)
                        .ok_or_else(missing_plugin_error)?,
                };
                let applied = &mut *applied.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some([_, plugin]) = applied
                    .as_ref()
                    .filter(|[known, _]| Arc::ptr_eq(known, &base))
                {
                    return Ok(Arc::clone(plugin));
                }
                let plugin = Arc::new(base.with_manifest(preset.manifest(base.manifest())?));
                *applied = Some([base, Arc::clone(&plugin)]);
                Ok(plugin)
            }),
        )
    }
}
