//! The interface through which fetches of public keys are reported.

use hookgate_process::log::LogRateLimit;

/// Counts key fetches and limits the log lines about them, because any sender can cause a fetch.
pub trait FetchObserver: LogRateLimit {
    /// Counts a finished fetch. `result` is `ok`, `refused` or `unavailable`.
    fn key_fetched(&self, result: &'static str);
}
