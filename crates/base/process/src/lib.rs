//! Process setup that the gateway, the worker and the relay share.
//!
//! | module | contents |
//! |---|---|
//! | [`log`] | the log filter and the text and JSON formats |
//! | [`signals`] | the signals that stop a process |
//! | [`circuit_breaker`] | stops calls to a server that keeps failing |
//! | [`clock`] | wall and monotonic time, which tests can control |
//! | [`admin`] | access control and responses of the admin listener |
//! | [`directory`] | data directories that other users cannot access |
//! | [`limits`] | the limit on open files |
//! | [`outage`] | limits the log lines about a failing backend |
//! | [`priority`] | a lower scheduling priority for work on large bodies |
//! | [`failpoint`] | named points at which tests stop or kill the process |
//! | [`shell`] | the `completions` and `man` commands |

pub mod admin;
pub mod circuit_breaker;
pub mod clock;
pub mod directory;
pub mod failpoint;
pub mod limits;
pub mod log;
pub mod outage;
pub mod priority;
pub mod shell;
pub mod signals;

/// Joins the messages of an error and all its sources with colons. Consecutive equal messages appear once.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut messages: Vec<_> = chain.map(ToString::to_string).collect();
    messages.dedup();
    messages.join(": ")
}
