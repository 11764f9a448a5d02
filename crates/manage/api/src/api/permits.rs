//! Limits the operations on the history, parked keys and destinations. They can be slow, but must not delay logins and
//! changes, and no tenant may take all permits. Also limits the lookups of each tenant's credentials.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::Semaphore;

/// The maximum number of operations on the history, each with a connection.
const MAX_HISTORY_OPERATIONS: usize = 8;

/// The kind of work that a permit allows. A tenant has a separate semaphore for each kind.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum PermitPurpose {
    Operation,
    TokenLookup,
    TicketLookup,
}

impl PermitPurpose {
    fn permit_count(self) -> usize {
        match self {
            Self::Operation => 2,
            Self::TokenLookup | Self::TicketLookup => 1,
        }
    }
}

pub(super) struct OperationLimits {
    pub history: Arc<Semaphore>,
    tenants: Mutex<HashMap<(String, PermitPurpose), Weak<Semaphore>>>,
}

impl Default for OperationLimits {
    fn default() -> Self {
        Self {
            history: Arc::new(Semaphore::new(MAX_HISTORY_OPERATIONS)),
            tenants: Mutex::default(),
        }
    }
}

impl OperationLimits {
    pub fn tenant_semaphore(&self, tenant: &str, purpose: PermitPurpose) -> Arc<Semaphore> {
        let key = (tenant.to_owned(), purpose);
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants
            .get(&key)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let permits = Arc::new(Semaphore::new(purpose.permit_count()));
                tenants.retain(|_, other| other.strong_count() > 0);
                tenants.insert(key, Arc::downgrade(&permits));
                permits
            })
    }
}
