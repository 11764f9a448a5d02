//! The interface to a provider's API, from which `refetch` reads resources.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::Response;

use super::pace::Pace;
use super::{Destination, Turn};
use crate::breaker::ProbeOrder;
use crate::outcome::FailedAttempt;

/// A client for a provider's API.
pub trait ProviderApi: Send + Sync {
    /// Requests a resource of at most `limit` bytes.
    fn fetch<'a>(
        &'a self,
        path: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Response<Bytes>, FailedAttempt>>;

    /// Returns the API's scheme and authority.
    fn origin(&self) -> String;

    /// Returns the limits on concurrency and rate.
    fn limits(&self) -> &Pace;

    /// Makes the next request use a new connection.
    fn reset_connections(&self);
}

impl Destination<Box<dyn ProviderApi>> {
    /// Waits until the circuit breaker and the limits allow a request.
    pub async fn fetch_turn(&self, order: ProbeOrder) -> Turn<'_> {
        let (permit, slot) = self.call.limits().turn(&self.breaker, order).await;
        if permit.is_probe() {
            self.call.reset_connections();
        }
        (permit, slot)
    }
}
