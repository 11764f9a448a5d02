//! Compares a tenant of the file with that of the API, and orders the changes so that every event always has its routes.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::file::{ACCOUNTS_TABLE, COLLECTIONS, SETTINGS_TABLES, TENANT_FIELDS, entries, flatten};
use super::secrets;
use crate::cli::api::percent_encode;

/// The place of a change among those of its tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// Creates or stops the tenant, or changes its other fields.
    Tenant,
    Limits,
    Destination,
    /// Pauses the tenant while several routes change, because an event could match none of them in between.
    Hold,
    NewRoute,
    /// `unmatched = "skip"` follows the routes that select more types, and precedes those that may select fewer.
    SkipUnmatched,
    ChangedRoute,
    Source,
    Routing,
    DeletedSource,
    DeletedRoute,
    /// Ends the pause of [`Self::Hold`].
    Release,
    Activation,
    /// This and the later stages follow the earlier ones of all tenants. An account may move between two tenants, and its
    /// source may belong to a third.
    UnboundAccount,
    BoundAccount,
    DeletedDestination,
}

/// One request that changes something. It has no `Debug`, because `after` may have the values of secrets.
pub(super) struct PlannedChange {
    pub tenant: String,
    /// The path after `/api/v1/`.
    pub path: String,
    pub stage: Stage,
    /// The settings on which the plan is based, or `null` for a new object.
    pub before: Value,
    /// The settings to send, or `null` for a deletion.
    pub after: Value,
    /// The keys that differ, each with `from` and `to` if it has such a value. Secrets are masked.
    pub fields: Vec<Value>,
    /// Whether the API can validate the change before the earlier ones are applied.
    pub is_independent: bool,
}

impl PlannedChange {
    pub(super) fn action(&self) -> &'static str {
        match (&self.before, &self.after) {
            (Value::Null, _) => "create",
            (_, Value::Null) => "delete",
            _ => "update",
        }
    }

    /// Returns the path below the tenant's, which is empty for the tenant itself.
    pub(super) fn relative_path(&self) -> &str {
        self.path.splitn(3, '/').nth(2).unwrap_or_default()
    }

    /// Describes the change by the settings that the API would store. Only the API can tell which secrets are new.
    pub(super) fn describe_by(&mut self, validated: &Value) {
        let collection = self.relative_path().split('/').next().unwrap_or_default();
        let after = secrets::mark_new_secrets(collection, validated, &self.before);
        let [old, new] =
            [&self.before, &after].map(|settings| secrets::mask_secrets(collection, settings));
        self.fields = differences(&old, &new);
    }
}

/// The changes of one tenant.
pub(super) struct TenantPlan<'a> {
    name: &'a str,
    wanted: &'a Value,
    /// `null` for a new tenant.
    current: &'a Value,
    pub changes: Vec<PlannedChange>,
    /// The paths of the objects that the file lacks, and that are kept.
    pub unlisted: Vec<String>,
    /// The differences that remain after the changes, and changes that may not have the intended effect.
    pub notes: Vec<String>,
}

fn differences(before: &Value, after: &Value) -> Vec<Value> {
    let [before, after] = [before, after].map(flatten);
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let mut fields = Vec::new();
    for key in keys {
        let [from, to] = [&before, &after].map(|values| values.get(key));
        if from != to {
            let mut field = json!({ "key": key });
            for (side, value) in [("from", from), ("to", to)] {
                if let Some(value) = value {
                    field[side] = value.clone();
                }
            }
            fields.push(field);
        }
    }
    fields
}

