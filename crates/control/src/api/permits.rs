//! Limits the operations on the history, parked keys and destinations. They can be slow, but must not delay logins and
//! changes, and no tenant may take all permits.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::Semaphore;

/// The maximum number of operations on the history, each with a connection.
const MAX_HISTORY: usize = 8;

/// The maximum number of operations with the tokens of one tenant.
const MAX_PER_TENANT: usize = 2;

pub(super) struct OperationLimits {
    pub history: Arc<Semaphore>,
    tenants: Mutex<HashMap<String, Weak<Semaphore>>>,
}

impl Default for OperationLimits {
    fn default() -> Self {
        Self {
            history: Arc::new(Semaphore::new(MAX_HISTORY)),
            tenants: Mutex::default(),
        }
    }
}

impl OperationLimits {
    pub fn of_tenant(&self, tenant: &str) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants
            .get(tenant)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let permits = Arc::new(Semaphore::new(MAX_PER_TENANT));
                tenants.retain(|_, other| other.strong_count() > 0);
                tenants.insert(tenant.to_owned(), Arc::downgrade(&permits));
                permits
            })
    }
}
