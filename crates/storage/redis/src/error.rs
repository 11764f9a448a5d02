//! Classifies Redis errors by whether the command certainly had no effect.
//!
//! That is certain if the connection could not be established, or if the server returned an error that can only occur
//! before a script's first write. Every other error is ambiguous, including unrecognized error codes.

use hookgate_interfaces::store::StoreError;
use redis::{ErrorKind, RedisError};

/// Error codes for temporary conditions. The command had no effect and can be retried later.
const BUSY_ERROR_CODES: &[&str] = &[
    "BUSY",        // another script is running
    "CLUSTERDOWN", // some hash slots have no primary
    "LOADING",     // the server is loading its snapshot or append-only file
    "MASTERDOWN",  // a replica has lost its primary
    "NOREPLICAS",  // fewer replicas than `min-replicas-to-write`
    "READONLY",    // the server is a replica, often after a failover
    "TRYAGAIN",    // the hash slot is being migrated
];

/// Error codes with which the server rejects a command. The command had no effect.
const REJECTED_ERROR_CODES: &[&str] = &[
    "CROSSSLOT",
    "DENIED",  // the server is in protected mode
    "MISCONF", // the server cannot persist data and has disabled writes
    "NOAUTH",
    "NOPERM",
    "OOM",
    "WRONGPASS",
    "WRONGTYPE", // raised by the script's first read, before any write
];

/// The error of a failed Redis call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CallError {
    pub kind: CallErrorKind,
    /// The server's name and the error message.
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CallErrorKind {
    /// The script is not in the server's cache. The command had no effect.
    NoScript,
    /// The hash slot has moved permanently to this address. The command had no effect.
    Moved(String),
    /// The hash slot is being migrated, and only this call must be sent to this address. The command had no effect.
    Ask(String),
    /// See [`StoreError::Busy`].
    Busy,
    /// See [`StoreError::Refused`].
    Refused,
    /// See [`StoreError::Ambiguous`].
    Ambiguous,
}

impl CallError {
    /// Creates the error for a request that was sent or may have been sent.
    pub fn from_call_error(server: &str, error: &RedisError) -> Self {
        Self::new(
            kind(error).unwrap_or(CallErrorKind::Ambiguous),
            server,
            &error_text(error),
        )
    }

    /// Creates the error for a failed connection attempt, in which case the request was not sent.
    pub fn from_connect_error(server: &str, error: &RedisError) -> Self {
        let kind = kind(error).filter(|kind| *kind == CallErrorKind::Busy);
        let text = format!("cannot connect: {}", error_text(error));
        Self::new(kind.unwrap_or(CallErrorKind::Refused), server, &text)
    }

    /// Creates the error for a server that was expected to be the primary but has another role.
    pub fn not_primary(server: &str, role: &str) -> Self {
        Self::new(
            CallErrorKind::Busy,
            server,
            &format!("the server is a {role}, not the primary"),
        )
    }

    /// Creates the error for a sentinel that does not monitor a primary with this name.
    pub fn unknown_master(sentinel: &str, master: &str) -> Self {
        let text = format!("this sentinel does not monitor a primary named {master:?}");
        Self::new(CallErrorKind::Refused, sentinel, &text)
    }

    pub fn new(kind: CallErrorKind, server: &str, text: &str) -> Self {
        let text = format!("{server}: {text}");
        Self { kind, text }
    }

    /// Returns whether the call might succeed on a new connection or another server.
    pub fn may_succeed_on_new_connection(&self) -> bool {
        matches!(self.kind, CallErrorKind::Ambiguous | CallErrorKind::Busy)
    }
}

impl From<CallError> for StoreError {
    fn from(fault: CallError) -> Self {
        match fault.kind {
            CallErrorKind::NoScript
            | CallErrorKind::Moved(_)
            | CallErrorKind::Ask(_)
            | CallErrorKind::Busy => Self::Busy(fault.text),
            CallErrorKind::Refused => Self::Refused(fault.text),
            CallErrorKind::Ambiguous => Self::Ambiguous(fault.text),
        }
    }
}

/// Classifies a server's error reply. Returns `None` if there was no reply or the error code is not recognized.
fn kind(error: &RedisError) -> Option<CallErrorKind> {
    let address = || Some(error.redirect_node()?.0.to_owned());
    match code(error)? {
        "NOSCRIPT" => Some(CallErrorKind::NoScript),
        "MOVED" => address().map(CallErrorKind::Moved),
        "ASK" => address().map(CallErrorKind::Ask),
        // Inside a script, a permission error may have occurred after a write, so it is ambiguous.
        "NOPERM"
            if error
                .detail()
                .is_some_and(|detail| detail.contains("script: ")) =>
        {
            None
        }
        code if BUSY_ERROR_CODES.contains(&code) => Some(CallErrorKind::Busy),
        code if REJECTED_ERROR_CODES.contains(&code) => Some(CallErrorKind::Refused),
        _ => None,
    }
}

