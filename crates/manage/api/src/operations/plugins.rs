//! Uploads, rolls back and deletes plugins and presets. A change is rejected if it would break a source.

use axum::http::StatusCode;
use hookgate_config::problem::{Problem, Severity};
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::{Call, ManagedBy, Outcome, etag};
use crate::host::plugins::StagedPlugin;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::ControlStore;
use crate::store::plugins::{PluginVersion, digest_of};

/// The maximum number of plugins. Every gateway compiles all of them when it starts.
const MAX_PLUGINS: usize = 200;

/// The maximum number of broken sources that are reported.
const MAX_REPORTED_SOURCES: usize = 20;

/// An uploaded plugin or preset.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Plugin {
    /// The value for a source's `plugin`.
    pub name: String,
    /// The version in use is first. The others follow from the most recently used.
    pub versions: Vec<PluginVersion>,
    /// After a change with `force`: some of the sources that it broke.
    pub warnings: Vec<Finding>,
}

/// The version to put in use again.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rollback {
    /// The digest of one of the plugin's versions. Default: the one that was in use before the current one.
    digest: Option<String>,
}

/// A request to change a plugin.
pub(crate) struct PluginCall {
    pub call: Call,
    /// Whether the change is made even if it breaks sources.
    pub is_forced: bool,
}

fn plugin_outcome(
    name: &str,
    versions: Vec<PluginVersion>,
    warnings: Vec<Finding>,
) -> Outcome<Plugin> {
    Outcome {
        etag: etag(&versions.first().map(|version| &version.digest)),
        value: Plugin {
            name: name.to_owned(),
            versions,
            warnings,
        },
        managed_by: ManagedBy::Api,
        is_new: false,
        is_editable: false,
        warnings: Vec::new(),
    }
}

impl Control {
    pub fn list_plugins(&self) -> ApiResult<Vec<Plugin>> {
        let all_versions = self.with_store(ControlStore::plugin_versions)?.into_iter();
        Ok(all_versions
            .map(|(name, versions)| plugin_outcome(&name, versions, Vec::new()).value)
            .collect())
    }

    fn versions_of(&self, name: &str) -> ApiResult<Vec<PluginVersion>> {
        let versions = self.with_store(ControlStore::plugin_versions)?.remove(name);
        versions.ok_or_else(|| ApiError::not_found("uploaded plugin"))
    }

    pub fn get_plugin(&self, name: &str) -> ApiResult<Outcome<Plugin>> {
        Ok(plugin_outcome(name, self.versions_of(name)?, Vec::new()))
    }

    pub fn put_plugin(
        &self,
        call: &PluginCall,
        name: &str,
        content: &[u8],
    ) -> ApiResult<Outcome<Plugin>> {
        self.change_plugin(call, "upload", name, Some(content))
    }

    pub fn roll_back_plugin(
        &self,
        call: &PluginCall,
        name: &str,
        to: &Rollback,
    ) -> ApiResult<Outcome<Plugin>> {
        let versions = self.versions_of(name)?;
        let version = match &to.digest {
            Some(digest) => (versions.iter())
                .find(|version| version.digest.eq_ignore_ascii_case(digest.trim()))
                .ok_or_else(|| {
                    ApiError::invalid("digest", "the plugin has no version with this digest")
                }),
            None => (versions.get(1))
                .ok_or_else(|| ApiError::conflict("the plugin has no earlier version")),
        }?;
        let content = self.with_store(|store| store.plugin_content(&version.digest))?;
        self.change_plugin(call, "rollback", name, Some(&content))
    }

    pub fn delete_plugin(&self, call: &PluginCall, name: &str) -> ApiResult<()> {
        self.versions_of(name)?;
        self.change_plugin(call, "delete", name, None).map(drop)
    }

