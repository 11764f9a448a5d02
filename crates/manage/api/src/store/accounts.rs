//! The index that gives each account one tenant. A tenant's document has its accounts, and one transaction changes both.

use std::collections::{BTreeSet, HashMap};

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::BoundAccounts;
use hookgate_sql::row;

use super::ControlStore;
use crate::error::{ControlError, Result};
use crate::host::ControlSettings;
use crate::model::document::TenantDocument;

/// Returns the key by which [`ControlStore::bound_accounts`] names an account.
pub fn account_key(source: &str, account: &str) -> String {
    format!("{source}/{account}")
}

/// Reverses [`account_key`].
fn split_account_key(key: &str) -> Option<(&str, &str)> {
    let (index, _) = key.match_indices('/').nth(1)?;
    Some((&key[..index], &key[index + 1..]))
}

/// Returns the warning about a source that has bound accounts, but is not shared or does not exist.
pub(crate) fn unshared_source_warning(source: &str) -> Problem {
    let message = format!(
        "accounts are bound to `{source}`, which is not a shared source, so their tenants receive none of their events"
    );
    Problem::warning(KeyPath::default(), message)
        .hint("give the source its `account` again, or unbind the accounts")
}

/// The keys of the accounts that a change to a tenant binds and unbinds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AccountChanges {
    bound: Vec<String>,
    unbound: Vec<String>,
}

impl AccountChanges {
    pub fn between(before: &TenantDocument, after: &TenantDocument) -> Self {
        let difference = |one: &TenantDocument, other: &TenantDocument| {
            one.all_accounts()
                .filter(|(source, account)| !other.has_account(source, account))
                .map(|(source, account)| account_key(source, account))
                .collect()
        };
        Self {
            bound: difference(after, before),
            unbound: difference(before, after),
        }
    }
}

impl ControlStore {
    /// Returns the API's tenant that has an account.
    pub fn tenant_of_account(&self, key: &str) -> Result<Option<String>> {
        let sql = "SELECT tenant FROM {accounts} WHERE name = $1";
        let rows = self.database.query(sql, &row![key].0)?;
        rows.first()
            .map(|row| Ok(row.text(0)?.to_owned()))
            .transpose()
    }

    /// Returns a tenant's accounts from the index, which needs no key.
    pub(crate) fn accounts_of(&self, tenant: &str) -> Result<BoundAccounts> {
        let mut accounts = BoundAccounts::new();
        let sql = "SELECT name FROM {accounts} WHERE tenant = $1";
        for row in self.database.query(sql, &row![tenant].0)? {
            let (source, account) = split_account_key(row.text(0)?).ok_or(ControlError::Damaged)?;
            accounts
                .entry(source.to_owned())
                .or_default()
                .insert(account.to_owned());
        }
        Ok(accounts)
    }

    /// Returns whether the API has bound an account of the source `OWNER/SOURCE`.
    pub(crate) fn has_accounts_of(&self, source: &str) -> Result<bool> {
        // `0` is the character after `/`.
        let sql = "SELECT name FROM {accounts} WHERE name > $1 || '/' AND name < $1 || '0' LIMIT 1";
        Ok(!self.database.query(sql, &row![source].0)?.is_empty())
    }

    /// Returns a warning for each source that is not shared, although the file or the API binds accounts of it.
    pub fn unshared_sources(&self, control: &ControlSettings) -> Result<Vec<Problem>> {
        let api_sources = self.bound_sources()?;
        let file_sources = control
            .file_tenants
            .values()
            .flat_map(|document| document.accounts.keys());
        let mut problems = Vec::new();
        for source in api_sources
            .iter()
            .chain(file_sources)
            .collect::<BTreeSet<_>>()
        {
            let (owner, name) = source.split_once('/').unwrap_or_default();
            let is_shared = if let Some(document) = control.file_tenants.get(owner) {
                document.has_shared_source(name)
            } else {
                let row = self.tenant(owner)?;
                !row.state.is_deleted() && row.decrypt(&control.keys)?.has_shared_source(name)
            };
            if !is_shared {
                problems.push(Problem {
                    path: KeyPath::new(&["api"]),
                    ..unshared_source_warning(source)
                });
            }
        }
        Ok(problems)
    }

    /// Returns each `OWNER/SOURCE` of which the API has bound an account.
    pub(crate) fn bound_sources(&self) -> Result<BTreeSet<String>> {
        let keys = self.bound_accounts()?.into_keys();
        Ok(keys
            .filter_map(|key| Some(split_account_key(&key)?.0.to_owned()))
            .collect())
    }

    /// Returns the tenant of each account that the API has bound, by [`account_key`].
    pub fn bound_accounts(&self) -> Result<HashMap<String, String>> {
        let sql = "SELECT name, tenant FROM {accounts}";
        let rows = self.database.query(sql, &[])?;
        rows.iter()
            .map(|row| Ok((row.text(0)?.to_owned(), row.text(1)?.to_owned())))
            .collect()
    }

    /// Stores changes within the caller's transaction. Returns `false`, and stores nothing, if another tenant has an account.
    pub(super) fn put_accounts(&self, tenant: &str, changes: &AccountChanges) -> Result<bool> {
        for key in &changes.bound {
            if self
                .tenant_of_account(key)?
                .is_some_and(|other| other != tenant)
            {
                return Ok(false);
            }
        }
        let insert = "INSERT INTO {accounts} VALUES ($1, $2) ON CONFLICT DO NOTHING";
        for key in &changes.bound {
            self.database.query(insert, &row![&**key, tenant].0)?;
        }
        for key in &changes.unbound {
            let delete = "DELETE FROM {accounts} WHERE name = $1";
            self.database.query(delete, &row![&**key].0)?;
        }
        Ok(true)
    }

    /// Removes all entries of a tenant within the caller's transaction.
    pub(super) fn unbind_accounts_of(&self, tenant: &str) -> Result<()> {
        let sql = "DELETE FROM {accounts} WHERE tenant = $1";
        self.database.query(sql, &row![tenant].0).map(drop)
    }
}
