//! Remembers the names that the configuration file has defined, so that a later tenant cannot take one by accident.
//!
//! Each name is a row of `sessions` that never expires and that no ticket can refer to, which earlier releases ignore. A new
//! table would make `pg_restore --clean` of an earlier dump fail.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_sql::row;

use super::ControlStore;
use super::audit::AuditRecord;
use crate::error::Result;

/// How long a name keeps its credentials after a removal that is not certain. A gateway that still has the name records it
/// again much sooner.
const GRACE_PERIOD_MS: u64 = 60 * 60 * 1000;

/// The state of a name that the file has defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileTenantState {
    Defined,
    /// The name loses its credentials if it returns at `final_at` or later.
    Removed {
        final_at: u64,
    },
}

impl FileTenantState {
    /// Returns the value of the column `tenant`, which is not a valid name.
    fn to_column_value(self) -> String {
        match self {
            Self::Defined => ":defined".to_owned(),
            Self::Removed { final_at } => format!(":removed:{final_at}"),
        }
    }

    fn from_column_value(text: &str) -> Option<Self> {
        if text == ":defined" {
            return Some(Self::Defined);
        }
        let final_at = text.strip_prefix(":removed:")?.parse().ok()?;
        Some(Self::Removed { final_at })
    }
}

/// The tenants of one gateway's file. Other gateways may have other files, as during a rolling deployment.
pub(crate) struct FileNames<'a> {
    pub current: &'a BTreeSet<String>,
    /// The names that this process has last recorded, or `None` at its start.
    pub before: Option<&'a BTreeSet<String>>,
    /// Whether the store is a database server, which other machines may use.
    pub is_shared: bool,
    pub now: u64,
}

impl FileNames<'_> {
    fn previously_contained(&self, name: &str) -> bool {
        self.before.is_some_and(|before| before.contains(name))
    }

    /// Returns the state that replaces an outdated one.
    fn next_state(&self, name: &str, stored: Option<FileTenantState>) -> FileTenantState {
        if self.current.contains(name) {
            return FileTenantState::Defined;
        }
        let final_at =
            if self.previously_contained(name) || (self.before.is_none() && !self.is_shared) {
                0
            } else if stored.is_some() {
                self.now + GRACE_PERIOD_MS
            } else {
                // A gateway of an earlier release may have the name, and would never record it.
                u64::MAX
            };
        FileTenantState::Removed { final_at }
    }
}

impl ControlStore {
    pub(crate) fn file_tenant(&self, name: &str) -> Result<Option<FileTenantState>> {
        let sql = "SELECT tenant FROM {sessions} WHERE id = ':' || $1";
        match self.database.query(sql, &[name.into()])?.first() {
            Some(row) => Ok(FileTenantState::from_column_value(row.text(0)?)),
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
        let token_tenants_sql = "SELECT DISTINCT tenant, '' FROM {tokens} k WHERE tenant <> ''
            AND NOT EXISTS (SELECT 1 FROM {tenants} t WHERE t.name = k.tenant AND t.key_id <> '')";
        let recorded_tenants_sql =
            "SELECT substr(id, 2), tenant FROM {sessions} WHERE id > ':' AND id < ';'";
        let mut states: BTreeMap<_, _> = in_file.iter().map(|name| (name.clone(), None)).collect();
        for sql in [token_tenants_sql, recorded_tenants_sql] {
            for row in self.database.query(sql, &[])? {
                states.insert(
                    row.text(0)?.to_owned(),
                    FileTenantState::from_column_value(row.text(1)?),
                );
            }
        }
        states.retain(|name, state| match state {
            Some(FileTenantState::Defined) => !in_file.contains(name),
            Some(FileTenantState::Removed { .. }) => in_file.contains(name),
            None => true,
        });
        Ok(states)
    }

    /// Stores which names are in the file. A name that returns after its removal has become final loses its tokens and
    /// sessions, unless this process has had it all the time.
    pub(crate) fn put_file_tenants(
        &self,
        names: &FileNames<'_>,
        revocation: impl Fn(&str) -> AuditRecord,
    ) -> Result<()> {
        if self.outdated_file_tenants(names.current)?.is_empty() {
            return Ok(());
        }
        let sql = "INSERT INTO {sessions} VALUES (':' || $1, $2, $3) ON CONFLICT (id) DO UPDATE SET tenant = $2";
        self.database.write(|| {
            for (name, stored) in self.outdated_file_tenants(names.current)? {
                if let Some(FileTenantState::Removed { final_at }) = stored
                    && final_at <= names.now
                    && !names.previously_contained(&name)
                    && self.tenant(&name)?.state.is_deleted()
                {
                    if !self.tokens(Some(&name), "", 1)?.is_empty() {
                        self.add_audit(&revocation(&name))?;
                    }
                    self.revoke_credentials(&name)?;
                }
                let state = names.next_state(&name, stored).to_column_value();
                self.database
                    .query(sql, &row![&*name, &*state, i64::MAX].0)?;
            }
            Ok(())
        })
    }
}
