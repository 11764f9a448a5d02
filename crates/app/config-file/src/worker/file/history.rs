//! The structure of `[history]`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_config::schema::units::{size, time};
use hookgate_config::units::Size;
use serde::Deserialize;

/// Turns on the [history](../guides/history.md) of deliveries, events and attempts. Gateways and workers must use the
/// same store and the same limits. Changes take effect at a reload.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct History {
    /// The directory of the SQLite files. The processes of one user can share it. Default `"history"`.
    pub path: Option<PathBuf>,
    /// The name of a database in `[databases]` to use instead of files. The tables are in a schema of their own, whose
    /// name is that database's `schema` followed by `_history`. Default: none.
    pub database: Option<String>,
    /// How long after its arrival an event is kept. Default `"30days"`.
    #[serde(deserialize_with = "time")]
    pub retention: Duration,
    /// The size above which the oldest events are removed early, at least `"16MiB"`. Default `"10GiB"`.
    #[serde(deserialize_with = "size")]
    pub max_size: Size,
}

impl Default for History {
    fn default() -> Self {
        Self {
            path: None,
            database: None,
            retention: Duration::from_hours(30 * 24),
            max_size: Size(10 << 30),
        }
    }
}

impl History {
    /// Returns the store's directory, resolved against `base`, or `None` if the store is in PostgreSQL.
    pub(crate) fn directory(&self, base: &Path) -> Option<PathBuf> {
        self.database
            .is_none()
            .then(|| base.join(self.path.as_deref().unwrap_or(Path::new("history"))))
    }
}
