//! Gives all stores of a process one pool for each `[databases.NAME]`, and passes a new URL or password on to it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::pool::Pool;
use crate::settings::DatabaseSettings;

/// Each pool, under all settings that it has had. A store that is opened from earlier settings thus gets the current ones.
static POOLS: Mutex<Vec<(DatabaseSettings, Arc<Pool>)>> = Mutex::new(Vec::new());

fn pools() -> MutexGuard<'static, Vec<(DatabaseSettings, Arc<Pool>)>> {
    POOLS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a store of this process uses the database with this name.
pub fn has_stores(name: &str) -> bool {
    pools()
        .iter()
        .any(|(known, _)| known.name.as_deref() == Some(name))
}

impl DatabaseSettings {
    /// Returns the pool of the stores. Settings without a name share nothing.
    pub(crate) fn shared_pool(&self) -> Arc<Pool> {
        let mut pools = pools();
        if let Some((_, pool)) = pools.iter().find(|(known, _)| self.is_known_as(known)) {
            return Arc::clone(pool);
        }
        let pool = Pool::new(self.clone(), true);
        pools.extend(
            self.name
                .is_some()
                .then(|| (self.clone(), Arc::clone(&pool))),
        );
        pool
    }

    fn is_known_as(&self, known: &Self) -> bool {
        self.name == known.name && self.connects_like(known)
    }

    /// Makes the running stores of the database with this name use this URL and password. Returns whether they had others.
    #[doc(hidden)]
    pub fn apply_to_stores(&self) -> bool {
        let mut pools = pools();
        let mut named = pools.iter().filter(|(known, _)| known.name == self.name);
        let Some(pool) = named.next().map(|(_, pool)| Arc::clone(pool)) else {
            return false;
        };
        let has_changed = named.fold(pool.reconnect_with(self), |has_changed, (_, other)| {
            other.reconnect_with(self) || has_changed
        });
        if !pools.iter().any(|(known, _)| self.is_known_as(known)) {
            pools.push((self.clone(), pool));
        }
        has_changed
    }
}
