//! Tests a plugin with test vectors, which are example requests with expected results. Each vector runs against a
//! separate source.
//!
//! This module runs vectors through the [`Plugin`] trait, so it works with WebAssembly plugins in the real host as well
//! as with in-process plugins. A vector passes only if the verdict is the expected one. A plugin fault never counts as
//! a rejection, and a vector whose secret cannot be decoded fails.

mod compare;
mod explain;
mod files;
mod format;
mod report;
mod setup;

use std::sync::Arc;

use compare::{apply_tolerance, describe, describe_mismatch};
pub use explain::explain;
pub use files::{VectorsError, files, read, read_options};
pub use format::{ConfiguredSource, Expectation, OptionsFile, RecordedTarget, Vector, VectorKind};
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::{Plugin, SourceSetup};
pub use report::{VectorReport, VectorResult};
use setup::{delivery, setup, setup_for_vector};

/// Runs the vectors whose scheme the plugin's manifest lists, each against a separate source.
pub fn run(plugin: &dyn Plugin, vectors: &[Vector], presets: &OptionsFile) -> VectorReport {
    run_for_provider(None, plugin, vectors, presets)
}

/// Like [`run`], but runs only the vectors of `provider` if one is given. This is used for presets, which describe a
/// single provider.
pub fn run_for_provider(
    provider: Option<&str>,
    plugin: &dyn Plugin,
    vectors: &[Vector],
    presets: &OptionsFile,
) -> VectorReport {
    let mut report = VectorReport::default();
    for (index, vector) in vectors.iter().enumerate() {
        let plugin_name = vector.recorded.as_ref().map(|_| &*plugin.manifest().name);
        if plugin_name
            .or(provider)
            .is_some_and(|it| it != vector.provider)
        {
            report.other_scheme_count += 1;
            continue;
        }
        if plugin_name.is_none() && !plugin.manifest().schemes.contains(&vector.scheme) {
            *report.skipped.entry(vector.scheme.clone()).or_default() += 1;
            continue;
        }
        let (passed, description) = match run_one(plugin, vector, presets) {
            Ok(description) => (true, description),
            Err(description) => (false, description),
        };
        report.lines.push(VectorResult {
            position: index + 1,
            scheme: vector.scheme.clone(),
            provider: vector.provider.clone(),
            passed,
            description,
        });
    }
    report
}

/// Builds the delivery and the source that a vector describes. Fails with a reason if the source cannot be built.
pub fn source(
    plugin: &dyn Plugin,
    vector: &Vector,
    presets: &OptionsFile,
) -> Result<(Delivery, SourceSetup), String> {
    let preset = presets.find(vector);
    let setup = setup(plugin.manifest(), vector, preset, &mut Vec::new())?;
    Ok((delivery(vector), setup))
}

/// Runs one vector and describes the result. The description is returned as `Err` if the vector failed.
fn run_one(plugin: &dyn Plugin, vector: &Vector, presets: &OptionsFile) -> Result<String, String> {
    let mut notes = Vec::new();
    let setup = setup_for_vector(plugin.manifest(), vector, presets, &mut notes)?;
    let call_result = plugin.handle(&Arc::new(delivery(vector)), &setup);
    let verdict = call_result.map_err(|fault| fault.to_string())?.verdict;
    let verdict = apply_tolerance(vector, verdict);
    let description = [vec![describe(&verdict)], notes].concat().join("; ");
    match describe_mismatch(vector, &verdict, plugin.manifest().batch) {
        None => Ok(description),
        Some(objection) => Err(format!("{description}; {objection}")),
    }
}

#[cfg(test)]
mod tests;
