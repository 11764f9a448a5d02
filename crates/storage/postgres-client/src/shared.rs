//! Gives all stores of a process one pool for each `[databases.NAME]`, and passes a new URL or password on to it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_sql::postgres::runtime;
use tokio::time::timeout;

use crate::budget::Purpose;
use crate::pool::Pool;
use crate::schema::with_schema_name;
use crate::settings::DatabaseSettings;

const ID_TIMEOUT: Duration = Duration::from_secs(2);

/// Each pool, under all settings that it has been offered. A store that is opened from other settings thus gets the current ones.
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

    /// Makes the running stores of the database with this name use this URL and password, and returns whether they had others.
    /// Fails, and changes nothing, if a new URL is unusable or leads to other data. This method blocks.
    #[doc(hidden)]
    pub fn apply_to_stores(&self) -> Result<bool, Failure> {
        let pool = {
            let mut pools = pools();
            let Some((_, pool)) = pools.iter().find(|(known, _)| known.name == self.name) else {
                return Ok(false);
            };
            let pool = Arc::clone(pool);
            if !pools.iter().any(|(known, _)| self.is_known_as(known)) {
                pools.push((self.clone(), Arc::clone(&pool)));
            }
            pool
        };
        let current = pool.settings();
        if current.connects_like(self) {
            return Ok(false);
        }
        if !current.differs_only_in_password(self) {
            runtime().block_on(self.expect_same_data(&pool, &current.schema))?;
        }
        pool.reconnect_with(self);
        Ok(true)
    }

    /// Compares the ids that `migrate` has chosen, unless the former server has none or is gone.
    async fn expect_same_data(&self, former: &Arc<Pool>, schema: &str) -> Result<(), Failure> {
        let sql = with_schema_name("SELECT id::text FROM {schema}.queue_identity", schema);
        let read_id = async |pool: &Arc<Pool>| {
            let connection = pool.connection(Purpose::Other).await?;
            let row = timeout(ID_TIMEOUT, connection.query_typed_one(&sql, &[])).await;
            let row = row.map_err(|_| {
                Failure::unavailable(format!("PostgreSQL did not respond within {ID_TIMEOUT:?}"))
            })?;
            connection.end(Ok(row.ok().map(|row| row.get::<_, String>(0))))
        };
        let id = read_id(&Pool::new(self.clone(), false)).await?;
        match timeout(ID_TIMEOUT, read_id(former)).await {
            Ok(Ok(former_id)) if former_id.is_some() && former_id != id => {
                Err(Failure::unavailable(
                    "the new URL does not lead to the tables that the stores are using\n\
                 hint: correct the URL or the role's privileges; to change to another database, restart",
                ))
            }
            _ => Ok(()),
        }
    }
}
