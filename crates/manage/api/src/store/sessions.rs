//! The ids of the console's sessions and the portal's links that have not been ended or used.

use hookgate_sql::row;

use super::ControlStore;
use super::audit::AuditRecord;
use crate::error::Result;

/// The maximum number of expired rows that adding one removes.
const PRUNE_BATCH_SIZE: u64 = 100;

/// A session or a link.
pub(crate) struct SessionRow<'a> {
    pub id: &'a str,
    /// The only tenant that it gives access to, or nothing.
    pub tenant: &'a str,
    pub expires_at: u64,
}

impl ControlStore {
    pub(crate) fn has_session(&self, id: &str) -> Result<bool> {
        let sql = "SELECT id FROM {console_sessions} WHERE id = $1";
        Ok(!self.database.query(sql, &[id.into()])?.is_empty())
    }

    /// Adds a row in place of that of the link `replaces`. Returns `false`, and adds nothing, if the link has no row.
    pub(crate) fn add_session(
        &self,
        session: &SessionRow<'_>,
        replaces: Option<&str>,
        audit: Option<&AuditRecord>,
        now: u64,
    ) -> Result<bool> {
        self.database.write(|| {
            if let Some(link) = replaces {
                if !self.has_session(link)? {
                    // The result of an earlier commit may have been lost with its connection.
                    return self.has_session(session.id);
                }
                self.delete_session(link)?;
            }
            let prune_sql = "DELETE FROM {console_sessions} WHERE id IN (SELECT id FROM {console_sessions} WHERE expires_at <= $1 LIMIT $2)";
            self.database.query(prune_sql, &row![now, PRUNE_BATCH_SIZE].0)?;
            self.database.query(
                "INSERT INTO {console_sessions} VALUES ($1, $2, $3) ON CONFLICT DO NOTHING",
                &row![session.id, session.tenant, session.expires_at].0,
            )?;
            audit.map(|record| self.add_audit(record)).transpose()?;
            Ok(true)
        })
    }

    fn delete_session(&self, id: &str) -> Result<()> {
        let sql = "DELETE FROM {console_sessions} WHERE id = $1";
        self.database.query(sql, &[id.into()]).map(drop)
    }

    pub(crate) fn remove_session(&self, id: &str) -> Result<()> {
        self.database.write(|| self.delete_session(id))
    }

    /// Removes a tenant's rows within the caller's transaction.
    pub(super) fn delete_sessions_of(&self, tenant: &str) -> Result<()> {
        let sql = "DELETE FROM {console_sessions} WHERE tenant = $1";
        self.database.query(sql, &[tenant.into()]).map(drop)
    }

    pub(crate) fn remove_sessions_of(&self, tenant: &str, audit: &AuditRecord) -> Result<()> {
        self.database.write(|| {
            self.delete_sessions_of(tenant)?;
            self.add_audit(audit)
        })
    }
}
