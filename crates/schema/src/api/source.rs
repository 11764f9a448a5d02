//! A source's client certificate, and the rotation of its secrets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::source::SourceSettings;

/// The certificate that a source requires of a sender.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// The certificate authorities as PEM text, or the path of a PEM file on each gateway.
    pub authority: String,
    /// The certificate must have one of these names.
    pub names: Vec<String>,
}

impl SourceSettings {
    /// Takes the values that `later` has for this source's secrets, if both use them in the same way.
    pub fn take_secrets(&mut self, later: &Self) {
        if (&self.plugin, &self.key_forms) != (&later.plugin, &later.key_forms) {
            return;
        }
        for (name, values) in self.secrets.iter_mut().flatten() {
            if let Some(new) = later.secrets.as_ref().and_then(|secrets| secrets.get(name)) {
                values.clone_from(new);
            }
        }
    }

    /// Removes the values whose overlap has ended.
    pub fn remove_expired(&mut self, now: u64) {
        for values in self.secrets.iter_mut().flat_map(BTreeMap::values_mut) {
            values.retain(|value| value.expires_at().is_none_or(|end| end.0 > now));
        }
    }
}
