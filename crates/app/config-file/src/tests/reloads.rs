//! Tests which sources a reload keeps.

use std::sync::Arc;

use hookgate_ingest::tenants::Tenants;
use hookgate_plugin_host::Plugin;
use hookgate_telemetry::Telemetry;

use super::{Catalogue, World};
use crate::sources::{PluginCatalog, PreviousSources, SourceContext};

const BASE_CONFIG: &str = "[tenants.t]
    limits.rate = '5/s'
    sources.a = { plugin = 'github', secrets.secret = ['env:GOOD'] }
    sources.b = { plugin = 'github', secrets.secret = ['env:GOOD', 'env:OTHER'], max_age = '1m' }";

/// A catalog that always returns the same plugin.
struct OnePlugin(Arc<dyn Plugin>);

impl PluginCatalog for OnePlugin {
    fn plugin(&self, _: &str) -> Option<Arc<dyn Plugin>> {
        Some(Arc::clone(&self.0))
    }

    fn names(&self) -> Vec<&str> {
        vec!["github"]
    }
}

fn world(text: &str) -> World {
    World::with_config(text).variable("OTHER", "a second key, long enough")
}

/// Reloads from one environment to another, and returns the names of the sources that were kept.
fn kept_sources(before: &World, after: &World, plugins: &impl PluginCatalog) -> String {
    let loaded_config = before.load().unwrap();
    let telemetry = &Telemetry::default();
    let (old, _) = loaded_config.tenants(plugins, before, telemetry, None);
    let previous = PreviousSources::new(&loaded_config.settings.sources, &old);
    let context = SourceContext {
        keys: None,
        telemetry,
    };
    let (new, _) = (after.load().unwrap()).tenants_after(&previous, plugins, after, &context);
    new.inherit_state(&old);
    let source = |tenants: &Tenants, name: &str| Arc::clone(tenants.find("t", name).unwrap());
    assert!(Arc::ptr_eq(
        &source(&new, "a").quota,
        &source(&new, "b").quota
    ));
    ["a", "b"]
        .into_iter()
        .filter(|name| Arc::ptr_eq(&source(&old, name), &source(&new, name)))
        .collect()
}

#[test]
fn a_source_is_kept_only_with_the_same_settings_secrets_and_plugin() {
    let plugin = OnePlugin(Catalogue.plugin("github").unwrap());
    let secret = |value| world(BASE_CONFIG).variable("OTHER", value);
    for (after, expected) in [
        (world(BASE_CONFIG), "ab"),
        (world(&BASE_CONFIG.replace("1m", "2m")), "a"),
        (
            world(&BASE_CONFIG.replace(
                "max_age = '1m'",
                "max_age = '1m', allow_from = ['192.0.2.1']",
            )),
            "a",
        ),
        (world(&BASE_CONFIG.replace("5/s", "6/s")), ""),
        (secret("a second key, LONG enough"), "a"),
        (secret("a second key, long enough\n"), "a"),
        (World::with_config(BASE_CONFIG), "a"),
    ] {
        assert_eq!(kept_sources(&world(BASE_CONFIG), &after, &plugin), expected);
    }
    assert_eq!(
        kept_sources(&world(BASE_CONFIG), &world(BASE_CONFIG), &Catalogue),
        ""
    );
}

#[test]
fn a_source_with_an_error_or_a_warning_is_checked_again() {
    let plugin = OnePlugin(Catalogue.plugin("github").unwrap());
    for value in ["short", " a key that starts with a space"] {
        let world = world(BASE_CONFIG).variable("OTHER", value);
        assert_eq!(kept_sources(&world, &world, &plugin), "a");
    }
}