/// Returns the error code. Before Redis 7, a script's error is wrapped in a generic `ERR`, as in `…:12: -OOM command…`,
/// and this function extracts the inner code.
fn code(error: &RedisError) -> Option<&str> {
    match error.code()? {
        "ERR" => {
            let nested_error = error.detail().and_then(|detail| detail.split_once(": -"));
            nested_error
                .and_then(|(_, nested_error)| nested_error.split_whitespace().next())
                .or(Some("ERR"))
        }
        code => Some(code),
    }
}

/// Returns the server's error message, or the client library's message if the server sent none.
fn error_text(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        (Some(code), None) => code.to_owned(),
        _ if error.kind() == ErrorKind::AuthenticationFailed => {
            "the server rejected the user name or password".to_owned()
        }
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server_error(line: &str) -> CallError {
        let value = redis::parse_redis_value(format!("-{line}\r\n").as_bytes()).unwrap();
        CallError::from_call_error("redis", &value.extract_error().unwrap_err())
    }

    #[test]
    fn an_error_returned_before_any_write_is_not_ambiguous() {
        for (line, kind) in [
            (
                "LOADING Redis is loading the dataset in memory",
                CallErrorKind::Busy,
            ),
            (
                "READONLY You can't write against a read only replica.",
                CallErrorKind::Busy,
            ),
            ("CLUSTERDOWN Hash slot not served", CallErrorKind::Busy),
            (
                "TRYAGAIN Multiple keys request during rehashing",
                CallErrorKind::Busy,
            ),
            ("BUSY Redis is busy running a script.", CallErrorKind::Busy),
            (
                "NOREPLICAS Not enough good replicas to write.",
                CallErrorKind::Busy,
            ),
            (
                "OOM command not allowed when used memory > 'maxmemory'.",
                CallErrorKind::Refused,
            ),
            (
                "NOPERM this user has no permissions to run",
                CallErrorKind::Refused,
            ),
            ("NOAUTH Authentication required.", CallErrorKind::Refused),
            (
                "WRONGPASS invalid username-password pair",
                CallErrorKind::Refused,
            ),
            (
                "MISCONF Redis is configured to save RDB snapshots",
                CallErrorKind::Refused,
            ),
            ("NOSCRIPT No matching script.", CallErrorKind::NoScript),
            (
                "MOVED 3999 10.0.0.1:6381",
                CallErrorKind::Moved("10.0.0.1:6381".into()),
            ),
            (
                "ASK 3999 10.0.0.1:6381",
                CallErrorKind::Ask("10.0.0.1:6381".into()),
            ),
        ] {
            assert_eq!(server_error(line).kind, kind, "{line}");
        }
    }

    #[test]
    fn a_script_error_from_older_redis_is_classified_by_its_embedded_code() {
        let script_error_prefix =
            "ERR Error running script (call to f_1): @user_script:16: @user_script: 16: ";
        let oom = server_error(&format!("{script_error_prefix}-OOM command not allowed"));
        assert_eq!(oom.kind, CallErrorKind::Refused);
        let read_only_error =
            server_error(&format!("{script_error_prefix}-READONLY You can't write"));
        assert_eq!(read_only_error.kind, CallErrorKind::Busy);
    }

    #[test]
    fn an_unknown_error_is_ambiguous() {
        for line in [
            "ERR Error running script",
            "NOVELTY of a later version",
            "NOPERM User joe has no permissions to run 'pexpireat' script: 1, on @user_script:16.",
        ] {
            assert_eq!(server_error(line).kind, CallErrorKind::Ambiguous, "{line}");
        }
        let reset_error =
            RedisError::from(std::io::Error::from(std::io::ErrorKind::ConnectionReset));
        assert_eq!(
            CallError::from_call_error("redis", &reset_error).kind,
            CallErrorKind::Ambiguous
        );
        assert_eq!(
            CallError::from_connect_error("redis", &reset_error).kind,
            CallErrorKind::Refused
        );
    }

    #[test]
    fn the_servers_error_message_is_preserved() {
        assert_eq!(
            server_error("OOM command not allowed").text,
            "redis: OOM command not allowed"
        );
    }
}
