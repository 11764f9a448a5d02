//! This process's copy of the tenants. It reads changes from the store, and passes them to the host.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use hookgate_config::schema::BoundAccounts;
use hookgate_config::units::parse_duration;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::ControlMetrics;

use super::plugins::PluginReplica;
use super::shared_sources::SharedSources;
use super::snapshot::Snapshot;
use super::{Awaited, Deletion, FollowerStatus};
use crate::error::{ControlError, ControlLoss, Result};
use crate::host::{ControlSettings, Host, TenantChange};
use crate::identity::ControlGuard;
use crate::model::document::TenantDocument;
use crate::model::state::TenantState;
use crate::store::ControlStore;
use crate::store::tenants::{Head, TenantRow};

/// The maximum number of tenants that are reported individually.
const MAX_REPORTED_TENANTS: usize = 10;

pub(super) struct Replica {
    host: Arc<dyn Host>,
    settings: Arc<ControlSettings>,
    clock: SharedClock,
    metrics: ControlMetrics,
    status: Arc<FollowerStatus>,
    guard: Arc<ControlGuard>,
    store: Option<ControlStore>,
    /// The error of the last check.
    error: Option<ControlError>,
    pub checked_at: Instant,
    snapshot: Snapshot,
    rows: HashMap<String, TenantRow>,
    head: Head,
    /// The tenants that the host has yet to get.
    pending: BTreeSet<String>,
    shared_sources: SharedSources,
    plugins: PluginReplica,
    /// The tenants that have named each plugin since the start.
    users: HashMap<String, HashSet<String>>,
    /// The rows that the host has, of the tenants that have changed since.
    replaced: HashMap<String, Option<TenantRow>>,
    /// The settings that the host has, of the tenants with a source whose change waits for its plugin.
    deferred: HashMap<String, TenantDocument>,
    /// The times at which tenants must be built again, because a secret expires.
    expiries: BTreeSet<(u64, String)>,
    /// The tenants that cannot be decrypted, with the reason. The host keeps running their previous settings.
    unreadable: BTreeMap<String, String>,
    /// The tenants that are ignored, because the file defines the same name.
    shadowed: BTreeSet<String>,
    /// The versions of the unreadable and ignored tenants, and their accounts, as the host has them.
    unapplied: (BTreeMap<String, u64>, BTreeMap<String, BoundAccounts>),
}

/// An embedded store is on this machine's disk already.
fn needs_snapshot(settings: &ControlSettings) -> bool {
    settings.location.directory().is_none()
}

impl Replica {
    pub fn new(
        host: Arc<dyn Host>,
        snapshot: PathBuf,
        clock: SharedClock,
        metrics: ControlMetrics,
        status: Arc<FollowerStatus>,
        guard: Arc<ControlGuard>,
    ) -> Self {
        let settings = host.settings();
        let path = needs_snapshot(&settings).then(|| snapshot.clone());
        let mut snapshot = Snapshot::new(snapshot);
        let snapshot_rows = path.as_ref().map(|_| snapshot.load()).unwrap_or_default();
        if let Some(path) = &path {
            guard.update(|expected| expected.add_snapshot(path));
        }
        let mut replica = Self {
            plugins: PluginReplica::new(Arc::clone(&host), path),
            users: HashMap::new(),
            replaced: HashMap::new(),
            deferred: HashMap::new(),
            settings,
            host,
            clock,
            metrics,
            status,
            guard,
            store: None,
            error: None,
            checked_at: Instant::now(),
            snapshot,
            rows: HashMap::new(),
            head: Head::default(),
            pending: BTreeSet::new(),
            shared_sources: SharedSources::default(),
            expiries: BTreeSet::new(),
            unreadable: BTreeMap::new(),
            shadowed: BTreeSet::new(),
            unapplied: Default::default(),
        };
        for row in snapshot_rows {
            replica.replace(&row.name.clone(), Some(row));
        }
        replica.snapshot.unsaved.clear();
        replica.pending = replica.rows.keys().cloned().collect();
        replica
    }

    pub fn is_rebuilding(&self) -> bool {
        !self.pending.is_empty() || self.plugins.is_busy()
    }

    /// Continues loading plugins, and marks the tenants that use a new one to be built again. With `should_wait`, loads all of them.
    pub fn load_plugins(&mut self, should_wait: bool) {
        loop {
            for plugin in self.plugins.advance(should_wait) {
                self.pending
                    .extend(self.users.get(&plugin).into_iter().flatten().cloned());
            }
            if !(should_wait && self.plugins.is_busy()) {
                return;
            }
        }
    }

