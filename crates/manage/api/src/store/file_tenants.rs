//! Remembers the names that the configuration file has defined, so that a later tenant cannot take one by accident.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_sql::{Row, row};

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
    /// Reads the columns `is_defined` and `final_at`, which follow the name.
    fn from_row(row: &Row) -> Result<Self> {
        let final_at = row.unsigned(2)?;
        Ok(if row.int(1)? == 0 {
            Self::Removed { final_at }
        } else {
            Self::Defined
        })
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
                // No gateway has recorded the name, so one may still have it.
                u64::MAX
            };
        FileTenantState::Removed { final_at }
    }
}

impl ControlStore {
    pub(crate) fn file_tenant(&self, name: &str) -> Result<Option<FileTenantState>> {
        let sql = "SELECT name, is_defined, final_at FROM {file_tenants} WHERE name = $1";
        let rows = self.database.query(sql, &[name.into()])?;
        rows.first().map(FileTenantState::from_row).transpose()
    }

    /// Forgets a name within the caller's transaction.
    pub(super) fn forget_file_tenant(&self, name: &str) -> Result<()> {
        let sql = "DELETE FROM {file_tenants} WHERE name = $1";
        self.database.query(sql, &[name.into()]).map(drop)
    }

    /// Returns the names whose stored state differs from the file's, each with that stored state.
    fn outdated_file_tenants(
        &self,
        in_file: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Option<FileTenantState>>> {
        // A tenant that was removed before any gateway recorded it is known only by its tokens.
        let token_tenants_sql = "SELECT DISTINCT tenant FROM {tokens} k WHERE tenant <> ''
            AND NOT EXISTS (SELECT 1 FROM {tenants} t WHERE t.name = k.tenant AND t.key_id <> '')";
        let recorded_tenants_sql = "SELECT name, is_defined, final_at FROM {file_tenants}";
        let mut states: BTreeMap<_, _> = in_file.iter().map(|name| (name.clone(), None)).collect();
        for row in self.database.query(token_tenants_sql, &[])? {
            states.insert(row.text(0)?.to_owned(), None);
        }
        for row in self.database.query(recorded_tenants_sql, &[])? {
            states.insert(
                row.text(0)?.to_owned(),
                Some(FileTenantState::from_row(&row)?),
            );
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
        let sql = "INSERT INTO {file_tenants} VALUES ($1, $2, $3) ON CONFLICT (name) DO UPDATE SET is_defined = $2, final_at = $3";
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
                let values = match names.next_state(&name, stored) {
                    FileTenantState::Defined => row![&*name, 1_i64, 0_i64],
                    FileTenantState::Removed { final_at } => row![&*name, 0_i64, final_at],
                };
                self.database.query(sql, &values.0)?;
            }
            Ok(())
        })
    }
}
