//! Loads the plugins and presets in the plugin directory and the built-in providers, and indexes them by their manifest
//! names.
//!
//! A file overrides the built-in provider of the same name even if the file fails to load, so a provider that the
//! operator meant to replace is never used by accident. An invalid file does not affect other files: it is reported,
//! and only the sources that use it are unavailable. Built-in plugins are compiled only when they are needed. Compiled
//! components are identified by their digest and reused across reloads.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::file::{is_component, is_preset, read};
use hookgate_plugin_host::preset::Preset;
use hookgate_plugin_host::{Manifest, Plugin, Sandbox, SandboxError, WasmPlugin, crypto};

use super::shipped::{self, ShippedProvider};

pub use hookgate_plugin_host::preset::PresetError;

/// The SHA-256 digest of a file.
pub type FileDigest = [u8; 32];

/// The digests that the operator has pinned in `plugins.pinned`, indexed by provider name.
pub type PinnedDigests = BTreeMap<String, FileDigest>;

/// The loaded plugins and presets.
#[derive(Default)]
pub struct Registry {
    plugins: BTreeMap<String, (Arc<WasmPlugin>, FileDigest)>,
    compiled: HashMap<FileDigest, Arc<WasmPlugin>>,
    /// Each preset's base, and the provider that was made from it.
    presets: HashMap<FileDigest, [Arc<WasmPlugin>; 2]>,
    /// The file that claims each provider name, whether or not it loaded successfully.
    files: BTreeMap<String, PathBuf>,
    /// The errors of built-in providers that are needed but could not be loaded.
    unusable: BTreeMap<String, LoadError>,
    /// False if the plugin directory could not be read.
    is_loaded: bool,
    /// The files that could not be loaded.
    pub rejected: Vec<RejectedPlugin>,
}

/// A plugin or preset file that could not be loaded.
#[derive(Debug, thiserror::Error)]
#[error("cannot load the plugin {}: {reason}", path.display())]
pub struct RejectedPlugin {
    /// The file.
    pub path: PathBuf,
    /// The file's digest, if the file could be read.
    pub digest: Option<FileDigest>,
    /// The reason why loading failed.
    pub reason: LoadError,
}

/// The reason why a plugin or preset cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The file cannot be read.
    #[error("the file cannot be read: {0}")]
    Unreadable(#[from] std::io::Error),
    /// The file is not a valid plugin.
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    /// The file is not a valid preset.
    #[error(transparent)]
    Preset(#[from] PresetError),
    /// The file's digest differs from the one that the operator pinned.
    #[error(
        "the file's SHA-256 is {}, but `{name}` is pinned to {}\n\
         hint: if you trust this file, set `plugins.pinned.{name}` to its digest",
        HEXLOWER.encode(found), HEXLOWER.encode(pinned)
    )]
    Pinned {
        /// The provider name in the file's manifest.
        name: String,
        /// The file's actual digest.
        found: FileDigest,
        /// The pinned digest.
        pinned: FileDigest,
    },
    /// The preset is based on a plugin whose file could not be loaded.
    #[error("the preset is based on {}, which could not be loaded\nhint: fix that file, or remove it", .0.display())]
    BaseNotLoaded(PathBuf),
    /// This gateway could not read or compile an upload.
    #[error("this gateway could not load it\nhint: its `/readyz` has the cause")]
    NotLoaded,
    /// Two files claim one name.
    #[error("the manifest's name {0:?} is already used by another file")]
    NameTaken(String),
}

impl RejectedPlugin {
    /// Returns whether the path is a directory, pipe, socket or device instead of a regular file.
    #[must_use]
    pub fn is_not_regular_file(&self) -> bool {
        matches!(&self.reason, LoadError::Unreadable(error)
            if error.kind() == std::io::ErrorKind::InvalidInput)
    }
}

/// The inputs for loading a [`Registry`].
#[derive(Clone, Copy)]
pub struct Loader<'a> {
    /// The sandbox that compiles the plugins.
    pub sandbox: &'a Sandbox,
    /// The pinned digests, which apply to both files and built-in providers.
    pub pins: &'a PinnedDigests,
    /// The previous registry, whose compiled plugins are reused.
    pub before: &'a Registry,
}

/// A preset's path, its digest, and the result of parsing it.
type ReadPreset = (PathBuf, Option<FileDigest>, Result<Preset, LoadError>);

impl Registry {
    /// Loads a plugin directory, and the built-in providers that its presets are based on.
    pub fn open(sandbox: &Sandbox, directory: &Path) -> std::io::Result<Self> {
        let loader = Loader {
            sandbox,
            pins: &PinnedDigests::new(),
            before: &Self::default(),
        };
        Self::load(loader, Some(directory), [])
    }

