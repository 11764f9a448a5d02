//! Write-only secrets. A stored object holds only the ids of its secrets, so no response can contain a value.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::scalar::Timestamp;

/// A secret. Send its value as a string. Responses show a `StoredSecret` instead, which you can send back to keep it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "the value must be a string, {\"stored\": ID} or {\"reference\": \"env:NAME\"}"
)]
pub enum Secret {
    /// A new value.
    Value(String),
    /// A value that was sent earlier.
    Stored(StoredSecret),
    /// The location of the value.
    Reference(SecretReference),
}

/// A secret whose value is in the control store.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StoredSecret {
    /// The secret's id. It is valid only in the same field of the same object.
    pub stored: String,
    /// For a source: the time at which the value stops being accepted.
    pub expires_at: Option<Timestamp>,
}

/// A secret that each gateway and worker reads on its own machine. Only an admin token may set one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretReference {
    /// `env:NAME` or `file:PATH`.
    pub reference: String,
}

impl Secret {
    /// Refers to a stored value that does not expire.
    pub fn stored(id: String) -> Self {
        Self::Stored(StoredSecret {
            stored: id,
            expires_at: None,
        })
    }

    /// Returns the id, if the secret is stored.
    pub fn id(&self) -> Option<&str> {
        match self {
            Self::Stored(secret) => Some(&secret.stored),
            Self::Value(_) | Self::Reference(_) => None,
        }
    }

    /// Returns the time at which the value stops being accepted, if there is one.
    pub fn expires_at(&self) -> Option<Timestamp> {
        match self {
            Self::Stored(secret) => secret.expires_at,
            Self::Value(_) | Self::Reference(_) => None,
        }
    }
}

/// The secrets of an object, each with the path of its field.
pub type SecretFields<'a> = Vec<(String, &'a mut Secret)>;
