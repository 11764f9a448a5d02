//! The tokens, of which only digests are stored.

use std::collections::HashMap;

use hookgate_config::schema::api::Timestamp;
use hookgate_sql::{Row, Value, row};
use serde::Serialize;
use utoipa::ToSchema;

use super::ControlStore;
use super::audit::AuditRecord;
use crate::access::Role;
use crate::error::{ControlError, Result};
use crate::keys::TokenDigest;
use crate::model::state::TenantState;

const COLUMNS: &str = "k.id, k.name, k.role, k.tenant, k.created_at, k.expires_at";

/// The maximum number of digests in one statement.
const MAX_DIGESTS: usize = 500;

/// A token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Token {
    /// The id by which the token is revoked, and by which the audit log names it.
    pub id: String,
    /// A label for people.
    pub name: String,
    pub role: Role,
    /// The tenant of a token with the role `tenant`.
    pub tenant: Option<String>,
    pub created_at: Timestamp,
    pub expires_at: Option<Timestamp>,
}

fn token_from_row(row: &Row) -> Result<Token> {
    Ok(Token {
        id: row.text(0)?.to_owned(),
        name: row.text(1)?.to_owned(),
        role: Role::from_name(row.text(2)?).ok_or(ControlError::Damaged)?,
        tenant: Some(row.text(3)?.to_owned()).filter(|tenant| !tenant.is_empty()),
        created_at: Timestamp(row.unsigned(4)?),
        expires_at: Timestamp::optional(row.unsigned(5)?),
    })
}

impl ControlStore {
    /// Returns the token with this digest, and the state of its tenant if the store has that tenant.
    pub(crate) fn token_by_digest(
        &self,
        digest: TokenDigest,
    ) -> Result<Option<(Token, Option<TenantState>)>> {
        let sql = format!(
            "SELECT {COLUMNS}, coalesce(t.state, '') FROM {{tokens}} k LEFT JOIN {{tenants}} t ON t.name = k.tenant WHERE k.digest = $1"
        );
        let rows = self.database.query(&sql, &[digest.0.to_vec().into()])?;
        rows.first()
            .map(|row| Ok((token_from_row(row)?, TenantState::from_name(row.text(6)?))))
            .transpose()
    }

    /// Returns the column `tenant` of the tokens with these digests.
    pub(crate) fn token_owners(
        &self,
        digests: &[TokenDigest],
    ) -> Result<HashMap<TokenDigest, String>> {
        let mut owners = HashMap::new();
        for chunk in digests.chunks(MAX_DIGESTS) {
            let placeholders: Vec<_> = (1..=chunk.len()).map(|n| format!("${n}")).collect();
            let sql = format!(
                "SELECT digest, tenant FROM {{tokens}} WHERE digest IN ({})",
                placeholders.join(", ")
            );
            let values: Vec<Value> = chunk
                .iter()
                .map(|digest| digest.0.to_vec().into())
                .collect();
            for row in self.database.query(&sql, &values)? {
                let digest =
                    <[u8; 32]>::try_from(row.bytes(0)?).map_err(|_| ControlError::Damaged)?;
                owners.insert(TokenDigest(digest), row.text(1)?.to_owned());
            }
        }
        Ok(owners)
    }

    pub(crate) fn token(&self, id: &str) -> Result<Option<Token>> {
        let rows = self.database.query(
            &format!("SELECT {COLUMNS} FROM {{tokens}} k WHERE id = $1"),
            &[id.into()],
        )?;
        rows.first().map(token_from_row).transpose()
    }

    /// Returns the digest of the token with this id.
    pub(crate) fn token_digest(&self, id: &str) -> Result<Option<TokenDigest>> {
        let sql = "SELECT digest FROM {tokens} WHERE id = $1";
        let Some(row) = self.database.query(sql, &[id.into()])?.pop() else {
            return Ok(None);
        };
        let digest = <[u8; 32]>::try_from(row.bytes(0)?).map_err(|_| ControlError::Damaged)?;
        Ok(Some(TokenDigest(digest)))
    }

    /// Lists all tokens, or those of one tenant, by id.
    pub(crate) fn tokens(
        &self,
        tenant: Option<&str>,
        after: &str,
        limit: u64,
    ) -> Result<Vec<Token>> {
        let tenant_condition = if tenant.is_some() {
            "tenant = $1"
        } else {
            "$1 = ''"
        };
        let sql = format!(
            "SELECT {COLUMNS} FROM {{tokens}} k WHERE {tenant_condition} AND id > $2 ORDER BY id LIMIT $3"
        );
        let rows = self
            .database
            .query(&sql, &row![tenant.unwrap_or_default(), after, limit].0)?;
        rows.iter().map(token_from_row).collect()
    }

    pub(crate) fn add_token(
        &self,
        token: &Token,
        digest: TokenDigest,
        audit: &AuditRecord,
    ) -> Result<()> {
        let values = row![
            &*token.id,
            &*token.name,
            token.role.name(),
            token.tenant.as_deref().unwrap_or_default(),
            token.created_at.0,
            token.expires_at.map_or(0, |end| end.0),
            digest.0.to_vec(),
        ];
        self.database.write(|| {
            self.database.query(
                "INSERT INTO {tokens} VALUES ($1, $2, $3, $4, $5, $6, $7)",
                &values.0,
            )?;
            self.add_audit(audit)
        })
    }

    pub(crate) fn remove_token(&self, id: &str, audit: &AuditRecord) -> Result<()> {
        self.database.write(|| {
            self.database
                .query("DELETE FROM {tokens} WHERE id = $1", &[id.into()])?;
            self.add_audit(audit)
        })
    }
}
