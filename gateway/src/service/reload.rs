//! Changes of the configuration, its plugins and its secrets while the gateway serves.
//!
//! Everything is read, checked and compiled first, then swapped in one step; deliveries under way finish on what
//! they began with. Any new mistake, in whatever file, leaves all as it was, and is told: in the log, in the
//! metrics and at `/readyz`. Listeners, backends and limits are what they were at the start.

mod files;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::signal::unix::Signal;
use tokio::sync::Mutex;

use super::Live;
use super::backends::Backends;
use super::start::{self, Given, Policy, Stage};
use crate::config::secret::Process;
use crate::config::{self, Problems, Settings, Severity};
use crate::http::sqs::AccessKeys;
use crate::pipeline::Gateway;
use crate::plugin::registry::{Refused, Registry};
use crate::plugin::{Sandbox, SandboxError};
use crate::readiness::Readiness;
use crate::telemetry::target;
use crate::tenants::{Source, Tenants};
use files::Files;

/// For how long files must not have changed before they are taken: long for who is still writing them.
const SETTLED: Duration = Duration::from_millis(500);

/// The pause of a watch that is switched off.
const NEVER: Duration = Duration::from_hours(24);

/// The watcher that swaps a running gateway's configuration.
pub(super) struct Reload {
    file: PathBuf,
    sandbox: Arc<Sandbox>,
    live: Arc<ArcSwap<Live>>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    access_keys: Arc<ArcSwap<AccessKeys>>,
    tried: Mutex<Tried>,
}

/// The last attempt, taken or refused.
#[derive(Clone)]
struct Tried {
    /// The files' contents at that attempt.
    files: Files,
    /// The settings that name those files.
    settings: Arc<Settings>,
}

impl Tried {
    fn look(&self, file: &Path) -> Files {
        Files::look(file, &self.settings, &self.files)
    }
}

impl Reload {
    /// Makes one of a gateway that was started on `live`.
    pub(super) fn new(
        file: &Path,
        sandbox: Arc<Sandbox>,
        live: Arc<ArcSwap<Live>>,
        gateway: Arc<Gateway<Backends>>,
        readiness: Arc<Readiness>,
        access_keys: Arc<ArcSwap<AccessKeys>>,
    ) -> Arc<Self> {
        let settings = Arc::new(live.load().loaded.settings.clone());
        let files = Files::look(file, &settings, &Files::default());
        let tried = Mutex::new(Tried { files, settings });
        Arc::new(Self {
            file: file.to_owned(),
            sandbox,
            live,
            gateway,
            readiness,
            access_keys,
            tried,
        })
    }

    /// Looks at the files for ever, and at once where `hangup` comes.
    pub(super) async fn watch(self: Arc<Self>, mut hangup: Signal) {
        let mut changed: Option<Files> = None;
        loop {
            let watch = self.live.load().loaded.settings.watch;
            let every = watch.unwrap_or(NEVER);
            let pause = if changed.is_some() {
                every.min(SETTLED)
            } else {
                every
            };
            tokio::select! {
                _ = hangup.recv() => {
                    tracing::info!(
                        target: target::RELOAD,
                        "SIGHUP: reading the configuration and the plugins"
                    );
                    changed = None;
                    self.attempt().await;
                }
                () = tokio::time::sleep(pause) => {
                    if watch.is_none() {
                        continue;
                    }
                    let now = self.look().await;
                    let is_tried = now == self.tried.lock().await.files;
                    // Twice the same: nobody is still writing.
                    let is_settled = changed.as_ref() == Some(&now);
                    changed = Some(now).filter(|_| !is_tried && !is_settled);
                    if !is_tried && is_settled {
                        self.attempt().await;
                    }
                }
            }
        }
    }

    async fn look(self: &Arc<Self>) -> Files {
        let (tried, file) = (self.tried.lock().await.clone(), self.file.clone());
        let look = move || tried.look(&file);
        tokio::task::spawn_blocking(look).await.unwrap_or_default()
    }

