//! Runs a plugin's sample once for all sources that the plugin cannot tell apart.
//!
//! A plugin never sees the value of a MAC key, so the sample passes with any such key if it passes with one. Only
//! successes are remembered.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hookgate_ingest::tenants::ReadySource;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_plugin_host::{Plugin, TrialResult};

use crate::settings::SourceSettings;

/// The number of results that are remembered. Tenants can choose any number of different options.
const MAX_REMEMBERED_RESULTS: usize = 1024;

/// The settings with which a plugin's sample has passed, each with that version of the plugin.
#[derive(Default)]
pub struct PassedTrials(Mutex<HashMap<TrialInputs, Weak<dyn Plugin>>>);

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
    pub(super) fn run(&self, source: &SourceSettings, ready: &ReadySource) -> TrialResult {
        let inputs = TrialInputs::new(source, ready);
        let plugin = Arc::downgrade(&ready.plugin);
        let lock_passed = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let has_passed = |inputs| {
            lock_passed()
                .get(inputs)
                .is_some_and(|it| it.ptr_eq(&plugin))
        };
        if inputs.as_ref().is_some_and(has_passed) {
            return TrialResult::Passed;
        }
        let result = ready.plugin.run_trial(&ready.setup);
        if let Some(inputs) = inputs.filter(|_| result == TrialResult::Passed) {
            let mut passed_trials = lock_passed();
            if passed_trials.len() >= MAX_REMEMBERED_RESULTS {
                passed_trials.clear();
            }
            passed_trials.insert(inputs, plugin);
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
