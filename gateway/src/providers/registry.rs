//! The plugins at hand, by the names in their manifests: those of a directory, the presets beside them, and the shipped.
//!
//! A file goes before the shipped provider of its name, also when it is refused: what the operator meant to replace never
//! serves in its place. One file that is no plugin does not stop the others: it is reported, and only the sources that
//! name it are unavailable. Of the shipped plugins only those are compiled that are wanted, and what was compiled before
//! is not compiled again: a component is known by its digest.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::crypto;
use hookgate_plugin_host::file::{is_component, is_preset, read};
use hookgate_plugin_host::preset::Preset;
use hookgate_plugin_host::{Manifest, Plugin, Sandbox, SandboxError, WasmPlugin};

use super::shipped::{self, ShippedProvider};

pub use hookgate_plugin_host::preset::PresetError;

/// The SHA-256 digest of a file.
pub type FileDigest = [u8; 32];

/// The digests that files must have, by the names in their manifests.
pub type PinnedDigests = BTreeMap<String, FileDigest>;

/// The plugins at hand.
#[derive(Default)]
pub struct Registry {
    plugins: BTreeMap<String, (Arc<WasmPlugin>, FileDigest)>,
    compiled: HashMap<FileDigest, Arc<WasmPlugin>>,
    /// The file that has a name, taken or refused.
    files: BTreeMap<String, PathBuf>,
    /// Why a shipped provider that is wanted cannot be had.
    unusable: BTreeMap<String, LoadError>,
    /// What was found that is no plugin.
    pub refused: Vec<RejectedPlugin>,
}

/// A file that is no plugin.
#[derive(Debug, thiserror::Error)]
#[error("plugin {} is refused: {reason}", path.display())]
pub struct RejectedPlugin {
    /// The file.
    pub path: PathBuf,
    /// Its digest, where it can be read.
    pub digest: Option<FileDigest>,
    /// Why.
    pub reason: LoadError,
}

/// Why a file is no plugin.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// It cannot be read.
    #[error("it cannot be read: {0}")]
    Unreadable(#[from] std::io::Error),
    /// It is not a plugin.
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    /// It is not a preset.
    #[error(transparent)]
    Preset(#[from] PresetError),
    /// Another file than the one that the operator chose.
    #[error(
        "its SHA-256 is {}, and `{name}` is pinned to {}\n\
         hint: if you trust this file, write its digest at `plugins.pinned.{name}`",
        HEXLOWER.encode(found), HEXLOWER.encode(pinned)
    )]
    Pinned {
        /// The name in its manifest.
        name: String,
        /// Its digest.
        found: FileDigest,
        /// What it should be.
        pinned: FileDigest,
    },
    /// It is a preset of a plugin whose file is refused.
    #[error("it stands on {}, which is refused\nhint: mend that file, or remove it", .0.display())]
    Beneath(PathBuf),
    /// Two files claim one name.
    #[error("its manifest's name {0:?} is taken by another file")]
    NameTaken(String),
}

impl RejectedPlugin {
    /// Returns whether it never was a file that could be a plugin: a directory, pipe, socket or device.
    #[must_use]
    pub fn is_no_file(&self) -> bool {
        matches!(&self.reason, LoadError::Unreadable(error)
            if error.kind() == std::io::ErrorKind::InvalidInput)
    }
}

/// What plugins are loaded with.
#[derive(Clone, Copy)]
pub struct Loader<'a> {
    /// Compiles them.
    pub sandbox: &'a Sandbox,
    /// Holds for files and shipped providers alike.
    pub pins: &'a PinnedDigests,
    /// What this one has is not compiled again.
    pub before: &'a Registry,
}

/// A preset's file, and what has come of reading it.
type ReadPreset = (PathBuf, Option<FileDigest>, Result<Preset, LoadError>);

impl Registry {
    /// Loads a directory, and of the shipped providers those that its presets stand on.
    pub fn open(sandbox: &Sandbox, directory: &Path) -> std::io::Result<Self> {
        let loader = Loader {
            sandbox,
            pins: &PinnedDigests::new(),
            before: &Self::default(),
        };
        Self::load(loader, Some(directory), [])
    }

