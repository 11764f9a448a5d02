//! Classifies PostgreSQL errors by SQLSTATE (see appendix A of the PostgreSQL manual).
//!
//! An error that would affect every event is treated as an outage, so that events wait instead of being parked. Errors
//! that are not listed here are permanent failures of the event.

use std::error::Error as _;
use std::fmt::Write as _;

use hookgate_process::error_chain;
use tokio_postgres::Error;

use crate::failure::Failure;

/// The SQLSTATE classes that indicate a problem with the server, the role or the deployed code. In order: connection,
/// authorization, database name, schema name, privileges and undefined names, resources, shutdown, I/O, configuration,
/// and internal errors.
const OUTAGE_CLASSES: [&str; 10] = ["08", "28", "3D", "3F", "42", "53", "57", "58", "F0", "XX"];

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let reason = describe(&error);
        match error.code().map(tokio_postgres::error::SqlState::code) {
            // Serialization failure, deadlock, lock not available.
            Some("40001" | "40P01" | "55P03") => Self::Conflict(reason),
            // Raised by Hookgate's SQL guard functions.
            Some("HG001") => Self::OutOfOrder(reason),
            // The statement was cancelled, for example by `statement_timeout`, or the transaction was idle or open
            // for too long.
            // The others are a rollback without a cause, an unknown result, an object in use and an old snapshot.
            Some("57014" | "25P03" | "25P04" | "40000" | "40003" | "55006" | "72000") => {
                Self::transient(reason)
            }
            // The transaction is read-only, for example on a standby, or a pooler has lost a prepared statement.
            Some("25006" | "26000") => Self::unavailable(reason),
            Some(code) if OUTAGE_CLASSES.iter().any(|class| code.starts_with(class)) => {
                Self::unavailable(reason)
            }
            None if is_connection_error(&error) => Self::unavailable(reason),
            _ => Self::Permanent(reason),
        }
    }
}

fn is_connection_error(error: &Error) -> bool {
    error.is_closed()
        || error
            .source()
            .is_some_and(<dyn std::error::Error>::is::<std::io::Error>)
}

/// Formats an error with its SQLSTATE, the function and line that raised it, and a hint.
pub fn describe(error: &Error) -> String {
    let Some(db_error) = error.as_db_error() else {
        let mut text = error_chain(error);
        if let Some((_, hint)) = CONNECTION_HINTS
            .iter()
            .find(|(pattern, _)| text.contains(pattern))
        {
            let _ = write!(text, "\nhint: {hint}");
        }
        return text;
    };
    let code = db_error.code().code();
    let mut text = format!("{} (SQLSTATE {code})", db_error.message());
    let location = db_error.where_().and_then(|stack| stack.lines().last());
    for (label, extra) in [
        ("detail", db_error.detail()),
        ("in", location),
        ("hint", sqlstate_hint(code).or(db_error.hint())),
    ] {
        if let Some(extra) = extra {
            let _ = write!(text, "\n{label}: {extra}");
        }
    }
    text
}

/// The hint for a server that cannot be reached.
pub const ADDRESS_HINT: &str = "check the URL's host and port, and that PostgreSQL is running";
const PASSWORD_HINT: &str = "check the URL's user, and `password` or PGPASSWORD";
const READ_ONLY_HINT: &str =
    "use the primary's host in the URL, or list all hosts that can become the primary";

/// Hints for errors that have no SQLSTATE, each paired with a substring of the driver's message.
const CONNECTION_HINTS: [(&str, &str); 5] = [
    (
        "does not support TLS",
        "turn TLS on at the server, or add `sslmode=disable` to the URL",
    ),
    (
        "invalid peer certificate",
        "use the host name from the server's certificate, and add its certificate authority to the URL as \
         `sslrootcert=FILE`, or set PGSSLROOTCERT",
    ),
    ("password missing", PASSWORD_HINT),
    ("does not allow writes", READ_ONLY_HINT),
    ("error connecting", ADDRESS_HINT),
];

fn sqlstate_hint(code: &str) -> Option<&'static str> {
    Some(match code {
        "25006" => READ_ONLY_HINT,
        "26000" => {
            "behind a transaction pooler, use `query_typed` and `execute_typed`, which prepare no statements"
        }
        "28P01" => PASSWORD_HINT,
        "3D000" => "create the database, or correct its name in the URL",
        "42501" => "grant this privilege to the role in the URL",
        "53100" => "free up space on the database's disk",
        "53300" => {
            "lower the database's `max_connections` in Hookgate's file, or use a connection pooler"
        }
        _ => return None,
    })
}
