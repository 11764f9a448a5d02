//! Validates settings for both `hookgate.toml` and `Consumer`. Each function returns an error message
//! if its value is invalid.

use std::time::Duration;

use hookgate_engine::limits::Limits;
use hookgate_policy::broker::MAX_VISIBILITY_TIMEOUT;

/// Checks the URL of a queue.
pub fn check_queue_url(url: &str) -> Option<&'static str> {
    let uri = url.parse::<http::Uri>();
    if !uri.is_ok_and(|uri| uri.host().is_some() && uri.scheme().is_some()) {
        return Some(
            "the value is not a valid URL\n\
             hint: use a URL such as \"http://127.0.0.1:9324/000000000000/events.fifo\"",
        );
    }
    (url.rsplit('.').next() != Some("fifo")).then_some(
        "this is not a FIFO queue, so the order of events would be lost\n\
         hint: the queue's name must end with `.fifo`",
    )
}

/// Checks the in-flight limits and the visibility timeout. Returns each key with its error.
pub fn limits(limits: &Limits) -> [(&'static str, Option<&'static str>); 3] {
    let is_in_range =
        (Duration::from_secs(3)..=MAX_VISIBILITY_TIMEOUT).contains(&limits.visibility);
    [
        (
            "visibility",
            (!is_in_range).then_some("the value must be between 3 seconds and 12 hours"),
        ),
        ("max_in_flight", check_not_zero(&limits.max_in_flight)),
        ("max_bytes", check_not_zero(&limits.max_bytes)),
    ]
}

/// Checks the timeout of an attempt.
pub fn check_timeout(timeout: Duration) -> Option<&'static str> {
    let too_long_message = "the value must not exceed 12 hours, the longest time that a message can stay invisible\n\
        hint: make the destination store the event and respond, and do the slow work afterwards";
    check_not_zero(&timeout).or((timeout > MAX_VISIBILITY_TIMEOUT).then_some(too_long_message))
}

/// The upper limit for `max_connections`, which is more than a server accepts in practice. A limit is needed because
/// the pool allocates memory for every connection that it may open.
pub const MAX_CONNECTIONS: usize = 10_000;

/// Checks the size of a connection pool.
pub fn check_connections(connections: usize) -> Option<&'static str> {
    let too_many_message = "the value must not exceed 10000\nhint: a few connections per CPU core of the database server are enough";
    check_not_zero(&connections).or((connections > MAX_CONNECTIONS).then_some(too_many_message))
}

/// Rejects zero.
pub fn check_not_zero<T: Default + PartialEq>(value: &T) -> Option<&'static str> {
    (*value == T::default()).then_some(
        "the value must be greater than zero\nhint: omit this setting to use the default",
    )
}
