//! The audit log. A record is written in the transaction of its change, and names settings but never their values.

use std::ops::Range;

use hookgate_config::schema::api::Timestamp;
use hookgate_sql::{Location, Row, row};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ControlStore;
use crate::error::{ControlError, Result};

/// The maximum number of expired records that one change removes.
const PRUNE_BATCH_SIZE: u64 = 100;

/// One change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditRecord {
    /// Later changes have higher ids.
    pub id: u64,
    /// The time of the change.
    pub at: Timestamp,
    /// The id of the token that made the change, or `command` for a command that ran beside the configuration file.
    pub token: String,
    /// That token's name, or the name of the command's user.
    pub token_name: String,
    /// The kind of change, such as `create`, `update`, `delete`, `rotate` or `pause`.
    pub action: String,
    /// The tenant that the change concerns.
    pub tenant: Option<String>,
    /// The object's path after `/api/v1/`.
    pub object: String,
    /// The names of the fields that changed.
    pub fields: Vec<String>,
    /// What else identifies the change, such as a tenant's new state, a token's name or the keys of a retry. It may be empty.
    pub detail: String,
    /// Writing this record removes records from before this time.
    #[serde(skip)]
    pub keeps_since: u64,
}

fn record_from_row(row: &Row) -> Result<AuditRecord> {
    Ok(AuditRecord {
        id: row.unsigned(0)?,
        at: Timestamp(row.unsigned(1)?),
        token: row.text(2)?.to_owned(),
        token_name: row.text(3)?.to_owned(),
        action: row.text(4)?.to_owned(),
        tenant: Some(row.text(5)?.to_owned()).filter(|tenant| !tenant.is_empty()),
        object: row.text(6)?.to_owned(),
        fields: row.text(7)?.split_whitespace().map(str::to_owned).collect(),
        detail: row.text(8)?.to_owned(),
        keeps_since: 0,
    })
}

/// A change that a command has made beside the configuration file, without a token.
pub struct CommandRecord<'a> {
    /// The name of the command's user. It is not verified.
    pub who: &'a str,
    /// The kind of change.
    pub action: &'a str,
    /// The tenant that the change concerns.
    pub tenant: Option<&'a str>,
    /// The object's path in the API, below the tenant if there is one.
    pub object: &'a str,
    /// See [`AuditRecord::detail`].
    pub detail: &'a str,
}

impl CommandRecord<'_> {
    /// Adds records to the audit log, unless no gateway has created the store yet. This function blocks.
    pub fn write_all(records: &[Self], location: &Location, now: u64) -> Result<()> {
        let Some(store) = ControlStore::open_existing(location)? else {
            return Ok(());
        };
        let store = store.into_writable()?;
        records
            .iter()
            .try_for_each(|record| store.put_audit(&record.at(now)))
    }

    fn at(&self, now: u64) -> AuditRecord {
        let prefix = self.tenant.map(|tenant| format!("tenants/{tenant}/"));
        AuditRecord {
            id: 0,
            at: Timestamp(now),
            token: "command".into(),
            token_name: self.who.into(),
            action: self.action.into(),
            tenant: self.tenant.map(Into::into),
            object: prefix.unwrap_or_default() + self.object,
            fields: Vec::new(),
            detail: self.detail.into(),
            keeps_since: 0,
        }
    }
}

impl ControlStore {
    /// Adds a record in a transaction of its own.
    pub(crate) fn put_audit(&self, record: &AuditRecord) -> Result<()> {
        self.database.write(|| self.add_audit(record))
    }

    /// Adds a record with a new id, within the caller's transaction.
    pub(super) fn add_audit(&self, record: &AuditRecord) -> Result<()> {
        let last_id = self
            .database
            .query("SELECT coalesce(max(id), 0) FROM {audit}", &[])?;
        let last_id: u64 = last_id.first().ok_or(ControlError::Damaged)?.unsigned(0)?;
        let values = row![
            record.at.0.max(last_id + 1),
            record.at.0,
            &*record.token,
            &*record.token_name,
            &*record.action,
            record.tenant.as_deref().unwrap_or_default(),
            &*record.object,
            &*record.fields.join(" "),
            // PostgreSQL cannot store this character.
            &*record.detail.replace('\0', "\u{fffd}"),
        ];
        self.database.query(
            "INSERT INTO {audit} VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)",
            &values.0,
        )?;
        let prune_sql = "DELETE FROM {audit} WHERE id IN (SELECT id FROM {audit} WHERE id < $1 ORDER BY id LIMIT $2)";
        self.database
            .query(prune_sql, &row![record.keeps_since, PRUNE_BATCH_SIZE].0)
            .map(drop)
    }

    /// Lists all records of a period, or those of one tenant, whose ids are below `before`. The newest is first.
    pub(crate) fn audit(
        &self,
        tenant: Option<&str>,
        period: Range<u64>,
        before: u64,
        limit: u64,
    ) -> Result<Vec<AuditRecord>> {
        let tenant_condition = if tenant.is_some() {
            "tenant = $1"
        } else {
            "$1 = ''"
        };
        let sql = format!(
            "SELECT id, happened_at, token, token_name, action, tenant, object, fields, detail FROM {{audit}}
             WHERE {tenant_condition} AND id < $2 AND id >= $4 AND happened_at >= $4 AND happened_at < $5 ORDER BY id DESC LIMIT $3"
        );
        let rows = self.database.query(
            &sql,
            &row![
                tenant.unwrap_or_default(),
                before,
                limit,
                period.start,
                period.end
            ]
            .0,
        )?;
        rows.iter().map(record_from_row).collect()
    }
}