    /// Takes the host's new settings, and marks all tenants to be built again.
    pub fn invalidate_all(&mut self) {
        (self.settings, self.store) = (self.host.settings(), None);
        self.pending.extend(self.rows.keys().cloned());
        self.shared_sources
            .outdated
            .extend(self.rows.keys().cloned());
    }

    /// Adds the parking store's record. Nothing is recorded again until the store has been compared with it.
    pub fn add_parking_record(&self, record: Option<&str>) {
        self.guard.record.send_replace(None);
        self.guard.update(|expected| {
            expected.awaits_parking = false;
            if let Some(record) = record {
                expected.add_record(record);
            }
        });
    }

    /// Reads and applies the changes since the last check. Returns whether the store has answered.
    pub fn check(&mut self) -> bool {
        self.checked_at = Instant::now();
        let started_at = self.clock.monotonic();
        self.metrics.checks.inc();
        let was_connected = self.store.is_some();
        let mut changed_tenants = BTreeSet::new();
        let mut result = self.read_changes(&mut changed_tenants);
        if result.is_err() && was_connected {
            // Callers need not wait for the second try, which may take as long as a connection's timeout.
            self.status.is_unreachable.store(true, SeqCst);
            result = self.read_changes(&mut changed_tenants);
        }
        self.error = result.err();
        self.status
            .is_unreachable
            .store(self.error.is_some(), SeqCst);
        let now = self.clock.wall_ms();
        while self.expiries.first().is_some_and(|(due, _)| *due <= now) {
            changed_tenants.extend(self.expiries.pop_first().map(|(_, name)| name));
        }
        let row = |name: &str| self.rows.get(name);
        if (self.shared_sources).update(row, &self.settings, self.store.as_ref())
            && self.host.set_shared_sources(&self.shared_sources.names)
        {
            self.pending.extend(self.rows.keys().cloned());
        }
        for name in changed_tenants {
            let is_outdated = self.pending.remove(&name);
            self.apply(&name, is_outdated);
        }
        // A change to the plugins can also end a wait without loading anything, such as a rollback during a compilation.
        self.pending.extend(
            self.deferred
                .keys()
                .filter(|name| !self.plugins.is_busy() && !self.unreadable.contains_key(*name))
                .cloned(),
        );
        self.status
            .has_loaded
            .fetch_or(self.error.is_none() || !self.rows.is_empty(), SeqCst);
        let is_complete = self.error.is_none() && self.report_unapplied().is_ok();
        self.host.report_reading(is_complete.then_some(started_at));
        if let Some(store) = &self.store
            && let Err(error) = self.shared_sources.record(store, now)
        {
            tracing::warn!(target: crate::LOG_TARGET, %error, "the names of the shared sources cannot be recorded");
            self.store = None;
        }
        self.error.is_none()
    }

    /// Tells the host which accounts belong to tenants that it does not have, so that it gives their events to nobody else.
    fn report_unapplied(&mut self) -> Result<()> {
        let names = self.unreadable.keys().chain(&self.shadowed);
        let versions: BTreeMap<_, _> = names
            .filter_map(|name| Some((name.clone(), self.rows.get(name)?.version)))
            .collect();
        let (old_versions, accounts) = &mut self.unapplied;
        if let Some(store) = &self.store
            && versions != *old_versions
        {
            for (name, version) in &versions {
                if old_versions.get(name) != Some(version) {
                    accounts.insert(name.clone(), store.accounts_of(name)?);
                }
            }
            accounts.retain(|name, _| versions.contains_key(name));
            self.host.set_unapplied_tenants(accounts);
            *old_versions = versions;
        }
        Ok(())
    }

    fn read_changes(&mut self, changed: &mut BTreeSet<String>) -> Result<()> {
        let was_connected = self.store.is_some();
        let store = self
            .store
            .take()
            .map_or_else(|| self.guard.open(&self.settings.location), Ok)?;
        let mut header = self.guard.verify(&store)?;
        let mut is_restored = false;
        if header.head != self.head {
            let (head, rows) = self.read_rows(&store, self.head.version)?;
            self.replace_rows(rows, changed);
            if head != self.head {
                is_restored = true;
                self.read_all(&store, changed)?;
            }
            // These tenants may name a plugin that was uploaded after the first reading.
            header = self.guard.verify(&store)?;
        }
        self.plugins.refresh_list(&store, header.plugins)?;
        // This comes after the reading, so that the intact tenants of a damaged file work.
        if !was_connected {
            store.check_integrity()?;
        }
        if store.is_used(&header)? {
            is_restored |= self.guard.confirm(&header, &self.settings.location);
            if needs_snapshot(&self.settings) {
                self.snapshot.store_id = header.id;
            }
        }
        if is_restored {
            tracing::warn!(
                target: crate::LOG_TARGET, "the control store was restored or replaced: its tenants are used, even if they are older"
            );
        }
        self.store = Some(store);
        Ok(())
    }