impl<'a> TenantPlan<'a> {
    /// Plans the changes, and reads the secrets that they need. Their files are relative to `directory`.
    pub(super) fn new(
        name: &'a str,
        [wanted, current]: [&'a Value; 2],
        should_prune: bool,
        directory: &Path,
    ) -> Result<Self, String> {
        let mut plan = Self {
            name,
            wanted,
            current,
            changes: Vec::new(),
            unlisted: Vec::new(),
            notes: Vec::new(),
        };
        plan.compare_tables(should_prune);
        for collection in COLLECTIONS {
            plan.compare_listed(collection, directory)?;
            plan.compare_unlisted(collection, should_prune)?;
        }
        plan.compare_accounts(should_prune);
        plan.compare_tenant_fields();
        plan.add_notes();
        plan.changes.sort_by_key(|change| change.stage);
        Ok(plan)
    }

    /// Adds a change, unless the settings are equal. `rest` is the path below the tenant's.
    fn add(&mut self, stage: Stage, rest: &[&str], before: &Value, after: &Value) {
        if before == after {
            return;
        }
        let collection = rest.first().copied().unwrap_or_default();
        let [old, new] =
            [before, after].map(|settings| secrets::mask_secrets(collection, settings));
        let needs_new_destination = entries(&self.wanted["destinations"]).any(|(name, _)| {
            self.current["destinations"][name].is_null() && self.sends_to(after, name)
        });
        let has_tenant = stage == Stage::Tenant || !self.current.is_null();
        let mut segments = vec!["tenants", self.name];
        segments.extend_from_slice(rest);
        self.changes.push(PlannedChange {
            tenant: self.name.to_owned(),
            path: segments.join("/"),
            stage,
            before: before.clone(),
            after: after.clone(),
            fields: differences(&old, &new),
            is_independent: has_tenant
                && !needs_new_destination
                && stage != Stage::DeletedDestination,
        });
    }

    fn add_notes(&mut self) {
        let name = self.name;
        if self.current["state"] == "paused" && self.wanted.get("state").is_none() {
            self.notes.push(format!(
                "{name} stays paused, because the file has no `state` for it"
            ));
        }
        let has_stage = |stage| self.changes.iter().any(|change| change.stage == stage);
        if has_stage(Stage::NewRoute) && has_stage(Stage::DeletedRoute) {
            self.notes.push(format!(
                "{name} gets a route and loses another, which parks the backlog of the old one; \
                 to move a backlog, keep the route's name and change its `to`"
            ));
        }
    }

    fn sends_to(&self, route: &Value, destination: &str) -> bool {
        let full_name = format!("{}/{destination}", self.name);
        let names = route["to"].as_array().into_iter().flatten();
        names
            .filter_map(Value::as_str)
            .any(|name| name == destination || name == full_name)
    }

    fn compare_tables(&mut self, should_prune: bool) {
        let (wanted, current) = (self.wanted, self.current);
        let empty_table = json!({});
        for table in SETTINGS_TABLES {
            let [before, after] =
                [current, wanted].map(|tenant| tenant.get(table).unwrap_or(&empty_table));
            let stage = match table {
                "limits" => Stage::Limits,
                _ if after["unmatched"] == "skip" => Stage::SkipUnmatched,
                _ => Stage::Routing,
            };
            if should_prune || wanted.get(table).is_some() {
                self.add(stage, &[table], before, after);
            } else if before != after {
                self.unlisted.push(format!("tenants/{}/{table}", self.name));
            }
        }
    }

    fn compare_listed(&mut self, collection: &str, directory: &Path) -> Result<(), String> {
        let (wanted, current) = (self.wanted, self.current);
        for (name, settings) in entries(&wanted[collection]) {
            let current_settings = &current[collection][name];
            let new_settings =
                secrets::resolve_secrets(collection, settings, current_settings, directory)
                    .map_err(|rest| format!("tenants.{}.{collection}.{name}{rest}", self.name))?;
            let stage = match collection {
                "sources" => Stage::Source,
                "destinations" => Stage::Destination,
                _ if current_settings.is_null() => Stage::NewRoute,
                _ => Stage::ChangedRoute,
            };
            self.add(
                stage,
                &[collection, name.as_str()],
                current_settings,
                &new_settings,
            );
        }
        Ok(())
    }

    fn compare_unlisted(&mut self, collection: &str, should_prune: bool) -> Result<(), String> {
        let (tenant, wanted, current) = (self.name, self.wanted, self.current);
        let stage = match collection {
            "sources" => Stage::DeletedSource,
            "routes" => Stage::DeletedRoute,
            _ => Stage::DeletedDestination,
        };
        for (name, before) in entries(&current[collection]) {
            if wanted[collection].get(name).is_some() {
                continue;
            }
            if !should_prune {
                let path = format!("tenants/{tenant}/{collection}/{name}");
                self.unlisted.push(path);
                continue;
            }
            if stage == Stage::DeletedDestination
                && let Some((route, _)) =
                    entries(&wanted["routes"]).find(|(_, route)| self.sends_to(route, name))
            {
                return Err(format!(
                    "tenants.{tenant}.routes.{route}: `--prune` would delete its destination `{name}`\nhint: add the destination to the file"
                ));
            }
            self.add(stage, &[collection, name.as_str()], before, &Value::Null);
        }
        Ok(())
    }

    fn compare_accounts(&mut self, should_prune: bool) {
        let paths = |tenant: &Value| -> BTreeSet<String> {
            let by_source = entries(&tenant[ACCOUNTS_TABLE]).map(|(source, accounts)| {
                let ids = accounts.as_array().into_iter().flatten();
                ids.filter_map(move |id| Some(format!("{source}/{}", percent_encode(id.as_str()?))))
            });
            by_source.flatten().collect()
        };
        let (wanted, current) = (paths(self.wanted), paths(self.current));
        for path in wanted.difference(&current) {
            self.add(
                Stage::BoundAccount,
                &[ACCOUNTS_TABLE, path],
                &Value::Null,
                &json!({}),
            );
        }
        for path in current.difference(&wanted) {
            if should_prune {
                self.add(
                    Stage::UnboundAccount,
                    &[ACCOUNTS_TABLE, path],
                    &json!({}),
                    &Value::Null,
                );
            } else {
                self.unlisted
                    .push(format!("tenants/{}/{ACCOUNTS_TABLE}/{path}", self.name));
            }
        }
    }

    /// A field that the file omits keeps its value, as in the API. The changes of the routes must be known.
    fn compare_tenant_fields(&mut self) {
        let (wanted, current) = (self.wanted, self.current);
        let (mut before, mut after) = (json!({}), json!({}));
        for (field, value) in entries(wanted).filter(|(field, _)| TENANT_FIELDS.contains(*field)) {
            let is_still_unset = current[field].is_null() && value.as_str() == Some("");
            if current[field] != *value && !is_still_unset {
                before[field] = current[field].clone();
                after[field] = value.clone();
            }
        }
        if current.is_null() {
            self.add(Stage::Tenant, &[], &Value::Null, &after);
            return;
        }
        let stage = match after.get("state").and_then(Value::as_str) {
            Some("active") => Stage::Activation,
            _ => Stage::Tenant,
        };
        self.add(stage, &[], &before, &after);
        let stays_active = current["state"] == "active" && after.get("state").is_none();
        let has_several = |stage| self.changes.iter().filter(|c| c.stage == stage).count() > 1;
        // After the first route of a source, the types that only its other routes select would be skipped.
        let adds_first_routes = has_several(Stage::NewRoute) && may_have_unrouted_source(current);
        if stays_active && (has_several(Stage::ChangedRoute) || adds_first_routes) {
            let [active, paused] = ["active", "paused"].map(|state| json!({ "state": state }));
            self.add(Stage::Hold, &[], &active, &paused);
            self.add(Stage::Release, &[], &paused, &active);
        }
    }
}

/// Returns false only if each source has a route for its name or for all sources.
fn may_have_unrouted_source(tenant: &Value) -> bool {
    entries(&tenant["sources"]).any(|(name, _)| {
        !entries(&tenant["routes"]).any(|(_, route)| {
            let source = &route["source"];
            let is_for_notifications = route["type"].to_string().contains("\"hookgate.");
            !is_for_notifications && (source.is_null() || source == "*" || source == name.as_str())
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned_steps(
        wanted: &Value,
        current: &Value,
        should_prune: bool,
    ) -> Result<Vec<String>, String> {
        let plan = TenantPlan::new("a", [wanted, current], should_prune, Path::new(""))?;
        let changes = plan.changes.iter();
        Ok(changes
            .map(|change| format!("{} {}", change.action(), change.path))
            .map(|step| step.replace("tenants/", ""))
            .collect())
    }

    fn shop_tenant(destination: &str, state: &str) -> Value {
        json!({
            "state": state,
            "sources": { destination: { "plugin": "github" } },
            "destinations": { destination: { "url": "https://a" } },
            "routes": { destination: { "to": [destination] } },
        })
    }

    #[test]
    fn a_plan_creates_destinations_then_routes_then_sources() {
        assert_eq!(
            planned_steps(
                &shop_tenant("new", "active"),
                &shop_tenant("old", "paused"),
                true
            )
            .unwrap(),
            [
                "create a/destinations/new",
                "create a/routes/new",
                "create a/sources/new",
                "delete a/sources/old",
                "delete a/routes/old",
                "update a",
                "delete a/destinations/old",
            ]
        );
    }

    #[test]
    fn a_remaining_pause_and_a_renamed_route_get_notes() {
        let current = shop_tenant("old", "paused");
        let desired = json!({
            "destinations": { "old": { "url": "https://a" } },
            "routes": { "new": { "to": ["old"] } },
        });
        let plan = TenantPlan::new("a", [&desired, &current], true, Path::new("")).unwrap();
        assert_eq!(plan.notes.len(), 2, "{:?}", plan.notes);
        let unchanged_tenant = shop_tenant("old", "paused");
        let plan = TenantPlan::new(
            "a",
            [&unchanged_tenant, &unchanged_tenant],
            true,
            Path::new(""),
        )
        .unwrap();
        assert!(plan.notes.is_empty());
    }

    #[test]
    fn only_pruning_removes_objects_and_limits_that_the_file_lacks() {
        let current =
            json!({ "state": "paused", "limits": { "burst": 1 }, "routes": { "b": { "to": [] } } });
        assert!(
            planned_steps(&json!({}), &current, false)
                .unwrap()
                .is_empty()
        );
        assert_eq!(
            planned_steps(&json!({}), &current, true).unwrap(),
            ["update a/limits", "delete a/routes/b"]
        );
        let route = json!({ "routes": { "all": { "to": ["a/old"] } } });
        let error = planned_steps(&route, &shop_tenant("old", "active"), true).unwrap_err();
        assert!(error.contains("its destination `old`"), "{error}");
    }

    #[test]
    fn an_active_tenant_is_paused_while_a_source_gets_its_first_routes() {
        let route = |kind: &str| json!({ "type": kind, "to": [] });
        let wanted = json!({ "routes": { "b": route("x"), "c": route("y") } });
        let steps = |routes: Value| {
            let sources = json!({ "shop": { "plugin": "github" } });
            let current = json!({ "state": "active", "sources": sources, "routes": routes });
            planned_steps(&wanted, &current, false).unwrap().join(", ")
        };
        let creations = "create a/routes/b, create a/routes/c";
        for routes in [json!({}), json!({ "d": route("hookgate.*") })] {
            assert_eq!(steps(routes), format!("update a, {creations}, update a"));
        }
        assert_eq!(steps(json!({ "d": route("z") })), creations);
    }

    #[test]
    fn an_active_tenant_is_paused_while_several_routes_change() {
        let tenant = |first: &str, second: &str| {
            let [b, c] = [first, second].map(|kind| json!({ "type": kind, "to": [] }));
            json!({ "state": "active", "routes": { "b": b, "c": c } })
        };
        assert_eq!(
            planned_steps(&tenant("y", "x"), &tenant("x", "y"), false).unwrap(),
            [
                "update a",
                "update a/routes/b",
                "update a/routes/c",
                "update a"
            ]
        );
        assert_eq!(
            planned_steps(&tenant("z", "y"), &tenant("x", "y"), false).unwrap(),
            ["update a/routes/b"]
        );
    }
}
