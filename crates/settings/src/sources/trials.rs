//! Runs a plugin's sample once for all sources that the plugin cannot tell apart.
//!
//! A plugin never sees the value of a MAC key, so the sample passes with any such key if it passes with one. Only
//! successes are remembered, and only while one configuration is built, during which each name has one plugin.

use std::collections::{BTreeMap, HashSet};

use hookgate_ingest::tenants::ReadySource;
use hookgate_plugin_host::TrialResult;
use hookgate_plugin_host::manifest::SecretKind;

use crate::settings::SourceSettings;

/// The settings with which a sample has passed.
#[derive(Default)]
pub(super) struct PassedTrials(HashSet<TrialInputs>);

/// The settings that determine the result of a trial.
#[derive(PartialEq, Eq, Hash)]
struct TrialInputs {
    plugin: String,
    options: BTreeMap<String, String>,
    /// The number of keys of each secret, in the order of the manifest.
    keys: Vec<usize>,
    signs_challenges: bool,
    max_body: Option<usize>,
}

impl PassedTrials {
    /// Runs the sample, unless it has already passed with equivalent settings.
    pub(super) fn run(&mut self, source: &SourceSettings, ready: &ReadySource) -> TrialResult {
        let inputs = TrialInputs::new(source, ready);
        if inputs.as_ref().is_some_and(|it| self.0.contains(it)) {
            return TrialResult::Passed;
        }
        let result = ready.plugin.run_trial(&ready.setup);
        if result == TrialResult::Passed {
            self.0.extend(inputs);
        }
        result
    }
}

impl TrialInputs {
    /// Returns `None` if the result may depend on anything else, such as a token, a public key or a URL.
    fn new(source: &SourceSettings, ready: &ReadySource) -> Option<Self> {
        let setup = &ready.setup;
        let specs = &ready.plugin.manifest().secrets;
        let has_only_macs = specs.iter().all(|spec| {
            matches!(spec.kind, SecretKind::Mac) || !source.secrets.contains_key(&spec.name)
        });
        let is_comparable = has_only_macs
            && source.public_url.is_none()
            && source.key_hosts.is_empty()
            && source.signed_body.is_none();
        is_comparable.then(|| Self {
            plugin: source.plugin.clone(),
            options: setup.options.clone(),
            keys: specs
                .iter()
                .map(|spec| setup.keys.get(&spec.name).unwrap_or_default().len())
                .collect(),
            signs_challenges: setup.challenge.is_some(),
            max_body: setup.max_body,
        })
    }
}