    /// Loads the directory's `*.wasm` files in name order, then its presets (`*.json`), and then the built-in providers
    /// in `wanted` that no file overrides. Fails if the directory cannot be read, because it might contain an override
    /// for any provider.
    pub fn load<'a>(
        loader: Loader<'_>,
        directory: Option<&Path>,
        wanted: impl IntoIterator<Item = &'a str>,
    ) -> std::io::Result<Self> {
        let mut paths = Vec::new();
        if let Some(directory) = directory {
            for entry in std::fs::read_dir(directory)? {
                paths.push(entry?.path());
            }
        }
        paths.sort();
        let mut registry = Self {
            is_loaded: true,
            ..Self::default()
        };
        for path in paths.iter().filter(|path| is_component(path)) {
            registry.register_plugin(loader, path);
        }
        // Read all presets first, so that every overridden name is known before a preset falls back to a built-in
        // plugin.
        let presets = paths.into_iter().filter(|path| is_preset(path));
        let presets: Vec<_> = presets.map(|path| registry.read_preset(path)).collect();
        for preset in presets {
            registry.register_preset(loader, preset);
        }
        for name in wanted.into_iter().collect::<BTreeSet<_>>() {
            registry.load_wanted(loader, name);
        }
        Ok(registry)
    }

    /// Returns a copy to which [`Self::load_shipped`] can add providers. It reuses the built-in plugins that are compiled in
    /// `before`.
    #[must_use]
    pub fn fork(&self, before: &Self) -> Self {
        let is_shipped = |plugin: &WasmPlugin| before.file(&plugin.manifest().name).is_none();
        let shipped_plugins = before
            .compiled
            .iter()
            .filter(|(_, plugin)| is_shipped(plugin));
        Self {
            plugins: self.plugins.clone(),
            compiled: shipped_plugins
                .chain(&self.compiled)
                .map(|(digest, plugin)| (*digest, Arc::clone(plugin)))
                .collect(),
            files: self.files.clone(),
            is_loaded: self.is_loaded,
            ..Self::default()
        }
    }

    /// Loads the built-in provider `name`, unless it is loaded already, has failed before, or a file may override it.
    pub fn load_shipped(&mut self, sandbox: &Sandbox, pins: &PinnedDigests, name: &str) {
        let previous_registry = &Self {
            compiled: self.compiled.clone(),
            ..Self::default()
        };
        if self.is_loaded && !self.unusable.contains_key(name) {
            self.load_wanted(
                Loader {
                    sandbox,
                    pins,
                    before: previous_registry,
                },
                name,
            );
        }
    }

    fn load_wanted(&mut self, loader: Loader<'_>, name: &str) {
        let has_file = self.files.contains_key(name);
        if let Err(reason) = self.get_or_load(loader, name)
            && !has_file
            && shipped::find(name).is_some()
        {
            self.unusable.insert(name.to_owned(), reason);
        }
    }

    fn register_plugin(&mut self, loader: Loader<'_>, path: &Path) {
        let mut digest = None;
        let mut name = file_stem(path);
        let add_result = read(path).map_err(LoadError::from).and_then(|bytes| {
            let file_digest = *digest.insert(crypto::sha256(&bytes));
            let plugin = self.compile_or_reuse(loader, &bytes, file_digest)?;
            name.clone_from(&plugin.manifest().name);
            self.add(plugin, file_digest, loader.pins, path)
        });
        self.files.entry(name).or_insert_with(|| path.to_owned());
        self.record_if_rejected(path.to_owned(), digest, add_result);
    }

    fn read_preset(&mut self, path: PathBuf) -> ReadPreset {
        let bytes = read(&path);
        let digest = bytes.as_ref().ok().map(|bytes| crypto::sha256(bytes));
        let preset = bytes.map_err(LoadError::from);
        let preset = preset.and_then(|bytes| Ok(Preset::parse(&bytes)?));
        let name = preset.as_ref().ok().map(Preset::name);
        let name = name.map_or_else(|| file_stem(&path), str::to_lowercase);
        self.files.entry(name).or_insert_with(|| path.clone());
        (path, digest, preset)
    }

    fn register_preset(&mut self, loader: Loader<'_>, (path, digest, preset): ReadPreset) {
        let added = preset.and_then(|preset| {
            // A preset whose `of` is its own name extends the built-in provider that it overrides.
            let is_first = self.files.get(&preset.of) == Some(&path);
            let base_plugin = match shipped::find(&preset.of).filter(|_| is_first) {
                Some(shipped) => self.load_built_in(loader, shipped)?.0,
                None => self.get_or_load(loader, &preset.of)?,
            };
            let digest = digest.unwrap_or_default();
            let plugin = self.apply_preset(loader, &preset, digest, base_plugin)?;
            self.add(plugin, digest, loader.pins, &path)
        });
        self.record_if_rejected(path, digest, added);
    }

    fn record_if_rejected(
        &mut self,
        path: PathBuf,
        digest: Option<FileDigest>,
        added: Result<(), LoadError>,
    ) {
        if let Err(reason) = added {
            self.rejected.push(RejectedPlugin {
                path,
                digest,
                reason,
            });
        }
    }

    /// Returns the loaded plugin called `name`. Otherwise loads the built-in provider of that name, unless a file
    /// overrides it.
    fn get_or_load(
        &mut self,
        loader: Loader<'_>,
        name: &str,
    ) -> Result<Arc<WasmPlugin>, LoadError> {
        if let Some(plugin) = self.get(name) {
            return Ok(Arc::clone(plugin));
        }
        if let Some(UnavailableReason::File(rejected)) = self.unavailable_reason(name) {
            return Err(LoadError::BaseNotLoaded(rejected.path.clone()));
        }
        let shipped = shipped::find(name).filter(|_| !self.files.contains_key(name));
        let shipped = shipped.ok_or_else(|| PresetError::NoPlugin(name.to_owned()))?;
        let (plugin, digest) = self.load_built_in(loader, shipped)?;
        check_pin(loader.pins, name, digest)?;
        let entry = (Arc::clone(&plugin), digest);
        self.plugins.insert(name.to_owned(), entry);
        Ok(plugin)
    }

    /// Loads a built-in provider. A built-in preset uses whichever plugin has the name in its `of`, which may be a
    /// file.
    fn load_built_in(
        &mut self,
        loader: Loader<'_>,
        shipped: ShippedProvider,
    ) -> Result<(Arc<WasmPlugin>, FileDigest), LoadError> {
        let digest = crypto::sha256(shipped.bytes());
        if is_component(shipped.file()) {
            return Ok((
                self.compile_or_reuse(loader, shipped.bytes(), digest)?,
                digest,
            ));
        }
        let preset = Preset::parse(shipped.bytes())?;
        let base = self.get_or_load(loader, &preset.of)?;
        Ok((self.apply_preset(loader, &preset, digest, base)?, digest))
    }

    /// Applies a preset to its base. If neither has changed, returns the previous provider, so that its sources are kept.
    fn apply_preset(
        &mut self,
        loader: Loader<'_>,
        preset: &Preset,
        digest: FileDigest,
        base: Arc<WasmPlugin>,
    ) -> Result<Arc<WasmPlugin>, LoadError> {
        let plugin = match loader.before.presets.get(&digest) {
            Some([before, plugin]) if Arc::ptr_eq(before, &base) => Arc::clone(plugin),
            _ => Arc::new(base.with_manifest(preset.manifest(base.manifest())?)),
        };
        self.presets.insert(digest, [base, Arc::clone(&plugin)]);
        Ok(plugin)
    }

    fn compile_or_reuse(
        &mut self,
        loader: Loader<'_>,
        bytes: &[u8],
        digest: FileDigest,
    ) -> Result<Arc<WasmPlugin>, LoadError> {
        let plugin = match loader.before.compiled.get(&digest) {
            Some(plugin) => Arc::clone(plugin),
            None => Arc::new(loader.sandbox.load(bytes)?),
        };
        self.compiled.insert(digest, Arc::clone(&plugin));
        Ok(plugin)
    }

    fn add(
        &mut self,
        plugin: Arc<WasmPlugin>,
        found: FileDigest,
        pins: &PinnedDigests,
        path: &Path,
    ) -> Result<(), LoadError> {
        let name = plugin.manifest().name.clone();
        check_pin(pins, &name, found)?;
        if self.plugins.contains_key(&name) {
            return Err(LoadError::NameTaken(name));
        }
        self.files.insert(name.clone(), path.to_owned());
        self.plugins.insert(name, (plugin, found));
        Ok(())
    }

    /// Returns the loaded plugin called `name`.
    pub fn get(&self, name: &str) -> Option<&Arc<WasmPlugin>> {
        self.plugins.get(name).map(|(plugin, _)| plugin)
    }

    /// Returns the names of all plugins that are loaded, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.plugins.keys().map(String::as_str)
    }

    /// Returns the file that claims the provider name `name`, whether or not it loaded successfully.
    pub fn file(&self, name: &str) -> Option<&Path> {
        self.files.get(name).map(PathBuf::as_path)
    }

    /// Returns the file that overrides the built-in provider `name`, unless the file is an identical copy.
    pub fn overriding_file(&self, name: &str) -> Option<&Path> {
        let (file, (_, digest)) = self.file(name).zip(self.plugins.get(name))?;
        (crypto::sha256(shipped::find(name)?.bytes()) != *digest).then_some(file)
    }

    /// Returns the reason why the built-in provider `name` is unavailable although it was needed.
    pub fn unavailable_reason(&self, name: &str) -> Option<UnavailableReason<'_>> {
        if let Some(reason) = self.unusable.get(name) {
            return Some(UnavailableReason::Unusable(reason));
        }
        let file = shipped::find(name).and(self.file(name))?;
        let rejected = self.rejected.iter().find(|rejected| rejected.path == file);
        rejected.map(UnavailableReason::File)
    }

    /// Returns the names of the loaded plugins, and of the built-in providers that no file overrides.
    pub fn provider_names(&self) -> BTreeSet<&str> {
        let shipped = shipped::all().map(|shipped| -> &str { shipped.name() });
        let shipped = shipped.filter(|name| !self.files.contains_key(*name));
        self.names().chain(shipped).collect()
    }

    /// Returns the manifests of all providers that a source could name, in the order of their names. Compiles nothing.
    pub fn manifests(&self) -> Vec<Manifest> {
        let names = self.provider_names().into_iter();
        names.filter_map(|name| self.manifest(name)).collect()
    }

    /// Returns the manifest of a loaded plugin or a built-in provider.
    pub fn manifest(&self, name: &str) -> Option<Manifest> {
        if let Some(plugin) = self.get(name) {
            return Some(plugin.manifest().clone());
        }
        let shipped = shipped::find(name).filter(|_| !self.files.contains_key(name))?;
        if let Some(manifest) = shipped.manifest() {
            return Manifest::parse(manifest).ok();
        }
        let preset = Preset::parse(shipped.bytes()).ok()?;
        preset.manifest(&self.manifest(&preset.of)?).ok()
    }
}

