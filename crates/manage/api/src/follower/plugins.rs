//! Loads the uploaded plugins, one at a time. Compiling can take a minute, so it runs on a thread of its own, and delays only
//! the changes to the sources that use the plugin.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::error::{ControlLoss, Result};
use crate::host::Host;
use crate::store::ControlStore;
use crate::store::plugins::PluginVersion;

/// The minimum time before a plugin is loaded again after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// If the plugin has been loaded, this has any error of writing the snapshot.
type LoadResult = std::result::Result<Option<String>, String>;

/// Reads one plugin, passes it to the host, and writes it to the snapshot.
#[derive(Clone)]
struct LoadTask {
    host: Arc<dyn Host>,
    snapshot: Option<PathBuf>,
    name: String,
    /// `None` removes the plugin.
    version: Option<PluginVersion>,
    started: Instant,
}

impl LoadTask {
    fn run(self) -> LoadResult {
        let snapshot = self.snapshot.as_deref().map(ControlStore::open_file);
        let saved_content = snapshot.iter().flatten().zip(&self.version).next();
        let saved_content =
            saved_content.and_then(|(file, version)| file.plugin_content(&version.digest).ok());
        if let Some(content) = saved_content {
            return self
                .host
                .load_plugin(&self.name, Some(&content))
                .map(|()| None);
        }
        let read_content = |version: &PluginVersion| {
            let store = ControlStore::open_existing(&self.host.settings().location)?;
            store
                .ok_or(ControlLoss::Missing)?
                .plugin_content(&version.digest)
        };
        let content = self.version.as_ref().map(read_content).transpose();
        let content = content.map_err(|error| error.to_string())?;
        self.host.load_plugin(&self.name, content.as_deref())?;
        let file = self.version.as_ref().zip(content.as_deref());
        let error = snapshot.and_then(|snapshot| {
            snapshot
                .and_then(|it| it.copy_plugin(&self.name, file))
                .err()
        });
        Ok(error.map(|error| format!("the snapshot cannot be written: {error}")))
    }
}

pub(super) struct PluginReplica {
    host: Arc<dyn Host>,
    snapshot: Option<PathBuf>,
    /// The store's number for the plugins in `wanted`.
    head: Option<u64>,
    wanted: BTreeMap<String, PluginVersion>,
    /// The digest with which each plugin's latest task ended, whatever its result was.
    tried: BTreeMap<String, String>,
    /// The error of each plugin's latest task, and the time of the next one. The host keeps any previous version.
    pub failures: BTreeMap<String, (String, Instant)>,
    /// The plugins whose latest task did not even load them.
    unloaded: BTreeSet<String>,
    running: Option<(LoadTask, std::io::Result<JoinHandle<LoadResult>>)>,
}

impl PluginReplica {
    /// Starts with the plugins of the snapshot.
    pub fn new(host: Arc<dyn Host>, snapshot: Option<PathBuf>) -> Self {
        let snapshot = snapshot.filter(|_| host.runs_plugins());
        let wanted_versions = (snapshot.as_deref())
            .and_then(|path| ControlStore::open_file(path).ok()?.plugins().ok())
            .unwrap_or_default();
        Self {
            host,
            snapshot,
            head: None,
            // This also removes from the snapshot the plugins that the store no longer has.
            tried: wanted_versions
                .keys()
                .map(|name| (name.clone(), String::new()))
                .collect(),
            wanted: wanted_versions,
            failures: BTreeMap::new(),
            unloaded: BTreeSet::new(),
            running: None,
        }
    }

    /// Reads the list of plugins if `head` has changed.
    pub fn refresh_list(&mut self, store: &ControlStore, head: u64) -> Result<()> {
        if self.head != Some(head) && self.host.runs_plugins() {
            (self.wanted, self.head) = (store.plugins()?, Some(head));
        }
        Ok(())
    }

    pub fn count(&self) -> usize {
        self.wanted.len()
    }

    fn is_outdated(&self, name: &str) -> bool {
        self.wanted.get(name).map(|version| &version.digest) != self.tried.get(name)
    }

    fn next_outdated(&self) -> Option<&String> {
        let mut names = self.wanted.keys().chain(self.tried.keys());
        names.find(|name| self.is_outdated(name))
    }

    /// Returns whether any plugin has yet to be loaded.
    pub fn is_busy(&self) -> bool {
        self.next_outdated().is_some()
    }

    /// Returns a name, followed by the names of the plugins on which it is based. The length is limited in case of a cycle.
    fn with_bases<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        std::iter::successors(Some(name), |name| self.wanted.get(*name)?.base.as_deref())
            .take(self.wanted.len() + 1)
    }

    /// Returns whether a plugin, or one on which it is based, has yet to be loaded.
    pub fn is_loading(&self, name: &str) -> bool {
        self.with_bases(name).any(|name| self.is_outdated(name))
    }

    /// Returns whether the current version of a plugin, or of one on which it is based, could not be loaded.
    pub fn has_failed(&self, name: &str) -> bool {
        self.with_bases(name)
            .any(|name| self.unloaded.contains(name))
    }

    /// Starts the next task, and collects the result of one that has ended. With `should_wait`, waits for the end. Returns the
    /// plugins whose sources must be built again.
    pub fn advance(&mut self, should_wait: bool) -> Vec<String> {
        if self.running.is_none() {
            self.start();
        }
        let has_ended = |(_, thread): &mut (_, std::io::Result<JoinHandle<_>>)| {
            should_wait || thread.as_ref().map_or(true, JoinHandle::is_finished)
        };
        let Some((task, thread)) = self.running.take_if(has_ended) else {
            return Vec::new();
        };
        let result = match thread.map(JoinHandle::join) {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err("the thread panicked".into()),
            Err(error) => Err(error.to_string()),
        };
        let name = task.name;
        let digest = task.version.map(|version| version.digest);
        let is_retry = self.tried.remove(&name) == digest;
        self.tried
            .extend(digest.clone().map(|digest| (name.clone(), digest)));
        let was_loaded = !self.unloaded.remove(&name);
        let is_unchanged = is_retry && was_loaded == result.is_ok();
        if result.is_err() {
            self.host.withhold_plugin(&name);
            self.unloaded.insert(name.clone());
        } else if !is_unchanged {
            tracing::info!(
                target: crate::LOG_TARGET, plugin = name,
                digest,
                "a change to an uploaded plugin has been applied"
            );
        }
        self.failures.remove(&name);
        if let Some(error) = result.unwrap_or_else(Some) {
            // A plugin that can never be loaded takes at most a tenth of one thread.
            let retry_at = Instant::now() + RETRY_DELAY.max(task.started.elapsed() * 10);
            self.failures.insert(name.clone(), (error, retry_at));
        }
        if is_unchanged {
            return Vec::new();
        }
        let mut affected_plugins: Vec<_> = self.wanted.keys().cloned().collect();
        affected_plugins.retain(|other| self.with_bases(other).any(|base| base == name));
        affected_plugins.push(name);
        affected_plugins
    }

    fn start(&mut self) {
        let now = Instant::now();
        let mut due_retries = self.failures.iter().filter(|(_, (_, at))| *at <= now);
        let Some(name) = self.next_outdated().or_else(|| Some(due_retries.next()?.0)) else {
            return;
        };
        let task = LoadTask {
            host: Arc::clone(&self.host),
            snapshot: self.snapshot.clone(),
            name: name.clone(),
            version: self.wanted.get(name).cloned(),
            started: now,
        };
        let task_clone = task.clone();
        let thread = std::thread::Builder::new().name("control-plugins".into());
        self.running = Some((task, thread.spawn(move || task_clone.run())));
    }
}
