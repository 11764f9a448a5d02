//! The uploaded plugins and presets. A file is identified by its digest, which is checked whenever the file is read.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use hookgate_config::schema::api::Timestamp;
use hookgate_sql::{Row, row};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ControlStore;
use super::audit::AuditRecord;
use crate::error::{ControlError, Result};

/// The size of the parts in which a file is stored, so that no statement takes long.
const FILE_PART_SIZE: usize = 1 << 20;

/// The number of versions that are kept of each plugin.
const KEPT_VERSIONS: usize = 10;

const UPSERT_SQL: &str = "INSERT INTO {plugins} VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT (digest) DO UPDATE SET activation = $7";

/// One uploaded file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PluginVersion {
    /// The file's SHA-256, in hexadecimal.
    pub digest: String,
    /// The version in its manifest.
    pub version: String,
    /// For a preset: the plugin on which it is based.
    pub base: Option<String>,
    /// The size in bytes.
    pub size: u64,
    /// The time at which the file was first uploaded.
    pub uploaded_at: Timestamp,
}

pub(crate) fn digest_of(content: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, content).as_ref())
}

fn version_from_row(row: &Row) -> Result<PluginVersion> {
    Ok(PluginVersion {
        digest: row.text(1)?.to_owned(),
        version: row.text(2)?.to_owned(),
        base: Some(row.text(3)?.to_owned()).filter(|base| !base.is_empty()),
        size: row.unsigned(4)?,
        uploaded_at: Timestamp(row.unsigned(5)?),
    })
}

impl ControlStore {
    /// Returns the versions of each plugin. The one in use is first, and the others follow from the most recently used.
    pub(crate) fn plugin_versions(&self) -> Result<BTreeMap<String, Vec<PluginVersion>>> {
        let sql = "SELECT name, digest, version, base, size, uploaded_at FROM {plugins} ORDER BY activation DESC";
        let mut plugins = BTreeMap::<_, Vec<_>>::new();
        for row in self.database.query(sql, &[])? {
            let versions = plugins.entry(row.text(0)?.to_owned()).or_default();
            versions.push(version_from_row(&row)?);
        }
        Ok(plugins)
    }

    /// Returns the version in use of each plugin.
    pub fn plugins(&self) -> Result<BTreeMap<String, PluginVersion>> {
        let all_versions = self.plugin_versions()?.into_iter();
        Ok(all_versions
            .filter_map(|(name, versions)| Some((name, versions.into_iter().next()?)))
            .collect())
    }

    /// Returns the version in use of an uploaded plugin.
    pub fn plugin_file(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let version = self.plugins()?.remove(name);
        version
            .map(|version| self.plugin_content(&version.digest))
            .transpose()
    }

    pub(crate) fn plugin_content(&self, digest: &str) -> Result<Vec<u8>> {
        let sql = "SELECT content FROM {plugin_parts} WHERE digest = $1 AND part = $2";
        let mut content = Vec::new();
        for part in 0_i64.. {
            match self.database.query(sql, &row![digest, part].0)?.first() {
                Some(row) => content.extend_from_slice(row.bytes(0)?),
                None => break,
            }
        }
        if digest_of(&content) == digest {
            Ok(content)
        } else {
            Err(ControlError::DamagedPlugin(digest.to_owned()))
        }
    }

    /// Puts a version in use, or removes all versions, unless the digest in use is no longer `expected`. Returns whether it was.
    pub(crate) fn put_plugin(
        &self,
        name: &str,
        file: Option<(&PluginVersion, &[u8])>,
        expected: Option<&str>,
        audit: &AuditRecord,
    ) -> Result<bool> {
        self.database.write(|| {
            if self.plugins()?.get(name).map(|version| &*version.digest) != expected {
                return Ok(false);
            }
            self.replace_plugin(name, file, KEPT_VERSIONS, audit.at.0)?;
            self.add_audit(audit).map(|()| true)
        })
    }

    /// Writes a plugin to a snapshot, or removes it.
    pub(crate) fn copy_plugin(
        &self,
        name: &str,
        file: Option<(&PluginVersion, &[u8])>,
    ) -> Result<()> {
        self.database
            .write(|| self.replace_plugin(name, file, 1, 0))
    }

    fn replace_plugin(
        &self,
        name: &str,
        file: Option<(&PluginVersion, &[u8])>,
        kept: usize,
        now: u64,
    ) -> Result<()> {
        let run = |sql, values: Row| self.database.query(sql, &values.0).map(drop);
        let activation = now.max(self.head()?.1 + 1);
        run("UPDATE {head} SET plugins = $1", row![activation])?;
        if let Some((version, content)) = file {
            let digest = version.digest.as_str();
            run("DELETE FROM {plugin_parts} WHERE digest = $1", row![digest])?;
            for (part, bytes) in (0_i64..).zip(content.chunks(FILE_PART_SIZE)) {
                run(
                    "INSERT INTO {plugin_parts} VALUES ($1, $2, $3)",
                    row![digest, part, bytes.to_vec()],
                )?;
            }
            let base = version.base.as_deref().unwrap_or_default();
            run(
                UPSERT_SQL,
                row![
                    digest,
                    name,
                    &*version.version,
                    base,
                    version.size,
                    version.uploaded_at.0,
                    activation
                ],
            )?;
        }
        let versions = self.plugin_versions()?.remove(name).unwrap_or_default();
        for old in versions.iter().skip(file.map_or(0, |_| kept)) {
            run(
                "DELETE FROM {plugin_parts} WHERE digest = $1",
                row![&*old.digest],
            )?;
            run(
                "DELETE FROM {plugins} WHERE digest = $1",
                row![&*old.digest],
            )?;
        }
        Ok(())
    }
}
