//! The built-in transforms, which `build.rs` embeds in the binary, and this process's sandbox for all transforms.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use hookgate_plugin_host::transform::{BuiltInTransforms, TransformLoader};
use hookgate_template::program::ProgramLoader;

static BUILT_IN: BuiltInTransforms = BuiltInTransforms {
    named: &[
        (
            "redact",
            include_bytes!(concat!(env!("OUT_DIR"), "/transforms/redact.wasm")),
        ),
        (
            "split",
            include_bytes!(concat!(env!("OUT_DIR"), "/transforms/split.wasm")),
        ),
    ],
    template_engine: include_bytes!(concat!(env!("OUT_DIR"), "/transforms/template.wasm")),
};

/// Returns the loader for these values of `plugins.cache` and `plugins.runtimes`. It outlasts reloads, which therefore
/// compile only the transforms that have changed.
pub fn loader(cache: Option<PathBuf>, runtimes: bool) -> Arc<dyn ProgramLoader> {
    static LOADERS: Mutex<BTreeMap<(Option<PathBuf>, bool), TransformLoader>> =
        Mutex::new(BTreeMap::new());
    let mut loaders = LOADERS.lock().unwrap_or_else(PoisonError::into_inner);
    let loader = loaders
        .entry((cache.clone(), runtimes))
        .or_insert_with(|| TransformLoader::new(&BUILT_IN, cache, runtimes));
    Arc::new(loader.clone())
}
