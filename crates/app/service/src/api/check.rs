//! The part of `hookgate check` that inspects the control store. It changes nothing.

use data_encoding::HEXLOWER;
use hookgate_api::{ControlError, ControlSettings, ControlStore, PluginVersion, account_key};
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::{LoadedConfig, Problem};
use hookgate_providers::registry::{PinnedDigests, Registry};

use super::records::expected_control_store;

/// Returns the problems with the store, and with its tenants' names and keys. This function blocks.
pub(crate) fn problems(control: &ControlSettings) -> Vec<Problem> {
    inspect(control).unwrap_or_else(|error| unusable_store_warning(&error))
}

/// Like [`problems`], but first compares the store with its records.
pub(crate) fn all_problems(loaded: &LoadedConfig, control: &ControlSettings) -> Vec<Problem> {
    match expected_control_store(loaded).map(|expected| expected.check(&control.location)) {
        Ok(Ok(())) => [
            problems(control),
            missing_queues(loaded, control),
            unshared_source_warnings(control),
            namesake_errors(loaded, control),
        ]
        .concat(),
        Ok(Err(error)) => unusable_store_warning(&error),
        Err(error) => unusable_store_warning(&error),
    }
}

/// Warns of each tenant whose separate queue is not in the configuration.
fn missing_queues(loaded: &LoadedConfig, control: &ControlSettings) -> Vec<Problem> {
    let configured_queues = loaded.settings.worker_queue.separate_queues();
    // `problems` reports an unusable store.
    let store = ControlStore::open_existing(&control.location)
        .ok()
        .flatten();
    let assigned_queues = store.and_then(|store| store.separate_queues(&control.keys).ok());
    let missing_queues = assigned_queues.into_iter().flatten();
    let missing_queues = missing_queues
        .filter(|(_, name)| configured_queues.iter().all(|queue| queue.name != *name));
    let problem = |(tenant, name)| {
        let message = format!(
            "the tenant `{tenant}` is assigned to the queue `{name}`, which is not configured"
        );
        let hint = format!(
            "add the queue again, or move the tenant with `hookgate tenants queue {tenant} --shared`"
        );
        Problem::warning(KeyPath::new(&["queue"]), message).hint(hint)
    };
    missing_queues.map(problem).collect()
}

/// Warns of each source that has bound accounts, but is not shared.
fn unshared_source_warnings(control: &ControlSettings) -> Vec<Problem> {
    // `problems` reports an unusable store.
    let store = ControlStore::open_existing(&control.location)
        .ok()
        .flatten();
    store
        .and_then(|store| store.unshared_sources(control).ok())
        .unwrap_or_default()
}

/// Returns an error for each source that responds with 503, because other programs could mistake it for a shared source.
fn namesake_errors(loaded: &LoadedConfig, control: &ControlSettings) -> Vec<Problem> {
    if loaded.settings.worker.sections.delivers() {
        return Vec::new();
    }
    // `problems` reports an unusable store.
    let store = ControlStore::open_existing(&control.location)
        .ok()
        .flatten();
    let namesakes = store.and_then(|store| store.namesakes(control).ok());
    let error = |source| {
        let message = format!(
            "`{source}` responds with 503, because the queue's consumers could mistake it for the shared source of that name"
        );
        Problem::error(KeyPath::new(&["api"]), message)
            .hint("give one of the two another name, or move the routes into this file")
    };
    namesakes.into_iter().flatten().map(error).collect()
}

/// Returns only a warning, because a gateway starts without its store.
fn unusable_store_warning(error: &dyn std::error::Error) -> Vec<Problem> {
    vec![Problem::warning(
        KeyPath::new(&["api"]),
        format!("the control store cannot be used: {error}"),
    )]
}

/// Returns the uploaded plugins that the configuration keeps from being used. This function blocks.
pub(crate) fn plugin_problems(
    control: &ControlSettings,
    registry: &Registry,
    pins: &PinnedDigests,
) -> Vec<Problem> {
    // `problems` reports an unusable store.
    let store = ControlStore::open_existing(&control.location)
        .ok()
        .flatten();
    let uploads = store
        .and_then(|store| store.plugins().ok())
        .unwrap_or_default();
    let problem = |(name, upload): (String, PluginVersion)| {
        if let Some(file) = registry.file(&name) {
            let message = format!("{} overrides the uploaded plugin `{name}`", file.display());
            return Some(
                Problem::warning(KeyPath::new(&["plugins", "directory"]), message)
                    .hint("remove the file, or delete the upload"),
            );
        }
        (HEXLOWER.encode(pins.get(&name)?) != upload.digest).then(|| {
            let message = format!(
                "the uploaded plugin has the SHA-256 {}, so its sources respond with 503",
                upload.digest
            );
            Problem::error(KeyPath::new(&["plugins", "pinned", &name]), message)
                .hint("pin that digest, or roll the plugin back")
        })
    };
    uploads.into_iter().filter_map(problem).collect()
}

fn inspect(control: &ControlSettings) -> Result<Vec<Problem>, ControlError> {
    let Some(store) = ControlStore::open_existing(&control.location)? else {
        return Ok(Vec::new());
    };
    let mut problems = Vec::new();
    let keys_path = || KeyPath::new(&["api", "encryption_keys"]);
    for (id, tenants) in store.tenants_by_key()? {
        match control.keys.ids().position(|known| known == id) {
            Some(0) => {}
            Some(_) => problems.push(
                Problem::note(keys_path(), format!("the key {id} is not the first, and still encrypts tenants: {tenants}"))
                    .hint("once all processes have the new key, call POST /api/v1/encryption-keys/reencrypt"),
            ),
            None => problems.push(
                Problem::error(keys_path(), format!("the key {id} is missing, but encrypts tenants: {tenants}")).hint("add that key again"),
            ),
        }
    }
    for name in store
        .tenant_names()?
        .iter()
        .filter(|name| control.file_tenants.contains_key(*name))
    {
        let problem = Problem::error(
            KeyPath::new(&["tenants", name]),
            "the management API also defines this tenant",
        );
        problems.push(problem.hint("choose another name"));
    }
    problems.extend(account_conflicts(control, &store)?);
    Ok(problems)
}

/// Returns an error for each tenant of the file that has an account of one of the API's tenants.
fn account_conflicts(
    control: &ControlSettings,
    store: &ControlStore,
) -> Result<Vec<Problem>, ControlError> {
    let mut tenants = control.file_tenants.values();
    if tenants.all(|document| document.all_accounts().next().is_none()) {
        return Ok(Vec::new());
    }
    let bound_accounts = store.bound_accounts()?;
    let conflicts = control
        .file_tenants
        .iter()
        .filter_map(|(tenant, document)| {
            document.all_accounts().find_map(|(source, account)| {
                let bound_tenant = bound_accounts.get(&account_key(source, account))?;
                let message = format!(
                    "the management API has bound the account {account:?} to the tenant `{bound_tenant}`"
                );
                let key_path = KeyPath::new(&["tenants", tenant, "accounts", source]);
                Some(Problem::error(key_path, message).hint("unbind it there first"))
            })
        });
    Ok(conflicts.collect())
}