    fn change_plugin(
        &self,
        PluginCall { call, is_forced }: &PluginCall,
        action: &str,
        name: &str,
        content: Option<&[u8]>,
    ) -> ApiResult<Outcome<Plugin>> {
        let mut other_plugins = self.with_store(ControlStore::plugin_versions)?;
        let mut versions = other_plugins.remove(name).unwrap_or_default();
        let old_digest = versions.first().map(|version| version.digest.clone());
        call.check(old_digest.as_ref())?;
        if old_digest.is_none() && other_plugins.len() >= MAX_PLUGINS {
            return Err(ApiError::conflict(format!(
                "at most {MAX_PLUGINS} plugins can be uploaded"
            )));
        }
        let staged_plugin = self.host.stage_plugin(name, content);
        let staged_plugin = staged_plugin.map_err(|message| ApiError::invalid("", message))?;
        // A preset changes with the plugin on which it is based.
        let presets = other_plugins
            .iter()
            .filter(|(_, versions)| versions[0].base.is_some());
        let affected_plugins: Vec<_> = presets
            .map(|(name, _)| name.as_str())
            .chain([name])
            .collect();
        let mut broken_findings = self.broken_sources(&affected_plugins, &staged_plugin)?;
        if !broken_findings.is_empty() && !is_forced {
            broken_findings[0].hint = Some("change these sources first, or add `?force=true`, after which they respond with 503".into());
            return Err(ApiError::Rejected(StatusCode::CONFLICT, broken_findings));
        }
        let audit = self.audit(&call.actor, action, None, format!("plugins/{name}"));
        let version = content.map(|content| {
            let digest = digest_of(content);
            let existing_version = versions
                .extract_if(.., |version| version.digest == digest)
                .next();
            existing_version.unwrap_or(PluginVersion {
                digest,
                version: staged_plugin.version,
                base: staged_plugin.base,
                size: content.len() as u64,
                uploaded_at: Timestamp(audit.at.0),
            })
        });
        let file = version.as_ref().zip(content);
        let new_digest = version.as_ref().map(|version| &version.digest);
        if !call.is_dry_run
            && new_digest != old_digest.as_ref()
            && !self
                .with_store(|store| store.put_plugin(name, file, old_digest.as_deref(), &audit))?
        {
            return Err(ApiError::conflict(
                "another request has changed this plugin\nhint: try again",
            ));
        }
        versions.splice(..0, version);
        Ok(Outcome {
            is_new: old_digest.is_none(),
            ..plugin_outcome(name, versions, broken_findings)
        })
    }

    /// Returns the errors that a staged change would add to the sources with one of these plugins.
    fn broken_sources(
        &self,
        plugins: &[&str],
        staged: &StagedPlugin<'_>,
    ) -> ApiResult<Vec<Finding>> {
        let settings = self.host.settings();
        let mut findings = Vec::new();
        for row in self.with_store(|store| store.changes(0))?.1 {
            let mut document = row.open(&settings.keys, &*self.host).unwrap_or_default();
            document.sources.retain(|_, source| {
                plugins.contains(&source.plugin.as_deref().unwrap_or_default())
            });
            if document.sources.is_empty() {
                continue;
            }
            document.prune_secrets(self.clock.wall_ms());
            let config = document.to_config(&row.name);
            let mut errors: Vec<Problem> = (staged.validate)(&config);
            errors.retain(|problem| problem.severity == Severity::Error);
            if !errors.is_empty() {
                let existing_problems = self.host.validate(&config).problems;
                // A source that is already unavailable must not prevent a rollback.
                let source = |problem: &Problem| problem.path.keys().get(..4).map(<[_]>::to_vec);
                let already_broken_sources = existing_problems
                    .iter()
                    .filter(|problem| problem.severity == Severity::Error);
                let already_broken_sources: Vec<_> = already_broken_sources.map(source).collect();
                errors.retain(|error| !already_broken_sources.contains(&source(error)));
            }
            findings.extend(errors.into_iter().map(Finding::from));
            if findings.len() >= MAX_REPORTED_SOURCES {
                break;
            }
        }
        Ok(findings)
    }
}
