//! Converts a source from format 1 of the control store's documents, and keeps its meaning.

use hookgate_config::schema::SourceSettings;
use hookgate_plugin_host::Manifest;
use hookgate_providers::shipped;

use super::needs_repeat;
use super::payloads::needs_overload;
use crate::Settings;

/// Sets `repeat` and `overload` if they are required, and removes the options that had no effect.
pub fn migrate_source(source: &mut SourceSettings, manifest: &Manifest, settings: &Settings) {
    let id = source
        .options
        .as_ref()
        .and_then(|options| options.get("id"));
    if needs_repeat(manifest, id.map(String::as_str)) {
        source.repeat.get_or_insert_with(|| "duplicate".into());
    }
    if needs_overload(manifest, settings) {
        source.overload.get_or_insert_with(|| "reject".into());
    }
    // A custom plugin that declares no options may still read some, and might accept forged events without them.
    let declares_options = !manifest.options.is_empty() || shipped::find(&manifest.name).is_some();
    if let Some(options) = source.options.as_mut().filter(|_| declares_options) {
        options.retain(|name, _| manifest.options.iter().any(|option| option.name == *name));
    }
}
