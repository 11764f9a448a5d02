//! Reports which encryption keys are in use, and moves all tenants to the first one.

use serde::Serialize;
use utoipa::ToSchema;

use super::Control;
use super::call::Call;
use crate::error::Result;
use crate::store::ControlStore;

/// The number of tenants that are encrypted again in one transaction.
const REENCRYPT_BATCH_SIZE: u64 = 200;

/// An encryption key that this gateway has, or that a tenant needs.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeyUsage {
    /// Identifies the key without revealing it.
    pub id: String,
    /// The key's position in `api.encryption_keys`, from 0. Absent if this gateway does not have the key.
    pub position: Option<usize>,
    /// The number of tenants that the key encrypts.
    pub tenants: u64,
}

impl Control {
    pub fn key_usage(&self) -> Result<Vec<KeyUsage>> {
        let mut tenants_by_key_id = self.with_store(ControlStore::tenants_by_key)?;
        let mut usages = Vec::new();
        for (position, id) in self.host.settings().keys.ids().enumerate() {
            usages.push(KeyUsage {
                id: id.to_owned(),
                position: Some(position),
                tenants: tenants_by_key_id.remove(id).unwrap_or(0),
            });
        }
        usages.extend(tenants_by_key_id.into_iter().map(|(id, tenants)| KeyUsage {
            id,
            position: None,
            tenants,
        }));
        Ok(usages)
    }

    /// Encrypts every tenant with the first key, except those that cannot be decrypted.
    pub fn reencrypt(&self, call: &Call) -> Result<Vec<KeyUsage>> {
        let settings = self.host.settings();
        let mut cursor = Some(String::new()).filter(|_| !call.is_dry_run);
        while let Some(name) = cursor {
            let mut rows = self.with_store(|store| {
                store.tenants_with_other_keys(
                    settings.keys.primary_id(),
                    &name,
                    REENCRYPT_BATCH_SIZE,
                )
            })?;
            cursor = rows.last().map(|row| row.name.clone());
            rows.retain_mut(|row| row.reencrypt(&settings.keys).is_ok());
            let audit = self.audit(&call.actor, "reencrypt", None, "encryption-keys".into());
            self.with_store(|store| store.put_tenants(&rows, &audit))?;
        }
        self.key_usage()
    }
}
