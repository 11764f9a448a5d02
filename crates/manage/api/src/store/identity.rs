//! Reads and writes the store's id, and the stores that it replaces.

use hookgate_sql::row;

use super::ControlStore;
use super::audit::AuditRecord;
use super::tenants::Head;
use crate::error::{ControlLoss, Result};
use crate::keys::random_hex;

/// The id of a control store, as `RANDOM-CREATED_AT-ADOPTED_VERSION`. It is empty until a process has assigned it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ControlId(pub String);

impl ControlId {
    pub fn new(now: u64, version: u64) -> Result<Self> {
        Ok(Self(format!("{}-{now}-{version}", random_hex::<16>()?)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn numeric_part(&self, index: usize) -> u64 {
        let part = self.0.split('-').nth(index);
        part.and_then(|part| part.parse().ok()).unwrap_or(0)
    }

    pub fn created_at(&self) -> u64 {
        self.numeric_part(1)
    }

    /// Returns the version that the store had when it got this id. No backup without the id has a later one.
    pub fn adopted_version(&self) -> u64 {
        self.numeric_part(2)
    }
}

/// The row of the table `head`.
#[derive(Default)]
pub(crate) struct StoreHeader {
    pub head: Head,
    /// A number that changes with the plugins.
    pub plugins: u64,
    pub id: ControlId,
    replaces: String,
    replaces_before: u64,
}

impl StoreHeader {
    /// Returns whether an operator has accepted this store in place of another.
    pub fn replaces(&self, lost: &ControlId) -> bool {
        let mut replaced_ids = self.replaces.split_whitespace();
        lost.created_at() < self.replaces_before
            || replaced_ids.any(|id| lost.is_empty() || id == lost.0)
    }
}

impl ControlStore {
    pub(crate) fn header(&self) -> Result<StoreHeader> {
        let sql =
            "SELECT version, checksum, plugins, store_id, replaces, replaces_before FROM {head}";
        let row = self.database.query(sql, &[])?.pop();
        let row = row.ok_or(ControlLoss::Incomplete)?;
        let head = Head::from_row(&row, 0)?;
        Ok(StoreHeader {
            head,
            plugins: row.unsigned(2)?,
            id: ControlId(row.text(3)?.to_owned()),
            replaces: row.text(4)?.to_owned(),
            replaces_before: row.unsigned(5)?,
        })
    }

    /// Like [`Self::header`], but fails if only the head or only the tenants have been restored.
    pub(crate) fn consistent_header(&self) -> Result<StoreHeader> {
        // One statement on both tables could deadlock with a restore. The first tenant may be created between the two.
        for _ in 0..2 {
            let header = self.header()?;
            if self.has_rows("{tenants}")? == (header.head.version > 0) {
                return Ok(header);
            }
        }
        Err(ControlLoss::Incomplete.into())
    }

    fn has_rows(&self, table: &str) -> Result<bool> {
        let sql = format!("SELECT CAST(1 AS BIGINT) FROM {table} LIMIT 1");
        Ok(!self.database.query(&sql, &[])?.is_empty())
    }

    /// Returns whether anything has ever been changed in the store that `header` was read from.
    pub(crate) fn is_used(&self, header: &StoreHeader) -> Result<bool> {
        if header.head.version > 0 {
            return Ok(true);
        }
        // The audit records may be those of a store that has been restored since then.
        Ok(self.has_rows("{audit}")? && self.header()?.id == header.id)
    }

    /// Returns the name and version of each tenant, including the deleted ones.
    pub(crate) fn tenant_versions(&self) -> Result<Vec<(String, u64)>> {
        let rows = self
            .database
            .query("SELECT name, version FROM {tenants}", &[])?;
        rows.iter()
            .map(|row| Ok((row.text(0)?.to_owned(), row.unsigned(1)?)))
            .collect()
    }

    /// Sets the id, unless another process has been faster.
    pub(crate) fn assign_id(&self, id: &ControlId) -> Result<()> {
        let sql = "UPDATE {head} SET store_id = $1 WHERE store_id = ''";
        self.database
            .write(|| self.database.query(sql, &row![&*id.0].0).map(drop))
    }

    /// Makes this store, with the tenants that it has, replace the `lost` ones, or any earlier store if there are none.
    pub(crate) fn replace_lost(&self, lost: &[&str], audit: &AuditRecord) -> Result<()> {
        let now = audit.at.0;
        self.database.write(|| {
            self.database.batch(
                "INSERT INTO {head} (id, version, checksum) VALUES (1, 0, 0) ON CONFLICT DO NOTHING",
            )?;
            let mut header = self.header()?;
            let mut head = Head::default();
            for (_, version) in self.tenant_versions()? {
                head.replace(0, version);
            }
            let mut replaced_ids: Vec<_> = header.replaces.split_whitespace().collect();
            replaced_ids.extend(lost);
            // Under its old id, a store without tenants would still count as emptied.
            let id = if header.id.is_empty() || head.version == 0 {
                replaced_ids.push(&header.id.0);
                ControlId::new(now, head.version)?
            } else {
                header.id.clone()
            };
            if lost.is_empty() {
                header.replaces_before = now + 1;
            }
            self.database.query(
                "UPDATE {head} SET store_id = $1, replaces = $2, replaces_before = $3",
                &row![&*id.0, &*replaced_ids.join(" "), header.replaces_before].0,
            )?;
            self.put_head(head)?;
            self.add_audit(audit)
        })
    }
}
