//! The errors of a statement.

use tokio_postgres::error::SqlState;

/// The reason why a statement failed.
#[derive(Debug, thiserror::Error)]
pub enum SqlError {
    /// SQLite returned an error.
    #[error("SQLite: {0}")]
    Sqlite(#[from] rusqlite::Error),
    /// PostgreSQL is unreachable or returned an error.
    #[error("{message}")]
    Postgres {
        /// A message for the operator.
        message: String,
        /// The server's error code, if it has responded.
        code: Option<SqlState>,
    },
    /// A column does not have the expected type or range.
    #[error("the database contains a damaged record")]
    UnexpectedValue,
}

impl SqlError {
    pub(crate) fn no_response(message: String) -> Self {
        Self::Postgres {
            message,
            code: None,
        }
    }

    /// Returns whether PostgreSQL responded with this error code.
    pub fn has_code(&self, expected: &SqlState) -> bool {
        matches!(self, Self::Postgres { code: Some(code), .. } if code == expected)
    }
}

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> Self {
        let message = match error.as_db_error() {
            Some(output) if output.code() == &SqlState::INSUFFICIENT_PRIVILEGE => format!(
                "PostgreSQL: {}\nhint: the role must own the store's schema, or be allowed to create it",
                output.message()
            ),
            Some(output) => format!(
                "PostgreSQL: {} (SQLSTATE {})",
                output.message(),
                output.code().code()
            ),
            None => format!("PostgreSQL: {error}"),
        };
        Self::Postgres {
            message,
            code: error.code().cloned(),
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, SqlError>;
