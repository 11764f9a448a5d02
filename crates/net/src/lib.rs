//! Network code that `hookgate` and `hookgate-worker` share.
//!
//! | module | contents |
//! |---|---|
//! | [`address`] | the private-address filter, and a DNS resolver that applies it |
//! | [`tls`] | rustls configuration for clients, and PEM parsing |
//! | [`client`] | the pooled outbound HTTP client |
//! | [`proxy`] | the `proxy` setting, which selects a forward proxy for each request |
//! | [`body`] | decompresses request bodies, and parses multipart forms |
//! | [`forward`] | converts an event into the request that an application receives |
//! | [`circuit_breaker`] | stops calls to a server that keeps failing |

pub mod address;
pub mod body;
pub mod circuit_breaker;
pub mod client;
pub mod forward;
pub mod proxy;
pub mod tls;

/// Joins the messages of an error and all its sources with colons. Consecutive equal messages appear once.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut messages: Vec<_> = chain.map(ToString::to_string).collect();
    messages.dedup();
    messages.join(": ")
}