    /// Tries the files as they are, and tells what came of it.
    async fn attempt(self: &Arc<Self>) {
        // Before they are read: a change meanwhile is found by the next look.
        let (mut tried, file) = (self.tried.lock().await.clone(), self.file.clone());
        let look = move || {
            if let Ok(loaded) = config::load(&file, &Process) {
                tried.settings = Arc::new(loaded.settings);
            }
            tried.files = tried.look(&file);
            tried
        };
        if let Ok(tried) = tokio::task::spawn_blocking(look).await {
            *self.tried.lock().await = tried;
        }
        let this = Arc::clone(self);
        let take = move || match compilers() {
            Some(compilers) => compilers.install(|| this.take()),
            None => this.take(),
        };
        let outcome = tokio::task::spawn_blocking(take).await;
        let outcome = outcome.unwrap_or_else(|error| Err(format!("trying them failed: {error}")));
        let is_taken = outcome.is_ok();
        match &outcome {
            Ok(sources) => tracing::info!(
                target: target::RELOAD,
                sources, "the configuration and the plugins were taken"
            ),
            Err(why) => tracing::error!(
                target: target::RELOAD,
                "the files as they are now are refused; what was before holds\n{why}"
            ),
        }
        self.readiness.refuse(outcome.err());
        // Counted last: who has seen the count finds its reason.
        self.gateway.telemetry.reloaded(is_taken);
    }

    /// Reads, checks and compiles everything, then swaps it. The error says why nothing was swapped.
    fn take(&self) -> Result<usize, String> {
        let (old, tenants) = (self.live.load_full(), self.gateway.tenants.load_full());
        let telemetry = &self.gateway.telemetry;
        let given = Given {
            clock: &self.gateway.clock,
            telemetry,
            running: Some((&self.sandbox, &old)),
        };
        let mut change = Change {
            before: &old.registry,
            sources_before: &tenants,
            warnings: old.loaded.problems.none(),
        };
        let parts = start::assemble(&self.file, &given, &mut change)?;
        if let Some(retention) = self.gateway.queue_limits.load().retention {
            let (short, _) = parts.loaded.outlives(retention);
            if short.has_errors() {
                return Err(short.to_string());
            }
        }
        for problem in change.warnings.iter() {
            tracing::warn!(target: target::RELOAD, "{problem}");
        }
        for name in parts.registry.names() {
            if let Some(file) = old.registry.file(name)
                && parts.registry.file(name).is_none()
            {
                let file = file.display();
                tracing::warn!(target: target::RELOAD, "the shipped `{name}` serves now, and {file} no longer");
            }
        }
        if !parts.fixed.is_empty() {
            let sections = parts.fixed.join(", ");
            tracing::warn!(target: target::RELOAD, "changes in {sections} take effect at the next start");
        }
        let tenants = parts.tenants;
        let count = tenants.sources().count();
        telemetry.sources(tenants.unavailable(), tenants.forgeable());
        tenants.follow(&self.gateway.tenants.load());
        self.gateway.tenants.store(Arc::new(tenants));
        parts.consumers.hand_keys_to(&self.access_keys);
        self.live.store(Arc::new(Live {
            loaded: parts.loaded,
            registry: parts.registry,
            keys: parts.keys,
        }));
        Ok(count)
    }
}

/// A change is refused for any new mistake: what was broken before holds nothing up.
struct Change<'a> {
    before: &'a Registry,
    sources_before: &'a Tenants,
    /// The warnings to log once the change is taken.
    warnings: Problems,
}

