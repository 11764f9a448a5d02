//! The limits on inbound connections and requests.

use std::time::Duration;

/// The size, time and concurrency limits of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The maximum size of a request body, in bytes.
    pub max_body: usize,
    /// The maximum size of a request head (the request line and headers), in bytes.
    pub max_header_bytes: usize,
    /// The maximum number of headers in a request.
    pub max_headers: usize,
    /// The time limit for receiving a request head.
    pub header_timeout: Duration,
    /// How long a connection without requests stays open.
    pub idle_timeout: Duration,
    /// The time limit for receiving a request body, measured from the end of the headers.
    pub body_timeout: Duration,
    /// The minimum rate at which a body must arrive, in bytes per second. 0 disables the limit.
    pub min_body_rate: usize,
    /// The extra time that a body may take in addition to the time allowed by `min_body_rate`.
    pub body_grace: Duration,
    /// The maximum number of open connections. Further connections wait to be accepted.
    pub max_connections: usize,
    /// The maximum number of open connections from one IP address. Further connections are closed. 0 disables the
    /// limit.
    pub max_connections_per_address: usize,
    /// The maximum number of requests in flight.
    pub max_requests: usize,
    /// The maximum memory that all deliveries in flight may use together, in bytes.
    pub memory_budget: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max_body: 1 << 20,
            max_header_bytes: 32 << 10,
            max_headers: 100,
            header_timeout: Duration::from_secs(15),
            // Load balancers reuse an idle connection for up to 60 s, so the gateway must keep it open for longer.
            idle_timeout: Duration::from_secs(75),
            body_timeout: Duration::from_secs(10),
            min_body_rate: 1 << 10,
            body_grace: Duration::from_secs(5),
            max_connections: 10_000,
            max_connections_per_address: 0,
            max_requests: 20_000,
            memory_budget: 256 << 20,
        }
    }
}
