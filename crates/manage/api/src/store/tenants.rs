//! The tenants, and the versions by which other processes find their changes.
//!
//! Writes are serialized, so versions become visible in order. A version is the time of the change, or the next free
//! number. A store that is restored from a backup therefore does not reuse versions, and its checksum gives it away.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_config::schema::SourceSettings;
use hookgate_sql::{Row, row};
use zeroize::Zeroizing;

use super::ControlStore;
use super::accounts::AccountChanges;
use super::audit::AuditRecord;
use crate::error::{ControlError, Result};
use crate::host::Host;
use crate::keys::Keyring;
use crate::model::document::{TenantConfig, TenantDocument};
use crate::model::former_accounts::FormerAccounts;
use crate::model::state::TenantState;
use crate::model::{migration, to_json};

/// The columns that [`TenantRow::from_row`] reads before the document.
const COLUMNS: &str = "t.name, t.version, t.state, t.updated_at, t.reserved_until, t.key_id, t.format, t.shared_sources";

/// The field of an audit record that shows that a new tenant has taken over from a tenant of the file.
pub(crate) const INHERIT_FIELD: &str = "inherit";

const UPSERT_SQL: &str = "
    INSERT INTO {tenants} VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, '') ON CONFLICT (name) DO UPDATE
    SET version = $2, state = $3, updated_at = $4, reserved_until = $5, key_id = $6, document = $7, format = $8, shared_sources = $9";

/// A summary of all tenants, which changes with each of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub version: u64,
    checksum: i64,
}

impl Head {
    /// Records that a tenant's version has changed. 0 stands for a tenant that does not exist.
    pub fn replace(&mut self, before: u64, after: u64) {
        let hash_version = |version: u64| version.wrapping_mul(0x9e37_79b9_7f4a_7c15).cast_signed();
        self.checksum ^= hash_version(before) ^ hash_version(after);
        self.version = self.version.max(after);
    }

    pub(super) fn from_row(row: &Row, column: usize) -> Result<Self> {
        Ok(Self {
            version: row.unsigned(column)?,
            checksum: row.int(column + 1)?,
        })
    }
}

/// A tenant as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TenantRow {
    pub name: String,
    /// 0 if the tenant has never been stored.
    pub version: u64,
    pub state: TenantState,
    pub updated_at: u64,
    /// The time until which the name of a deleted tenant cannot be used.
    pub reserved_until: u64,
    pub key_id: String,
    pub document: Vec<u8>,
    /// The format of the document.
    pub format: i64,
    /// The names of the document's shared sources, which need no key to be read.
    pub shared_sources: BTreeSet<String>,
    /// The display name to store together with this row. An empty one removes it. Reading a row does not set this field.
    pub new_display_name: Option<String>,
    /// The changes to the index of accounts, which are stored likewise.
    pub account_changes: AccountChanges,
}

impl TenantRow {
    /// Returns no accounts unless the tenant is deleted.
    pub(crate) fn former_accounts(&self) -> FormerAccounts {
        let document = self.state.is_deleted().then_some(&self.document);
        document
            .and_then(|document| serde_json::from_slice(document).ok())
            .unwrap_or_default()
    }

    /// Returns the row of a name that no tenant has had.
    pub fn for_unused_name(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            version: 0,
            state: TenantState::Deleted,
            updated_at: 0,
            reserved_until: 0,
            key_id: String::new(),
            document: Vec::new(),
            format: migration::FORMAT,
            shared_sources: BTreeSet::new(),
            new_display_name: None,
            account_changes: AccountChanges::default(),
        }
    }

    fn from_row(row: &Row) -> Result<Self> {
        Ok(Self {
            name: row.text(0)?.to_owned(),
            version: row.unsigned(1)?,
            state: TenantState::from_name(row.text(2)?).ok_or(ControlError::Damaged)?,
            updated_at: row.unsigned(3)?,
            reserved_until: row.unsigned(4)?,
            key_id: row.text(5)?.to_owned(),
            format: row.int(6)?,
            shared_sources: row.text(7)?.split_whitespace().map(Into::into).collect(),
            document: row.bytes(8).unwrap_or_default().to_vec(),
            new_display_name: None,
            account_changes: AccountChanges::default(),
        })
    }

    pub fn decrypt(&self, keys: &Keyring) -> Result<TenantDocument> {
        if self.state.is_deleted() {
            return Ok(TenantDocument::default());
        }
        let plaintext = keys.decrypt(&self.key_id, &self.name, &self.document)?;
        let document = match self.format {
            1 => migration::parse_format_1(&plaintext),
            _ => serde_json::from_slice(&plaintext),
        };
        document.map_err(|_| ControlError::Damaged)
    }

    /// Like [`Self::decrypt`], with the sources in the current format.
    pub fn open(&self, keys: &Keyring, host: &dyn Host) -> Result<TenantDocument> {
        let document = self.decrypt(keys)?;
        Ok(document.migrate_sources(|source| host.migrate_source(source)))
    }

    pub fn encrypt(&mut self, keys: &Keyring, document: &TenantDocument) -> Result<()> {
        self.format = if document.has_unmigrated_sources {
            1
        } else {
            migration::FORMAT
        };
        self.shared_sources = document.shared_sources();
        self.encrypt_bytes(
            keys,
            Zeroizing::new(to_json(document).to_string()).as_bytes(),
        )
    }

    /// Encrypts the document with the first key, without parsing it.
    pub fn reencrypt(&mut self, keys: &Keyring) -> Result<()> {
        let plaintext = keys.decrypt(&self.key_id, &self.name, &self.document)?;
        self.encrypt_bytes(keys, &plaintext)
    }

    fn encrypt_bytes(&mut self, keys: &Keyring, plain: &[u8]) -> Result<()> {
        self.document = keys.encrypt(&self.name, plain)?;
        keys.primary_id().clone_into(&mut self.key_id);
        Ok(())
    }
}

