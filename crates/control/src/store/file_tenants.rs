//! Remembers the names that the configuration file has defined, so that a later tenant cannot take one by accident.
//!
//! Each name is a row of `sessions` that never expires and that no ticket can refer to, which earlier releases ignore. A new
//! table would make `pg_restore --clean` of an earlier dump fail.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_sql::row;

use super::ControlStore;
use super::audit::AuditRecord;
use crate::error::Result;

/// The state of a name that the file has defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileTenantState {
    Defined,
    Removed,
}

impl FileTenantState {
    /// Returns the value of the column `tenant`, which is not a valid name.
    fn stored(self) -> &'static str {
        match self {
            Self::Defined => ":defined",
            Self::Removed => ":removed",
        }
    }

    fn from_stored(text: &str) -> Option<Self> {
        [Self::Defined, Self::Removed]
            .into_iter()
            .find(|state| state.stored() == text)
    }
}

impl ControlStore {
    pub(crate) fn file_tenant(&self, name: &str) -> Result<Option<FileTenantState>> {
        let sql = "SELECT tenant FROM {sessions} WHERE id = ':' || $1";
        match self.database.query(sql, &[name.into()])?.first() {
            Some(row) => Ok(FileTenantState::from_stored(row.text(0)?)),
            None => Ok(None),
        }
    }

    /// Forgets a name within the caller's transaction.
    pub(super) fn forget_file_tenant(&self, name: &str) -> Result<()> {
        let sql = "DELETE FROM {sessions} WHERE id = ':' || $1";
        self.database.query(sql, &[name.into()]).map(drop)
    }

    /// Returns the names whose stored state differs from the file's, each with that stored state.
    fn outdated_file_tenants(
        &self,
        in_file: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Option<FileTenantState>>> {
        // A tenant that was removed under an earlier release is known only by its tokens.
        let with_tokens = "SELECT DISTINCT tenant, '' FROM {tokens} k WHERE tenant <> ''
            AND NOT EXISTS (SELECT 1 FROM {tenants} t WHERE t.name = k.tenant AND t.key_id <> '')";
        let recorded = "SELECT substr(id, 2), tenant FROM {sessions} WHERE id > ':' AND id < ';'";
        let mut states: BTreeMap<_, _> = in_file.iter().map(|name| (name.clone(), None)).collect();
        for sql in [with_tokens, recorded] {
            for row in self.database.query(sql, &[])? {
                states.insert(
                    row.text(0)?.to_owned(),
                    FileTenantState::from_stored(row.text(1)?),
                );
            }
        }
        states.retain(|name, state| *state != Some(state_in(in_file, name)));
        Ok(states)
    }

    /// Stores which names are in the file. A removed name that returns loses its tokens and sessions, unless it is among the
    /// names that this process had `before`: the process that reported its removal then had an older file.
    pub(crate) fn put_file_tenants(
        &self,
        in_file: &BTreeSet<String>,
        before: &BTreeSet<String>,
        revocation: impl Fn(&str) -> AuditRecord,
    ) -> Result<()> {
        if self.outdated_file_tenants(in_file)?.is_empty() {
            return Ok(());
        }
        let sql = "INSERT INTO {sessions} VALUES (':' || $1, $2, $3) ON CONFLICT (id) DO UPDATE SET tenant = $2";
        self.database.write(|| {
            for (name, stored) in self.outdated_file_tenants(in_file)? {
                if stored == Some(FileTenantState::Removed)
                    && !before.contains(&name)
                    && self.tenant(&name)?.state.is_deleted()
                {
                    if !self.tokens(Some(&name), "", 1)?.is_empty() {
                        self.add_audit(&revocation(&name))?;
                    }
                    self.revoke_credentials(&name)?;
                }
                self.database.query(
                    sql,
                    &row![&*name, state_in(in_file, &name).stored(), i64::MAX].0,
                )?;
            }
            Ok(())
        })
    }
}

fn state_in(in_file: &BTreeSet<String>, name: &str) -> FileTenantState {
    if in_file.contains(name) {
        FileTenantState::Defined
    } else {
        FileTenantState::Removed
    }
}