impl Policy for Change<'_> {
    type Refusal = String;

    fn judge(&mut self, stage: Stage, found: Problems) -> Result<(), String> {
        match stage {
            Stage::Configuration
            | Stage::Tls
            | Stage::AdminToken
            | Stage::Consumers
            | Stage::Keys
                if found.has_errors() =>
            {
                Err(found.to_string())
            }
            // The start has logged the file's warnings, and `check` prints them.
            Stage::Configuration
            | Stage::Tls
            | Stage::AdminToken
            | Stage::Consumers
            | Stage::Keys => Ok(()),
            Stage::Plugins => {
                if let Some(problem) = found.iter().find(|p| p.severity == Severity::Error) {
                    return Err(problem.to_string());
                }
                self.warnings.extend(found);
                Ok(())
            }
            // `judge_sources` finds out which mistakes are new.
            Stage::Sources => {
                self.warnings.extend(found);
                Ok(())
            }
        }
    }

    fn unreadable(&mut self, found: Problems) -> String {
        found.to_string()
    }

    fn no_sandbox(&mut self, error: &SandboxError) -> String {
        error.to_string()
    }

    fn judge_plugins(&mut self, plugins: &Registry) -> Result<(), String> {
        none_of(&new_refusals(plugins, self.before))
    }

    fn judge_sources(&mut self, tenants: &Tenants) -> Result<(), String> {
        none_of(&newly_broken(tenants, self.sources_before))
    }
}

/// Refuses with all reasons, if there are any.
fn none_of(reasons: &[String]) -> Result<(), String> {
    if reasons.is_empty() {
        return Ok(());
    }
    Err(reasons.join("\n"))
}

/// Returns the threads that plugins are compiled on while deliveries are answered: all cores but one, and each gives way to
/// whoever else wants its core. A plugin of 100 KB takes a tenth of a second of one core, one that brings a
/// language's runtime tens of seconds, which deliveries must not wait for. `None` where there can be no such threads.
fn compilers() -> Option<rayon::ThreadPool> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let built = rayon::ThreadPoolBuilder::new()
        .num_threads(of_cores(cores))
        .thread_name(|n| format!("compile-{n}"))
        // On Linux that is the thread's own niceness.
        .start_handler(|_| {
            let _ = rustix::process::nice(GIVES_WAY);
        })
        .build();
    built.ok()
}

/// The niceness of a compiling thread: it gets a tenth of a contended core.
const GIVES_WAY: i32 = 10;

fn of_cores(cores: usize) -> usize {
    cores.saturating_sub(1).max(1)
}

/// Files that are refused now and were not before, as they are.
fn new_refusals(now: &Registry, before: &Registry) -> Vec<String> {
    let was = |file: &&Refused| {
        let same = |old: &Refused| old.path == file.path && old.digest == file.digest;
        // An entry that is no file only gets a warning: it cannot be half of a change that is being made.
        !file.is_no_file() && !before.refused.iter().any(same)
    };
    now.refused
        .iter()
        .filter(was)
        .map(ToString::to_string)
        .collect()
}

/// Sources that would not work, and do now or are new.
fn newly_broken(now: &Tenants, before: &Tenants) -> Vec<String> {
    let was_broken = |source: &Source| {
        let old = before.find(source.tenant.as_str(), source.name.as_str());
        old.is_some_and(|old| old.state.is_err())
    };
    let broken = now.sources().filter(|source| !was_broken(source));
    let mut reasons: Vec<_> = broken
        .filter_map(|source| {
            let reason = &source.state.as_ref().err()?.reason;
            Some(format!("/{}/{}: {reason}", source.tenant, source.name))
        })
        .collect();
    reasons.sort();
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiling_leaves_a_core_to_deliveries_and_gives_way_on_the_others() {
        assert_eq!([1, 2, 3, 8].map(of_cores), [1, 1, 2, 7]);
        let own = rustix::process::getpriority_process(None).unwrap();
        let compilers = compilers().unwrap();
        let (threads, niceness) = compilers.install(|| {
            let niceness = rustix::process::getpriority_process(None).unwrap();
            (rayon::current_num_threads(), niceness)
        });
        let cores = std::thread::available_parallelism().unwrap().get();
        assert_eq!(threads, of_cores(cores));
        assert_eq!(niceness, (own + GIVES_WAY).min(19));
        assert_eq!(rustix::process::getpriority_process(None).unwrap(), own);
    }
}