impl ControlStore {
    /// Returns the head, and a number that changes with the plugins.
    pub(crate) fn head(&self) -> Result<(Head, u64)> {
        self.header().map(|header| (header.head, header.plugins))
    }

    pub(super) fn put_head(&self, head: Head) -> Result<()> {
        let sql = "UPDATE {head} SET version = $1, checksum = $2";
        self.database
            .query(sql, &row![head.version, head.checksum].0)
            .map(drop)
    }

    /// Returns the tenants that have changed after a version, and the head at the same instant. Without such a tenant, the
    /// head is that of an empty store.
    pub(crate) fn changes(&self, after: u64) -> Result<(Head, Vec<TenantRow>)> {
        let sql = format!(
            "SELECT {COLUMNS}, t.document, h.version, h.checksum FROM {{tenants}} t, {{head}} h WHERE t.version > $1"
        );
        let rows = self.database.query(&sql, &[after.into()])?;
        let head = rows.first().map(|row| Head::from_row(row, 9)).transpose()?;
        Ok((
            head.unwrap_or_default(),
            rows.iter()
                .map(TenantRow::from_row)
                .collect::<Result<_>>()?,
        ))
    }

    fn select_tenants(&self, rest: &str, parameters: &Row) -> Result<Vec<TenantRow>> {
        let rows = self
            .database
            .query(&format!("SELECT {COLUMNS}{rest}"), &parameters.0)?;
        rows.iter().map(TenantRow::from_row).collect()
    }

    pub(crate) fn tenant(&self, name: &str) -> Result<TenantRow> {
        let tenant_row = self
            .select_tenants(", t.document FROM {tenants} t WHERE name = $1", &row![name])?
            .pop();
        Ok(tenant_row.unwrap_or_else(|| TenantRow::for_unused_name(name)))
    }

    /// Returns the settings of a tenant, unless it does not exist or has been deleted. `migrate_source` is as in
    /// [`crate::Host`].
    pub fn tenant_config(
        &self,
        name: &str,
        keys: &Keyring,
        migrate_source: impl Fn(&mut SourceSettings) -> bool,
    ) -> Result<Option<TenantConfig>> {
        let row = self.tenant(name)?;
        if row.state.is_deleted() {
            return Ok(None);
        }
        Ok(Some(
            row.decrypt(keys)?
                .migrate_sources(migrate_source)
                .to_config(name),
        ))
    }

    /// Lists tenants by name, without their documents and without those that have been deleted completely.
    pub(crate) fn tenants(&self, after: &str, limit: u64) -> Result<Vec<TenantRow>> {
        let sql_suffix =
            " FROM {tenants} t WHERE name > $1 AND state <> 'deleted' ORDER BY name LIMIT $2";
        self.select_tenants(sql_suffix, &row![after, limit])
    }

    /// Lists the tenants that are encrypted with another key than this one, by name.
    pub(crate) fn tenants_with_other_keys(
        &self,
        key_id: &str,
        after: &str,
        limit: u64,
    ) -> Result<Vec<TenantRow>> {
        let rest = ", t.document FROM {tenants} t WHERE name > $1 AND key_id NOT IN ('', $2) ORDER BY name LIMIT $3";
        self.select_tenants(rest, &row![after, key_id, limit])
    }

    /// Returns the number of tenants that each key encrypts, by the key's id.
    pub fn tenants_by_key(&self) -> Result<BTreeMap<String, u64>> {
        let rows = self.database.query(
            "SELECT key_id, count(*) FROM {tenants} WHERE key_id <> '' GROUP BY key_id",
            &[],
        )?;
        rows.iter()
            .map(|row| Ok((row.text(0)?.to_owned(), row.unsigned(1)?)))
            .collect()
    }

    /// Returns whether a tenant has a destination of this name.
    pub fn has_destination(&self, keys: &Keyring, tenant: &str, name: &str) -> Result<bool> {
        let document = self.tenant(tenant)?.decrypt(keys)?;
        Ok(document.destinations.contains_key(name))
    }