/// The reason why a built-in provider is unavailable.
#[derive(Debug, Clone, Copy)]
pub enum UnavailableReason<'a> {
    /// A file overrides the provider, and that file could not be loaded.
    File(&'a RejectedPlugin),
    /// The provider itself could not be loaded: it does not match its pinned digest, exceeds the limits, or is a preset
    /// that is incompatible with the file that overrides its plugin.
    Unusable(&'a LoadError),
}

/// Returns the provider name that is assumed for a file whose manifest cannot be read.
fn file_stem(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default();
    stem.to_string_lossy().to_lowercase()
}

pub(super) fn check_pin(
    pins: &PinnedDigests,
    name: &str,
    found: FileDigest,
) -> Result<(), LoadError> {
    match pins.get(name) {
        Some(&pinned) if pinned != found => Err(LoadError::Pinned {
            name: name.to_owned(),
            found,
            pinned,
        }),
        _ => Ok(()),
    }
}

/// Maximum length of a chain of presets that are based on each other.
pub(super) const MAX_PRESET_DEPTH: usize = 4;

/// Loads a single preset. Its plugin is looked up by file name in `directory` first, and then among the built-in
/// providers.
pub fn load_preset(
    sandbox: &Sandbox,
    bytes: &[u8],
    directory: Option<&Path>,
) -> Result<WasmPlugin, LoadError> {
    load_on_base(sandbox, bytes, directory, MAX_PRESET_DEPTH)
}

fn load_on_base(
    sandbox: &Sandbox,
    bytes: &[u8],
    directory: Option<&Path>,
    presets: usize,
) -> Result<WasmPlugin, LoadError> {
    let preset = Preset::parse(bytes)?;
    // Do not let `of` escape the directory as a path, and do not let a preset refer to its own file.
    let search_directory = directory.filter(|_| !preset.of.contains(['/', '.']));
    let extensions = ["wasm", "json"].into_iter();
    let extensions = extensions.filter(|kind| *kind == "wasm" || preset.name() != preset.of);
    let mut files =
        extensions.filter_map(|kind| Some(search_directory?.join(format!("{}.{kind}", preset.of))));
    let (file, bytes) = match (files.find(|file| file.exists()), shipped::find(&preset.of)) {
        (Some(file), _) if presets > 0 => read(&file).map(|bytes| (file, bytes))?,
        (None, Some(shipped)) if presets > 0 => (shipped.file().into(), shipped.bytes().into()),
        _ => return Err(PresetError::NoPlugin(preset.of).into()),
    };
    let base = if is_component(&file) {
        sandbox.load(&bytes)?
    } else {
        load_on_base(sandbox, &bytes, directory, presets - 1)?
    };
    Ok(base.with_manifest(preset.manifest(base.manifest())?))
}

#[cfg(test)]
mod tests;