    /// Like [`ControlStore::changes`], but fails if the store has been lost since it was verified.
    fn read_rows(&self, store: &ControlStore, after: u64) -> Result<(Head, Vec<TenantRow>)> {
        let changes = store.changes(after)?;
        self.guard.verify(store).map(|_| changes)
    }

    /// Replaces all tenants with those of the store.
    fn read_all(&mut self, store: &ControlStore, changed: &mut BTreeSet<String>) -> Result<()> {
        let (head, rows) = self.read_rows(store, 0)?;
        if rows.is_empty() && store.header()?.head.version > 0 {
            return Err(ControlLoss::Incomplete.into());
        }
        let current_names: HashSet<_> = rows.iter().map(|row| row.name.as_str()).collect();
        let removed_tenants: Vec<_> = self
            .rows
            .keys()
            .filter(|name| !current_names.contains(name.as_str()))
            .cloned()
            .collect();
        for name in removed_tenants {
            self.replace(&name, None);
            changed.insert(name);
        }
        self.replace_rows(rows, changed);
        self.head = head;
        Ok(())
    }

    fn replace_rows(&mut self, rows: Vec<TenantRow>, changed: &mut BTreeSet<String>) {
        for row in rows {
            if self.rows.get(&row.name) != Some(&row) {
                let name = row.name.clone();
                self.replace(&name, Some(row));
                changed.insert(name);
            }
        }
    }

    fn replace(&mut self, name: &str, row: Option<TenantRow>) {
        let old_row = self.rows.remove(name);
        self.shared_sources.outdated.insert(name.to_owned());
        if old_row.is_some() != row.is_some() {
            self.guard.update(|expected| match row {
                Some(_) => expected.tenants.insert(name.to_owned()),
                None => expected.tenants.remove(name),
            });
        }
        let [(was_live, old), (is_live, new)] = [&old_row, &row].map(|row| {
            row.as_ref()
                .map_or((false, 0), |row| (!row.state.is_deleted(), row.version))
        });
        self.head.replace(old, new);
        self.metrics
            .tenants
            .inc_by(i64::from(is_live) - i64::from(was_live));
        let is_deleting = |row: &Option<TenantRow>| {
            i64::from(
                row.as_ref()
                    .is_some_and(|row| row.state == TenantState::Deleting),
            )
        };
        self.metrics
            .deleting
            .inc_by(is_deleting(&row) - is_deleting(&old_row));
        let mut deletions = self
            .status
            .deletions
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        deletions.remove(name);
        deletions.extend(row.iter().filter(|row| row.state.is_deleted()).map(|row| {
            let deletion = Deletion {
                tenant: name.to_owned(),
                updated_at: row.updated_at,
                reserved_until: row.reserved_until,
                is_finished: row.state == TenantState::Deleted,
                former: Arc::new(row.former_accounts()),
            };
            (name.to_owned(), deletion)
        }));
        if needs_snapshot(&self.settings) {
            self.snapshot.unsaved.insert(name.to_owned());
        }
        self.replaced.entry(name.to_owned()).or_insert(old_row);
        self.rows.extend(row.map(|row| (name.to_owned(), row)));
    }

    /// Builds up to `limit` of the pending tenants.
    pub fn build(&mut self, limit: usize) {
        for _ in 0..limit {
            let Some(name) = self.pending.pop_first() else {
                break;
            };
            self.apply(&name, true);
        }
    }

    /// Returns whether the host has the current state of a tenant or plugin, or `None` while a plugin is being loaded for that.
    /// Builds a tenant now if it is pending.
    pub fn is_current(&mut self, awaited: &Awaited) -> Option<bool> {
        match awaited {
            Awaited::Tenant(name) => {
                if self.pending.remove(name) {
                    self.apply(name, true);
                }
                if self.unreadable.contains_key(name) {
                    Some(false)
                } else {
                    (!self.deferred.contains_key(name)).then_some(true)
                }
            }
            Awaited::Plugin(name) => {
                (!self.plugins.is_loading(name)).then(|| !self.plugins.has_failed(name))
            }
            Awaited::AllPlugins => (!self.plugins.is_busy()).then_some(true),
        }
    }

