//! Process setup that `hookgate` and `hookgate-worker` share.
//!
//! | module | contents |
//! |---|---|
//! | [`log`] | the log filter and the text and JSON formats |
//! | [`signals`] | the signals that stop a process |
//! | [`clock`] | wall and monotonic time, which tests can control |
//! | [`admin`] | access control and responses of the admin listener |
//! | [`directory`] | data directories that other users cannot access |
//! | [`limits`] | the limit on open files |
//! | [`outage`] | limits the log lines about a failing backend |
//! | [`priority`] | a lower scheduling priority for work on large bodies |
//! | [`failpoint`] | named points at which tests stop or kill the process |
//! | [`shell`] | the `completions` and `man` commands |

pub mod admin;
pub mod clock;
pub mod directory;
pub mod failpoint;
pub mod limits;
pub mod log;
pub mod outage;
pub mod priority;
pub mod shell;
pub mod signals;
