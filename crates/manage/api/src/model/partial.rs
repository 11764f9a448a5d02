//! Reduces a tenant to the objects that a change concerns, so that the host need not build the others again.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::DestinationSettings;
use hookgate_config::schema::api::ApiValue;

use super::document::{SecretValues, SkippedObjects, TenantConfig, TenantDocument};

/// Returns the objects whose settings and secrets are the same. The value of a reference may have changed.
fn unchanged_objects<T: ApiValue + PartialEq>(
    (old, old_secrets): (BTreeMap<String, T>, &SecretValues),
    (new, new_secrets): (&BTreeMap<String, T>, &SecretValues),
) -> BTreeSet<String> {
    let is_same_value = |id| old_secrets.0.get(&id) == new_secrets.0.get(&id);
    let same_objects = old.into_iter().filter_map(|(name, mut object)| {
        let is_same = new.get(&name) == Some(&object)
            && object
                .secret_fields()
                .iter()
                .all(|(_, secret)| secret.id().map(str::to_owned).is_some_and(is_same_value));
        is_same.then_some(name)
    });
    same_objects.collect()
}

impl TenantDocument {
    /// Returns a copy in which the destinations, except for those that `is_kept` selects, have only the settings that routes and
    /// sources are checked against.
    pub(crate) fn outline(&self, is_kept: impl Fn(&str) -> bool) -> Self {
        let destinations = self.destinations.iter().map(|(name, settings)| {
            let settings = if is_kept(name) {
                settings.clone()
            } else {
                DestinationSettings {
                    request: settings.request.clone(),
                    ..DestinationSettings::default()
                }
            };
            (name.clone(), settings)
        });
        Self {
            limits: self.limits.clone(),
            sources: self.sources.clone(),
            destinations: destinations.collect(),
            routes: self.routes.clone(),
            unmatched: self.unmatched,
            queue: self.queue.clone(),
            accounts: self.accounts.clone(),
            secrets: self.secrets.clone(),
            display_name: None,
            has_unmigrated_sources: false,
        }
    }

    /// Returns a configuration that has the same problems under `checked` as the whole tenant.
    pub(crate) fn config_for_check(&self, tenant: &str, checked: &KeyPath) -> TenantConfig {
        let is_checked = |table: &str, name: &str| checked.keys() == [table, name];
        let mut outline = self.outline(|name| is_checked("destinations", name));
        for (index, route) in outline.routes.values_mut().enumerate() {
            if *checked != KeyPath::new(&["routes"]).element(index) {
                route.when = None;
            }
        }
        if let [table, source] = checked.keys()
            && table == "sources"
        {
            outline.sources.retain(|name, _| name == source);
        }
        let sources = self
            .sources
            .keys()
            .filter(|name| !is_checked("sources", name));
        let destinations = self
            .destinations
            .keys()
            .filter(|name| !is_checked("destinations", name));
        TenantConfig {
            skipped: Some(SkippedObjects {
                sources: sources.cloned().collect(),
                destinations: destinations.cloned().collect(),
            }),
            ..self.config_of_part(tenant, outline)
        }
    }

    /// Returns a configuration that skips the objects which are the same in `running`.
    pub(crate) fn config_since(&self, tenant: &str, running: Self) -> TenantConfig {
        let mut skipped = SkippedObjects {
            sources: unchanged_objects(
                (running.sources, &running.secrets),
                (&self.sources, &self.secrets),
            ),
            destinations: unchanged_objects(
                (running.destinations, &running.secrets),
                (&self.destinations, &self.secrets),
            ),
        };
        skipped
            .destinations
            .retain(|name| !self.destinations[name].has_transform_file());
        // Each source has the tenant's limits.
        if running.limits != self.limits {
            skipped.sources.clear();
        }
        let mut outline = self.outline(|name| !skipped.destinations.contains(name));
        outline
            .sources
            .retain(|name, _| !skipped.sources.contains(name));
        TenantConfig {
            skipped: Some(skipped),
            ..self.config_of_part(tenant, outline)
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn document(secret: &str, url: &str) -> TenantDocument {
        let source = |secret| json!({ "plugin": "hmac", "secrets": { "secret": [secret] } });
        serde_json::from_value(json!({
            "sources": {
                "same": source(json!({ "stored": "1" })),
                "rotated": source(json!({ "stored": "2" })),
                "referenced": source(json!({ "reference": "file:key" })),
            },
            "destinations": { "same": { "url": "https://same.test/" }, "moved": { "url": url } },
            "routes": { "a": { "when": "body.first" }, "b": { "when": "body.second" } },
            "secrets": { "1": "same", "2": secret },
        }))
        .unwrap()
    }

    #[test]
    fn only_objects_that_may_have_changed_are_built_again() {
        let config = document("new", "https://new.test/")
            .config_since("acme", document("old", "https://old.test/"));
        let text = config.section.to_string();
        assert!(text.contains("new.test") && !text.contains("same.test"));
        assert_eq!(Vec::from_iter(config.admin_only_sources), ["referenced"]);
        let skipped = config.skipped.unwrap();
        assert_eq!(Vec::from_iter(skipped.sources), ["same"]);
        assert_eq!(Vec::from_iter(skipped.destinations), ["same"]);
    }

    #[test]
    fn the_check_of_a_route_builds_only_its_filter() {
        let config =
            document("", "").config_for_check("acme", &KeyPath::new(&["routes"]).element(1));
        let text = config.section.to_string();
        assert!(text.contains("body.second") && !text.contains("body.first"));
        let skipped = config.skipped.unwrap();
        assert_eq!((skipped.sources.len(), skipped.destinations.len()), (3, 2));
    }
}
