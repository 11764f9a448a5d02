//! Tests which sources share the trial of their plugin's sample.

use std::sync::{Arc, Mutex};

use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::{CallResult, Manifest, Plugin, PluginFault, SourceSetup, TrialResult};
use hookgate_telemetry::Telemetry;

use super::World;
use crate::sources::{PassedTrials, PluginCatalog};

/// A plugin that records the sources that it is tried with, and fails those that have the option `bad`.
struct TriedPlugin {
    manifest: Manifest,
    tried: Mutex<Vec<String>>,
}

impl Plugin for TriedPlugin {
    fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    fn handle(&self, _: &Arc<Delivery>, _: &Arc<SourceSetup>) -> Result<CallResult, PluginFault> {
        unreachable!("the test sends no delivery")
    }

    fn run_trial(&self, setup: &Arc<SourceSetup>) -> TrialResult {
        self.tried.lock().unwrap().push(setup.label.clone());
        if setup.options.contains_key("bad") {
            TrialResult::Misconfigured("bad is set".into())
        } else {
            TrialResult::Passed
        }
    }
}

impl PluginCatalog for Arc<TriedPlugin> {
    fn plugin(&self, _: &str) -> Option<Arc<dyn Plugin>> {
        Some(Arc::clone(self) as Arc<dyn Plugin>)
    }

    fn names(&self) -> Vec<&str> {
        vec!["p"]
    }
}

/// A catalog that keeps the results of trials, as that of the API's tenants does.
struct Remembering<'a>(&'a Arc<TriedPlugin>, &'a PassedTrials);

impl PluginCatalog for Remembering<'_> {
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>> {
        self.0.plugin(name)
    }

    fn names(&self) -> Vec<&str> {
        self.0.names()
    }

    fn passed_trials(&self) -> Option<&PassedTrials> {
        Some(self.1)
    }
}

fn plugin() -> Arc<TriedPlugin> {
    let manifest = r#"{"v": 1, "name": "p", "version": "1.0.0", "options": [{"name": "bad", "description": "Fails."}], "secrets": [
        {"name": "secret", "kind": "mac"}, {"name": "token", "kind": "token", "required": false}]}"#;
    Arc::new(TriedPlugin {
        manifest: Manifest::parse(manifest).unwrap(),
        tried: Mutex::default(),
    })
}

#[test]
fn a_cached_trial_result_applies_only_to_the_same_plugin_version() {
    let world =
        World::with_config("tenants.t.sources.a = { plugin = 'p', secrets.secret = ['env:GOOD'] }");
    let loaded_config = world.load().unwrap();
    let trials = PassedTrials::default();
    for version in [plugin(), plugin()] {
        for _ in 0..2 {
            let catalog = Remembering(&version, &trials);
            loaded_config.tenants(&catalog, &world, &Telemetry::default(), None);
        }
        assert_eq!(*version.tried.lock().unwrap(), ["/t/a"]);
    }
}

#[test]
fn only_a_passed_trial_is_shared_and_each_reload_repeats_it() {
    let plugin = plugin();
    let world = World::with_config(
        "[tenants.t.sources]
         a = { plugin = 'p', secrets.secret = ['env:GOOD'] }
         b = { plugin = 'p', secrets.secret = ['env:OTHER'] }
         c = { plugin = 'p', secrets.secret = ['env:GOOD'], options.bad = '1' }
         d = { plugin = 'p', secrets.secret = ['env:GOOD'], options.bad = '1' }
         e = { plugin = 'p', secrets.secret = ['env:GOOD'], secrets.token = ['env:GOOD'] }
         f = { plugin = 'p', secrets.secret = ['env:GOOD'], secrets.token = ['env:OTHER'] }
         g = { plugin = 'q', secrets.secret = ['env:GOOD'] }
         h = { plugin = 'p', secrets.secret = ['env:ABSENT'] }",
    )
    .variable("OTHER", "another key that is long enough");
    let loaded = world.load().unwrap();
    for _ in 0..2 {
        let (tenants, problems) = loaded.tenants(&plugin, &world, &Telemetry::default(), None);
        assert_eq!(tenants.unavailable_count(), 3, "{problems}");
        let trial_runs = std::mem::take(&mut *plugin.tried.lock().unwrap());
        assert_eq!(trial_runs, ["/t/a", "/t/c", "/t/d", "/t/e", "/t/f", "/t/g"]);
    }
}
