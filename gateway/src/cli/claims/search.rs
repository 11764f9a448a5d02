//! Decides whether a provider's id needs a search, and scans a remote claim store for it.
//!
//! A scan reads the whole store, so one command scans at most once, for all of its events together.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use hookgate_config_file::settings::SourceSettings;
use hookgate_config_file::{LoadedConfig, Settings};
use hookgate_ingest::tenants::SameIdPolicy;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::store::StoreError;
use hookgate_interfaces::store::claims::parse_event;
use hookgate_interfaces::store::search::{SearchMatches, scan_for};
use hookgate_message::Identity;
use hookgate_plugin_host::{Manifest, Sandbox};
use hookgate_providers::registry::{Loader, Registry};
use hookgate_service::backends::AnyStore;

use crate::cli::stored_tenants;

/// The time before a scan first reports its progress, and between reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Whether an event that has no claim under its own key may have one under its id and content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchNeed {
    /// The id gives the key, so there is no other claim to find.
    Unnecessary,
    /// The source's keys include the content, or its plugin cannot be loaded to rule that out.
    Necessary,
    /// The source was not found, for this reason. The name is probably misspelled, which is not worth a remote scan.
    UnknownSource(&'static str),
}

/// The search state of one command.
pub(super) struct ClaimSearch<'a> {
    loaded: &'a LoadedConfig,
    /// The API's sources of the tenants that the events name, which are read on first use. `None` if that has failed.
    of_api: OnceCell<Option<Vec<SourceSettings>>>,
    /// The command's event arguments.
    events: &'a [String],
    /// The providers' manifests, which are loaded on first use.
    manifests: OnceCell<Vec<Manifest>>,
    /// The result of the scan, once it has run.
    matches: Option<SearchMatches>,
}

impl<'a> ClaimSearch<'a> {
    pub(super) fn new(loaded: &'a LoadedConfig, events: &'a [String]) -> Self {
        Self {
            loaded,
            of_api: OnceCell::new(),
            events,
            manifests: OnceCell::new(),
            matches: None,
        }
    }

    /// Returns whether the store must be searched for an event that has no claim under its own key.
    pub(super) fn search_need(&self, event: &EventKey) -> SearchNeed {
        if matches!(event.identity(), Identity::Distinct(..)) {
            return SearchNeed::Unnecessary;
        }
        let is_event_source = |source: &&SourceSettings| {
            &source.tenant == event.tenant() && &source.name == event.source()
        };
        let in_file = self.loaded.settings.sources.iter().find(is_event_source);
        let Some(source) = in_file.or_else(|| self.api_sources()?.iter().find(is_event_source))
        else {
            return SearchNeed::UnknownSource(match self.api_sources() {
                Some(_) => "the configuration has no such source",
                None => {
                    "the control store cannot be read to find out how the source identifies its events"
                }
            });
        };
        let includes_content = match source.same_id_other_body {
            Some(policy) => policy == SameIdPolicy::Distinct,
            None => self
                .manifest(&source.plugin)
                .is_none_or(|candidate| candidate.body_stable),
        };
        if includes_content {
            SearchNeed::Necessary
        } else {
            SearchNeed::Unnecessary
        }
    }

    fn api_sources(&self) -> Option<&[SourceSettings]> {
        let loaded = self.loaded;
        let event_keys = self.events.iter().filter_map(|event| parse_event(event));
        let read_sources = move || {
            let tenants: BTreeSet<_> = event_keys.map(|event| event.tenant().clone()).collect();
            let mut sources = Vec::new();
            for tenant in tenants {
                sources.extend(stored_tenants::sources_of(loaded, tenant.as_str()).ok()?);
            }
            Some(sources)
        };
        // Reading may block on a runtime of its own.
        let on_thread = || std::thread::scope(|scope| scope.spawn(read_sources).join().ok()?);
        self.of_api.get_or_init(on_thread).as_deref()
    }

    fn manifest(&self, plugin: &str) -> Option<&Manifest> {
        // The plugin directory often exists only in the gateways' image. The built-in providers are known without it.
        let load = || {
            load_plugins(&self.loaded.settings)
                .unwrap_or_default()
                .manifests()
        };
        let manifests = self.manifests.get_or_init(load);
        manifests.iter().find(|manifest| manifest.name == plugin)
    }

    /// Returns the `ce-id`s of the claimed events that have the id of `event`, or `None` if the store is not remote.
    /// Writes the progress of a long scan to `err`.
    pub(super) async fn scan(
        &mut self,
        store: &AnyStore,
        event: &EventKey,
        err: &mut dyn Write,
    ) -> Result<Option<Vec<String>>, StoreError> {
        if self.matches.is_none() {
            let events = self.events.iter().map(String::as_str);
            let events: Vec<_> = events
                .filter_map(parse_event)
                .filter(|event| self.search_need(event) == SearchNeed::Necessary)
                .collect();
            let mut progress = ScanProgress {
                err,
                last_report: Instant::now(),
            };
            let report = |read| progress.report(read, Instant::now());
            self.matches = Some(match store {
                AnyStore::DynamoDb(store) => Box::pin(scan_for(store, &events, report)).await?,
                AnyStore::Redis(store) => Box::pin(scan_for(&**store, &events, report)).await?,
                AnyStore::Postgres(store) => Box::pin(scan_for(&**store, &events, report)).await?,
                AnyStore::Embedded(_) | AnyStore::Memory(_) => return Ok(None),
            });
        }
        let ids = self.matches.as_ref().and_then(|found| found.get(event));
        Ok(Some(ids.into_iter().flatten().cloned().collect()))
    }
}

/// Loads the plugins in the plugin directory. No built-in provider is compiled unless a preset there needs it.
fn load_plugins(settings: &Settings) -> Option<Registry> {
    let sandbox = Sandbox::new(settings.plugin.clone()).ok()?;
    let loader = Loader {
        sandbox: &sandbox,
        pins: &settings.pins,
        before: &Registry::default(),
    };
    Registry::load(loader, settings.plugin_directory.path_to_read(), []).ok()
}

/// Reports the progress of a scan at intervals.
struct ScanProgress<'a> {
    err: &'a mut dyn Write,
    last_report: Instant,
}

impl ScanProgress<'_> {
    fn report(&mut self, read: u64, now: Instant) {
        if now.duration_since(self.last_report) >= PROGRESS_INTERVAL {
            self.last_report = now;
            let _ = writeln!(self.err, "searching the claim store: {read} records read");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_reported_once_per_interval() {
        let mut err = Vec::<u8>::new();
        let start = Instant::now();
        let mut progress = ScanProgress {
            err: &mut err,
            last_report: start,
        };
        for second in 0..6 {
            progress.report(second * 100, start + Duration::from_secs(second));
        }
        assert_eq!(
            String::from_utf8(err).unwrap(),
            "searching the claim store: 200 records read\nsearching the claim store: 400 records read\n"
        );
    }
}
