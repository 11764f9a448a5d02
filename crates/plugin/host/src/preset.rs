//! Presets: JSON files that define a provider as a set of options for a generic plugin. A preset is either built in or
//! placed in the plugin directory.
//!
//! A preset specifies the plugin (`of`) and its options (`options`). It can also override any other key of the plugin's
//! manifest, such as the name, the descriptions of the secrets, or the retry behavior. A preset is only data, and can
//! do nothing that a source's own options could not do.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::file::{NotUtf8, json_text};
use super::manifest::{Manifest, ManifestError};

/// A parsed preset file.
#[derive(Debug, Deserialize)]
pub struct Preset {
    /// The name of the plugin that the preset is based on.
    pub of: String,
    options: BTreeMap<String, String>,
    /// The options that every source must set.
    #[serde(default)]
    required: Vec<String>,
    /// By option name, the risk of forged events if a source for this provider omits the option.
    #[serde(default)]
    guards: BTreeMap<String, String>,
    /// All other keys, which override those of the plugin's manifest.
    #[serde(flatten)]
    manifest: BTreeMap<String, Value>,
}

/// The reason why a preset is invalid.
#[derive(Debug, thiserror::Error)]
pub enum PresetError {
    /// The file is not UTF-8.
    #[error(transparent)]
    Encoding(#[from] NotUtf8),
    /// The file is not JSON, or does not have the structure of a preset.
    #[error(
        "the file is not a valid preset: {0}\nhint: a preset needs `v`, `name`, `version`, `of` and `options`"
    )]
    Json(#[from] serde_json::Error),
    /// The manifest that results from applying the preset is invalid.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The plugin that the preset is based on does not exist.
    #[error("the preset is based on the plugin `{0}`, which does not exist")]
    NoPlugin(String),
    /// The preset uses an option that its plugin does not have.
    #[error("the plugin `{plugin}` has no option `{option}`")]
    NoOption {
        /// The plugin's name.
        plugin: String,
        /// The option's name.
        option: String,
    },
}

impl Preset {
    /// Parses the contents of a preset file.
    pub fn parse(bytes: &[u8]) -> Result<Self, PresetError> {
        Ok(serde_json::from_str(json_text(bytes)?)?)
    }

    /// Returns the provider's name, which defaults to the name of the underlying plugin.
    pub fn name(&self) -> &str {
        let name = self.manifest.get("name").and_then(Value::as_str);
        name.unwrap_or(&self.of)
    }

    /// Builds the provider's manifest by applying the preset to the plugin's manifest `base`. The preset's options become
    /// the defaults.
    pub fn manifest(&self, base: &Manifest) -> Result<Manifest, PresetError> {
        let is_unknown =
            |option: &&String| !base.options.iter().any(|known| known.name == **option);
        let mut option_names = self
            .options
            .keys()
            .chain(&self.required)
            .chain(self.guards.keys());
        if let Some(option) = option_names.find(is_unknown) {
            return Err(PresetError::NoOption {
                plugin: base.name.clone(),
                option: option.clone(),
            });
        }
        let mut json = base.json.clone();
        // The plugin's review date and notes do not apply to this provider.
        json.remove("checked");
        json.remove("notes");
        json.extend(self.manifest.clone());
        let mut manifest = Manifest::parse(&serde_json::to_string(&json)?)?;
        // Copy the options from the parsed manifest, not from its JSON, because `base` may itself come from a preset.
        manifest.options.clone_from(&base.options);
        for option in &mut manifest.options {
            if let Some(preset_value) = self.options.get(&option.name) {
                option.default = Some(preset_value.clone());
            }
            if self.required.contains(&option.name) {
                option.required = true;
                option.default = None;
            }
            if let Some(guard) = self.guards.get(&option.name) {
                option.guards = Some(guard.clone());
            }
        }
        Ok(manifest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GENERIC_MANIFEST: &str = r#"{"v":1,"name":"generic","version":"1","timeout_ms":5000,"every_delivery_has_id":true,
        "thin":true,
        "options":[{"name":"header","required":true},{"name":"encoding","default":"hex","grammar":{"enum":["hex"]}}]}"#;

    fn preset_manifest(preset: &str) -> Result<Manifest, PresetError> {
        let base_manifest = Manifest::parse(GENERIC_MANIFEST).unwrap();
        Preset::parse(preset.as_bytes())?.manifest(&base_manifest)
    }

    #[test]
    fn a_preset_overrides_only_the_fields_it_sets() {
        let manifest = preset_manifest(
            r#"{"v":1,"name":"acme","version":"2","of":"generic","timeout_ms":100,"evidence":"reported",
                "options":{"header":"X-Acme"}}"#,
        );
        let manifest = manifest.unwrap();
        assert_eq!(
            (manifest.name.as_str(), manifest.timeout_ms),
            ("acme", Some(100))
        );
        assert!(
            manifest.every_delivery_has_id && manifest.unknown.is_empty(),
            "{:?}",
            manifest.unknown
        );
        let defaults = manifest
            .options
            .iter()
            .map(|option| option.default.as_deref());
        assert_eq!(defaults.collect::<Vec<_>>(), [Some("X-Acme"), Some("hex")]);
    }

    #[test]
    fn an_option_that_a_preset_requires_has_no_default() {
        let text = r#"{"v":1,"name":"acme","version":"2","of":"generic","options":{},"required":["encoding"]}"#;
        let encoding = &preset_manifest(text).unwrap().options[1];
        assert_eq!((encoding.required, &encoding.default), (true, &None));
    }

    #[test]
    fn a_preset_says_what_happens_without_an_option() {
        let preset = |option: &str| {
            preset_manifest(&format!(
                r#"{{"v":1,"name":"acme","version":"2","of":"generic","options":{{}},"guards":{{"{option}":"anybody is"}}}}"#
            ))
        };
        let manifest = preset("header").unwrap();
        assert_eq!(manifest.options[0].guards.as_deref(), Some("anybody is"));
        let rejection = preset("haeder").unwrap_err().to_string();
        assert!(rejection.contains("no option `haeder`"), "{rejection}");
    }

    #[test]
    fn an_invalid_preset_is_rejected_with_a_reason() {
        let rejection = |text: &str| preset_manifest(text).unwrap_err().to_string();
        assert!(
            rejection("{").starts_with("the file is not a valid preset: EOF"),
            "{}",
            rejection("{")
        );
        assert!(rejection(r#"{"of":"generic"}"#).contains("missing field `options`"));
        let text = r#"{"v":1,"name":"acme","version":"2","of":"generic","options":{"haeder":"X"}}"#;
        assert_eq!(
            rejection(text),
            "the plugin `generic` has no option `haeder`"
        );
        let text = r#"{"v":1,"name":"Acme","version":"2","of":"generic","options":{}}"#;
        assert!(
            rejection(text).contains("must consist of lower-case letters"),
            "{}",
            rejection(text)
        );
    }
}
