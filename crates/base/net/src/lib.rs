//! Network code that the gateway and the worker share.
//!
//! | module | contents |
//! |---|---|
//! | [`address`] | the private-address filter, and a DNS resolver that applies it |
//! | [`tls`] | rustls configuration for clients, and PEM parsing |
//! | [`client`] | the outbound HTTP client |
//! | [`proxy`] | the `proxy` setting, which selects a forward proxy for each request |
//! | [`fetch`] | the settings of requests to providers |
//! | [`limits`] | the limits of a listener |
//! | [`observer`] | reports fetches of public keys |
//! | [`forward`] | converts an event into the request that an application receives |

pub mod address;
pub mod client;
pub mod fetch;
pub mod forward;
pub mod limits;
pub mod observer;
pub mod proxy;
pub mod tls;

pub use hookgate_body as body;
pub use hookgate_process::{circuit_breaker, error_chain};
