//! The states of a tenant.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TenantState {
    /// Events are accepted and delivered.
    Active,
    /// Events are accepted, and wait.
    Paused,
    /// Deliveries get 404, accepted events wait, and the tenant's tokens are rejected.
    Disabled,
    /// The tenant's data is being removed.
    Deleting,
    /// The tenant's data has been removed. Its name stays reserved for some time.
    Deleted,
}

impl TenantState {
    const ALL: [Self; 5] = [
        Self::Active,
        Self::Paused,
        Self::Disabled,
        Self::Deleting,
        Self::Deleted,
    ];

    /// Returns the name in the API and in the store.
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Paused => "paused",
            Self::Disabled => "disabled",
            Self::Deleting => "deleting",
            Self::Deleted => "deleted",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Returns whether the tenant has been deleted, even if some of its data is left.
    pub fn is_deleted(self) -> bool {
        matches!(self, Self::Deleting | Self::Deleted)
    }

    /// Returns whether the tenant's sources and tokens work.
    pub fn is_enabled(self) -> bool {
        matches!(self, Self::Active | Self::Paused)
    }
}