    /// Loads every `*.wasm` of a directory, in the order of their names, then every preset, `*.json`, then the shipped
    /// providers that are wanted and have no file. Fails if the directory cannot be read: it may hold any name.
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
        let mut registry = Self::default();
        for path in paths.iter().filter(|path| is_component(path)) {
            registry.take_plugin(loader, path);
        }
        // All names are known before any preset looks for its plugin among the shipped.
        let presets = paths.into_iter().filter(|path| is_preset(path));
        let presets: Vec<_> = presets.map(|path| registry.read_preset(path)).collect();
        for preset in presets {
            registry.take_preset(loader, preset);
        }
        for name in wanted.into_iter().collect::<BTreeSet<_>>() {
            let has_file = registry.files.contains_key(name);
            if let Err(reason) = registry.named(loader, name)
                && !has_file
                && shipped::find(name).is_some()
            {
                registry.unusable.insert(name.to_owned(), reason);
            }
        }
        Ok(registry)
    }

    fn take_plugin(&mut self, loader: Loader<'_>, path: &Path) {
        let (mut digest, mut name) = (None, stem(path));
        let added = read(path).map_err(LoadError::from).and_then(|bytes| {
            let found = *digest.insert(crypto::sha256(&bytes));
            let plugin = self.compiled(loader, &bytes, found)?;
            name.clone_from(&plugin.manifest().name);
            self.add(plugin, found, loader.pins, path)
        });
        self.files.entry(name).or_insert_with(|| path.to_owned());
        self.note(path.to_owned(), digest, added);
    }

    fn read_preset(&mut self, path: PathBuf) -> ReadPreset {
        let bytes = read(&path);
        let digest = bytes.as_ref().ok().map(|bytes| crypto::sha256(bytes));
        let preset = bytes.map_err(LoadError::from);
        let preset = preset.and_then(|bytes| Ok(Preset::parse(&bytes)?));
        let name = preset.as_ref().ok().map(Preset::name);
        let name = name.map_or_else(|| stem(&path), str::to_lowercase);
        self.files.entry(name).or_insert_with(|| path.clone());
        (path, digest, preset)
    }

    fn take_preset(&mut self, loader: Loader<'_>, (path, digest, preset): ReadPreset) {
        let added = preset.and_then(|preset| {
            // A preset that is `of` its own name changes the shipped provider that it goes before.
            let is_first = self.files.get(&preset.of) == Some(&path);
            let of = match shipped::find(&preset.of).filter(|_| is_first) {
                Some(shipped) => self.shipped(loader, shipped)?.0,
                None => self.named(loader, &preset.of)?,
            };
            let plugin = Arc::new(of.with_manifest(preset.manifest(of.manifest())?));
            self.add(plugin, digest.unwrap_or_default(), loader.pins, &path)
        });
        self.note(path, digest, added);
    }

    fn note(&mut self, path: PathBuf, digest: Option<FileDigest>, added: Result<(), LoadError>) {
        if let Err(reason) = added {
            self.refused.push(RejectedPlugin {
                path,
                digest,
                reason,
            });
        }
    }

    /// Returns the plugin of that name: one that is at hand or else, where no file has the name, the shipped one.
    fn named(&mut self, loader: Loader<'_>, name: &str) -> Result<Arc<WasmPlugin>, LoadError> {
        if let Some(plugin) = self.get(name) {
            return Ok(Arc::clone(plugin));
        }
        if let Some(UnavailableReason::File(refused)) = self.withheld(name) {
            return Err(LoadError::Beneath(refused.path.clone()));
        }
        let shipped = shipped::find(name).filter(|_| !self.files.contains_key(name));
        let shipped = shipped.ok_or_else(|| PresetError::NoPlugin(name.to_owned()))?;
        let (plugin, digest) = self.shipped(loader, shipped)?;
        held_to(loader.pins, name, digest)?;
        let entry = (Arc::clone(&plugin), digest);
        self.plugins.insert(name.to_owned(), entry);
        Ok(plugin)
    }

    /// Loads a shipped provider. Its preset stands on whatever has the name of its plugin, a file too.
    fn shipped(
        &mut self,
        loader: Loader<'_>,
        shipped: ShippedProvider,
    ) -> Result<(Arc<WasmPlugin>, FileDigest), LoadError> {
        let digest = crypto::sha256(shipped.bytes());
        if is_component(shipped.file()) {
            return Ok((self.compiled(loader, shipped.bytes(), digest)?, digest));
        }
        let preset = Preset::parse(shipped.bytes())?;
        let of = self.named(loader, &preset.of)?;
        let plugin = of.with_manifest(preset.manifest(of.manifest())?);
        Ok((Arc::new(plugin), digest))
    }

    fn compiled(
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
        held_to(pins, &name, found)?;
        if self.plugins.contains_key(&name) {
            return Err(LoadError::NameTaken(name));
        }
        self.files.insert(name.clone(), path.to_owned());
        self.plugins.insert(name, (plugin, found));
        Ok(())
    }

    /// Returns the plugin of that name.
    pub fn get(&self, name: &str) -> Option<&Arc<WasmPlugin>> {
        self.plugins.get(name).map(|(plugin, _)| plugin)
    }

    /// Returns the names of all plugins that are loaded, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.plugins.keys().map(String::as_str)
    }

    /// Returns the file that has a name, taken or refused.
    pub fn file(&self, name: &str) -> Option<&Path> {
        self.files.get(name).map(PathBuf::as_path)
    }

    /// Returns the file that serves in the place of the shipped provider of that name, unless it is a copy of it.
    pub fn instead_of_shipped(&self, name: &str) -> Option<&Path> {
        let (file, (_, digest)) = self.file(name).zip(self.plugins.get(name))?;
        (crypto::sha256(shipped::find(name)?.bytes()) != *digest).then_some(file)
    }

    /// Returns why a shipped provider that was wanted is not at hand.
    pub fn withheld(&self, name: &str) -> Option<UnavailableReason<'_>> {
        if let Some(reason) = self.unusable.get(name) {
            return Some(UnavailableReason::Unusable(reason));
        }
        let file = shipped::find(name).and(self.file(name))?;
        let refused = self.refused.iter().find(|refused| refused.path == file);
        refused.map(UnavailableReason::File)
    }

    /// Returns the manifests of all providers that a source could name, in the order of their names. Compiles nothing.
    pub fn manifests(&self) -> Vec<Manifest> {
        let shipped = shipped::all().map(|shipped| -> &str { shipped.name() });
        let names: BTreeSet<_> = self.names().chain(shipped).collect();
        let names = names.into_iter();
        names.filter_map(|name| self.manifest(name)).collect()
    }

    fn manifest(&self, name: &str) -> Option<Manifest> {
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

/// Why a shipped provider is not at hand.
#[derive(Debug, Clone, Copy)]
pub enum UnavailableReason<'a> {
    /// A file goes before it, and is refused.
    File(&'a RejectedPlugin),
    /// It is refused itself: by a pin, by the limits, or since its plugin is a file that it does not fit.
    Unusable(&'a LoadError),
}

/// Returns the name that a file is taken to have if it does not say its own.
fn stem(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default();
    stem.to_string_lossy().to_lowercase()
}

fn held_to(pins: &PinnedDigests, name: &str, found: FileDigest) -> Result<(), LoadError> {
    match pins.get(name) {
        Some(&pinned) if pinned != found => Err(LoadError::Pinned {
            name: name.to_owned(),
            found,
            pinned,
        }),
        _ => Ok(()),
    }
}

/// How many presets may stand one upon the other.
const MAX_PRESETS: usize = 4;

/// Loads one preset by itself. Its plugin is looked for by its name: among the files of a directory, then the shipped.
pub fn load_preset(
    sandbox: &Sandbox,
    bytes: &[u8],
    directory: Option<&Path>,
) -> Result<WasmPlugin, LoadError> {
    load_upon(sandbox, bytes, directory, MAX_PRESETS)
}

fn load_upon(
    sandbox: &Sandbox,
    bytes: &[u8],
    directory: Option<&Path>,
    presets: usize,
) -> Result<WasmPlugin, LoadError> {
    let preset = Preset::parse(bytes)?;
    // A name in a file is no path out of the directory. Nor does a preset stand on itself.
    let within = directory.filter(|_| !preset.of.contains(['/', '.']));
    let kinds = ["wasm", "json"].into_iter();
    let kinds = kinds.filter(|kind| *kind == "wasm" || preset.name() != preset.of);
    let mut files = kinds.filter_map(|kind| Some(within?.join(format!("{}.{kind}", preset.of))));
    let (file, bytes) = match (files.find(|file| file.exists()), shipped::find(&preset.of)) {
        (Some(file), _) if presets > 0 => read(&file).map(|bytes| (file, bytes))?,
        (None, Some(shipped)) if presets > 0 => (shipped.file().into(), shipped.bytes().into()),
        _ => return Err(PresetError::NoPlugin(preset.of).into()),
    };
    let of = match is_component(&file) {
        true => sandbox.load(&bytes)?,
        false => load_upon(sandbox, &bytes, directory, presets - 1)?,
    };
    Ok(of.with_manifest(preset.manifest(of.manifest())?))
}

#[cfg(test)]
mod tests;
