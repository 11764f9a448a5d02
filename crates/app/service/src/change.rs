//! Decides whether a changed configuration may replace the previous one.

use std::collections::HashSet;

use hookgate_config_file::{LoadedConfig, Problem, Problems, Severity, s3_cache};
use hookgate_ingest::tenants::{Source, Tenants};
use hookgate_plugin_host::SandboxError;
use hookgate_providers::registry::{Registry, RejectedPlugin};
use hookgate_worker::hosted::{WorkerInstance, WorkerPlan};

use super::start::{ProblemPolicy, StartStage};

/// The policy for reloads. Any new error rejects the change. A plugin, source or destination that was already broken does not.
pub(super) struct ReloadPolicy<'a> {
    pub before: &'a Registry,
    pub sources_before: &'a Tenants,
    pub problems_before: &'a Problems,
    pub worker: Option<&'a WorkerInstance>,
    /// The text of the configuration, if it was read from S3.
    pub object: Option<Vec<u8>>,
    /// The warnings to log if the change is applied.
    pub warnings: Problems,
}

impl ProblemPolicy for ReloadPolicy<'_> {
    type Refusal = String;

    fn validate(&mut self, stage: StartStage, found: Problems) -> Result<(), String> {
        match stage {
            StartStage::Configuration
            | StartStage::Tls
            | StartStage::AdminToken
            | StartStage::Consumers
            | StartStage::Api
            | StartStage::ControlDatabase
            | StartStage::Worker
            | StartStage::Keys
                if found.has_errors() =>
            {
                Err(found.to_string())
            }
            // Only new warnings about the file are logged. `check` prints all of them.
            StartStage::Configuration => {
                let problem_key = |problem: &Problem| (problem.path.clone(), problem.what.clone());
                let known_problems: HashSet<_> =
                    self.problems_before.iter().map(problem_key).collect();
                let new_problems = found
                    .iter()
                    .filter(|problem| !known_problems.contains(&problem_key(problem)));
                self.warnings.add_all(new_problems.cloned().collect());
                Ok(())
            }
            StartStage::Tls
            | StartStage::AdminToken
            | StartStage::Consumers
            | StartStage::Api
            | StartStage::ControlDatabase
            | StartStage::Worker
            | StartStage::Keys => Ok(()),
            StartStage::Plugins => {
                if let Some(problem) = found.iter().find(|p| p.severity == Severity::Error) {
                    return Err(problem.to_string());
                }
                self.warnings.extend(found);
                Ok(())
            }
            // Do not fail here, because `validate_sources` and `validate_destinations` determine which errors are new.
            StartStage::Sources | StartStage::Destinations => {
                self.warnings.extend(found);
                Ok(())
            }
        }
    }

    fn unreadable_config_error(&mut self, found: Problems) -> String {
        found.to_string()
    }

    fn sandbox_error(&mut self, error: &SandboxError) -> String {
        error.to_string()
    }

    fn validate_plugins(&mut self, plugins: &Registry) -> Result<(), String> {
        fail_if_any(&new_rejections(plugins, self.before))
    }

    fn validate_sources(&mut self, tenants: &Tenants) -> Result<(), String> {
        validate_sources(tenants, self.sources_before, self.object.as_deref())
    }

    fn validate_destinations(&mut self, plan: &WorkerPlan, found: Problems) -> Result<(), String> {
        if plan.newly_unavailable(self.worker).is_empty() {
            self.validate(StartStage::Destinations, found)
        } else {
            Err(found.to_string())
        }
    }
}

/// Rejects a change that breaks a source. Also rejects an S3 object that has lost all its sources and may be truncated.
pub(super) fn validate_sources(
    now: &Tenants,
    before: &Tenants,
    object: Option<&[u8]>,
) -> Result<(), String> {
    let loses_all_sources = now.sources().next().is_none() && before.sources().next().is_some();
    if loses_all_sources && object.is_some_and(|text| !s3_cache::has_begin_marker(text)) {
        return Err(truncated_object_message("sources"));
    }
    fail_if_any(&newly_broken_sources(now, before))
}

/// Rejects a configuration that has lost all its routes and may be incomplete. The worker would park every event.
pub(super) fn validate_routes(
    now: &LoadedConfig,
    before: &LoadedConfig,
    object: Option<&[u8]>,
) -> Result<(), String> {
    let has_routing = |loaded: &LoadedConfig| loaded.settings.worker.sections.has_routing();
    match object {
        _ if has_routing(now) || !has_routing(before) => Ok(()),
        Some(text) if !s3_cache::has_begin_marker(text) => Err(truncated_object_message("routes")),
        None if now.is_empty() => Err("the configuration is empty, and may still be being written
\
            hint: write a new file and rename it, so that it is never seen incomplete"
            .into()),
        Some(_) | None => Ok(()),
    }
}

fn truncated_object_message(missing: &str) -> String {
    format!(
        "the object in S3 has no {missing} any more, and may be truncated\n\
         hint: if this is intended, add `# begin` as the object's first line and `# end` as its last"
    )
}

/// Returns an error that lists all `reasons`, or `Ok` if there are none.
fn fail_if_any(reasons: &[String]) -> Result<(), String> {
    if reasons.is_empty() {
        return Ok(());
    }
    Err(reasons.join("\n"))
}

/// Describes each rejected plugin file, unless the same file with the same content was already rejected before.
fn new_rejections(now: &Registry, before: &Registry) -> Vec<String> {
    let was_rejected = |file: &&RejectedPlugin| {
        let is_same_file =
            |old: &RejectedPlugin| old.path == file.path && old.digest == file.digest;
        // An entry that is not a regular file only causes a warning, because it cannot be a partly written plugin.
        !file.is_not_regular_file() && !before.rejected.iter().any(is_same_file)
    };
    now.rejected
        .iter()
        .filter(was_rejected)
        .map(ToString::to_string)
        .collect()
}

/// Describes each source that is broken in `now`, but worked or did not exist in `before`.
fn newly_broken_sources(now: &Tenants, before: &Tenants) -> Vec<String> {
    let was_broken = |source: &Source| {
        let old_source = before.find(source.tenant.as_str(), source.name.as_str());
        old_source.is_some_and(|old_source| old_source.state.is_err())
    };
    let candidates = now.sources().filter(|source| !was_broken(source));
    let mut reasons: Vec<_> = candidates
        .filter_map(|source| {
            let reason = &source.state.as_ref().err()?.reason;
            Some(format!("/{}/{}: {reason}", source.tenant, source.name))
        })
        .collect();
    reasons.sort();
    reasons
}