    /// Passes a tenant to the host. It `is_outdated` after a change of the file or a plugin, and is then built completely.
    fn apply(&mut self, name: &str, mut is_outdated: bool) {
        is_outdated |= self.unreadable.remove(name).is_some() || self.deferred.contains_key(name);
        self.shadowed.remove(name);
        let mut row = self.rows.get(name);
        // A deleted tenant stays known, so that its remaining events do not follow the routes of the file's tenant.
        if self.settings.file_tenants.contains_key(name)
            && row.take_if(|row| !row.state.is_deleted()).is_some()
        {
            self.shadowed.insert(name.to_owned());
        }
        let mut document = match row.map(|row| row.open(&self.settings.keys, &*self.host)) {
            Some(Ok(document)) => document,
            Some(Err(error)) => {
                return drop(self.unreadable.insert(name.to_owned(), error.to_string()));
            }
            None => TenantDocument::default(),
        };
        for plugin in document.plugins() {
            let users = self.users.entry(plugin.to_owned()).or_default();
            users.insert(name.to_owned());
        }
        let deferred = self.deferred.remove(name);
        let decrypt = |row: TenantRow| row.open(&self.settings.keys, &*self.host).ok();
        let mut replaced = self
            .replaced
            .remove(name)
            .map(|row| row.and_then(decrypt).unwrap_or_default());
        let is_loading = |plugin: &str| self.plugins.is_loading(plugin);
        // A new or changed source may need the version that is being loaded.
        if document.plugins().any(is_loading) {
            let running_document = deferred.or(replaced.take());
            if running_document.is_some_and(|running_document| {
                document.defer_sources(running_document, is_loading)
            }) {
                self.deferred.insert(name.to_owned(), document.clone());
            }
        }
        let expiry = document.prune_secrets(self.clock.wall_ms());
        self.expiries
            .extend(expiry.map(|due| (due, name.to_owned())));
        let partial_config = replaced
            .filter(|_| !is_outdated)
            .map(|running_document| document.config_since(name, running_document))
            .filter(|config| {
                config
                    .skipped
                    .iter()
                    .all(|skipped| self.host.can_keep(name, skipped))
            });
        let exists = row.is_some_and(|row| !row.state.is_deleted());
        self.status
            .set_routes(name, document.routes.values().filter(|_| exists));
        self.host.apply(TenantChange {
            config: partial_config.unwrap_or_else(|| document.to_config(name)),
            history_retention: document
                .limits
                .history_retention
                .as_deref()
                .and_then(parse_duration),
            queue: document.queue.clone(),
            former: row.map(TenantRow::former_accounts).unwrap_or_default(),
            state: row.map(|row| row.state),
            version: row.map_or(0, |row| row.version),
        });
        self.metrics.builds.inc();
    }

    /// Writes the snapshot, and reports the state in the metrics, the log and [`FollowerStatus`].
    pub fn save(&mut self) {
        self.snapshot.save(&self.rows);
        let is_lost = matches!(self.error, Some(ControlError::Lost(_)));
        self.metrics.lost.set(is_lost.into());
        self.metrics.unreachable.set(self.error.is_some().into());
        self.metrics
            .snapshot_stale
            .set(self.snapshot.error.is_some().into());
        for (gauge, count) in [
            (&self.metrics.unreadable, self.unreadable.len()),
            (&self.metrics.plugins, self.plugins.count()),
            (&self.metrics.failed_plugins, self.plugins.failures.len()),
        ] {
            gauge.set(count.try_into().unwrap_or(i64::MAX));
        }
        self.metrics.version.set(self.head.version.cast_signed());
        let problems = self.problems();
        let mut reported_problems = self
            .status
            .problems
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        for problem in problems
            .iter()
            .filter(|problem| !reported_problems.contains(problem))
        {
            tracing::error!(target: crate::LOG_TARGET, "{problem}");
        }
        if problems.is_empty() && !reported_problems.is_empty() {
            tracing::info!(target: crate::LOG_TARGET, "all problems with the control store are resolved");
        }
        *reported_problems = problems;
    }

    fn problems(&self) -> Vec<String> {
        let store = self.error.iter().map(|error| {
            format!("the control store cannot be read, so changes are not applied: {error}")
        });
        let snapshot =
            self.snapshot.error.iter().map(|error| {
                format!("the snapshot of the control store cannot be written: {error}")
            });
        let unreadable = self
            .unreadable
            .iter()
            .map(|(name, error)| format!("the tenant `{name}` cannot be read: {error}"));
        let shadowed = self.shadowed.iter().map(|name| {
            format!("the tenant `{name}` of the management API is ignored, because the configuration file also defines it")
        });
        let plugins = self.plugins.failures.iter().map(|(name, (error, _))| {
            format!("loading the uploaded plugin `{name}` failed: {error}")
        });
        store
            .chain(snapshot)
            .chain(plugins.take(MAX_REPORTED_TENANTS))
            .chain(unreadable.chain(shadowed).take(MAX_REPORTED_TENANTS))
            .collect()
    }
}
