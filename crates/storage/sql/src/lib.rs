//! Blocking access to SQLite and PostgreSQL, for stores whose statements are written once, in the SQL that both share.
//!
//! A statement names its parameters `$1`, `$2` and so on. Values are never part of its text.

mod error;
mod location;
pub mod postgres;
mod privileges;
pub mod sqlite;
mod value;

pub use error::SqlError;
pub use location::{Connect, Connecting, Location, PooledClient};
pub use value::{Row, Value};

/// Replaces each `{placeholder}` in a statement with the result of `replacement`.
pub fn expand(sql: &str, replacement: impl Fn(&str) -> String) -> String {
    let mut parts = sql.split('{');
    let mut expanded_sql = parts.next().unwrap_or_default().to_owned();
    for (name, rest) in parts.filter_map(|part| part.split_once('}')) {
        expanded_sql.extend([&replacement(name), rest]);
    }
    expanded_sql
}

#[cfg(test)]
mod tests {
    #[test]
    fn sqlite_has_the_fix_for_corruption_when_the_write_ahead_log_is_reset() {
        assert!(rusqlite::version_number() >= 3_051_003);
    }
}
