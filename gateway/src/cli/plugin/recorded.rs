//! Loads the configured sources of recorded deliveries for `plugin test`. The recordings contain no secrets.

use std::path::Path;
use std::sync::Arc;

use hookgate_listeners::route;
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::{CallResult, Manifest, Plugin, PluginFault, SourceSetup, WasmPlugin};
use hookgate_plugin_tools::vectors::{ConfiguredSource, Vector};
use tokio::runtime::Runtime;

use crate::cli::source::{ConfiguredSources, SourceError};

/// Maximum number of remote keys fetched for one delivery.
const MAX_FETCHES: usize = 3;

/// Attaches the configured source to each recorded delivery of this plugin. The configuration is read only if there is
/// such a delivery.
pub(super) fn configure(
    vectors: &mut [Vector],
    manifest: &Manifest,
    config: &Path,
) -> Result<(), SourceError> {
    let provider_vectors = vectors
        .iter_mut()
        .filter(|vector| vector.provider == manifest.name);
    let mut recordings = provider_vectors
        .filter_map(|vector| vector.recorded.as_mut())
        .peekable();
    if recordings.peek().is_none() {
        return Ok(());
    }
    let loaded = hookgate_config_file::open(config).map_err(SourceError::Config)?;
    let sources = ConfiguredSources::new(&loaded)?;
    for recorded in recordings {
        let name = route(&recorded.target).map_or("", |(name, _)| name);
        let usable_source = sources.get(name)?;
        recorded.source = Some(Arc::new(ConfiguredSource {
            setup: usable_source.setup,
            max_age: usable_source.source.policy.max_age,
            max_future: usable_source.source.policy.max_future,
            secrets: sources.first_secret(name, manifest)?,
        }));
    }
    Ok(())
}

/// Wraps a plugin and fetches the remote keys that it requests, as the gateway does.
pub(super) struct KeyFetchingPlugin<'a>(pub &'a WasmPlugin, pub Runtime);

impl Plugin for KeyFetchingPlugin<'_> {
    fn manifest(&self) -> &Manifest {
        self.0.manifest()
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        for _ in 0..MAX_FETCHES {
            match (self.0.handle(delivery, setup), &setup.remote) {
                (Err(PluginFault::KeyNeeded(wanted)), Some(remote)) => {
                    self.1.block_on(remote.fetch(wanted));
                }
                (handled, _) => return handled,
            }
        }
        self.0.handle(delivery, setup)
    }
}