    /// Calls `visit` with the name and the document of each tenant that these keys decrypt.
    pub(super) fn for_each_document(
        &self,
        keys: &Keyring,
        mut visit: impl FnMut(&str, TenantDocument),
    ) -> Result<()> {
        const PAGE_SIZE: u64 = 200;
        let mut cursor = String::new();
        loop {
            let rows = self.tenants_with_other_keys("", &cursor, PAGE_SIZE)?;
            let Some(last) = rows.last() else {
                return Ok(());
            };
            cursor.clone_from(&last.name);
            for row in &rows {
                if let Ok(document) = row.decrypt(keys) {
                    visit(&row.name, document);
                }
            }
        }
    }

    /// Returns each readable tenant that is assigned to a separate queue, with that queue's name.
    pub fn separate_queues(&self, keys: &Keyring) -> Result<Vec<(String, String)>> {
        let mut assignments = Vec::new();
        self.for_each_document(keys, |tenant, document| {
            let queue = document.queue.and_then(|queue| queue.current.queue);
            assignments.extend(queue.map(|queue| (tenant.to_owned(), queue)));
        })?;
        Ok(assignments)
    }

    /// Returns the names of the tenants that have not been deleted.
    pub fn tenant_names(&self) -> Result<Vec<String>> {
        let rows = self.tenants("", u64::MAX)?.into_iter();
        Ok(rows
            .filter(|row| !row.state.is_deleted())
            .map(|row| row.name)
            .collect())
    }

    /// Stores each tenant whose stored version is still that of its row and whose new accounts are free, and the audit record
    /// if there is any such tenant. Returns their number. Creating or deleting a tenant revokes all tokens and sessions for its name, unless the audit
    /// record has the field [`INHERIT_FIELD`].
    pub(crate) fn put_tenants(&self, rows: &[TenantRow], audit: &AuditRecord) -> Result<usize> {
        self.database.write(|| {
            let mut head = self.head()?.0;
            let mut written_count = 0;
            for row in rows {
                let old_row = self
                    .select_tenants(" FROM {tenants} t WHERE name = $1", &row![&*row.name])?
                    .pop();
                let old_row = old_row.unwrap_or_else(|| TenantRow::for_unused_name(&row.name));
                if old_row.version != row.version
                    || !self.put_accounts(&row.name, &row.account_changes)?
                {
                    continue;
                }
                if old_row.state.is_deleted() != row.state.is_deleted()
                    || row.state == TenantState::Deleting
                {
                    self.forget_file_tenant(&row.name)?;
                    self.unbind_accounts_of(&row.name)?;
                    if !audit.fields.iter().any(|field| field == INHERIT_FIELD) {
                        self.revoke_credentials(&row.name)?;
                    }
                }
                head.replace(old_row.version, audit.at.0.max(head.version + 1));
                self.upsert(row, head.version)?;
                if let Some(display_name) = &row.new_display_name {
                    self.put_display_name(&row.name, display_name)?;
                } else if old_row.state.is_deleted() || row.state.is_deleted() {
                    self.put_display_name(&row.name, "")?;
                }
                written_count += 1;
            }
            if written_count > 0 {
                self.put_head(head)?;
                self.add_audit(audit)?;
            }
            Ok(written_count)
        })
    }

    /// Removes a tenant's tokens and sessions within the caller's transaction.
    pub(super) fn revoke_credentials(&self, tenant: &str) -> Result<()> {
        self.database
            .query("DELETE FROM {tokens} WHERE tenant = $1", &[tenant.into()])?;
        self.delete_sessions_of(tenant)
    }

    pub(super) fn upsert(&self, row: &TenantRow, version: u64) -> Result<()> {
        let values = row![
            &*row.name,
            version,
            row.state.name(),
            row.updated_at,
            row.reserved_until,
            &*row.key_id,
            row.document.clone(),
            row.format,
            &*row
                .shared_sources
                .iter()
                .cloned()
                .collect::<Vec<_>>()
                .join(" ")
        ];
        self.database.query(UPSERT_SQL, &values.0).map(drop)
    }

    /// Writes tenants to a snapshot with their versions, and removes those that have no row.
    pub(crate) fn copy_tenants<'a>(
        &self,
        store_id: &str,
        tenants: impl Iterator<Item = (&'a str, Option<&'a TenantRow>)>,
    ) -> Result<()> {
        self.database.write(|| {
            self.database
                .query("UPDATE {head} SET store_id = $1", &row![store_id].0)?;
            for (name, row) in tenants {
                match row {
                    Some(row) => self.upsert(row, row.version)?,
                    None => drop(
                        self.database
                            .query("DELETE FROM {tenants} WHERE name = $1", &[name.into()])?,
                    ),
                }
            }
            Ok(())
        })
    }
}
