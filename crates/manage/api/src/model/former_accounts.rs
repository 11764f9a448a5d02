//! The accounts of a deleted tenant.

use hookgate_config::schema::BoundAccounts;
use serde::{Deserialize, Serialize};

/// The accounts that a tenant had when it was deleted. Its row keeps them as JSON in place of the document, because every
/// process with a history of its own must erase their events.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FormerAccounts {
    /// The time of the deletion, in milliseconds since the Unix epoch.
    pub deleted_at: u64,
    /// The accounts.
    pub accounts: BoundAccounts,
}
