//! The interface to this process's gateway: test events, silent sources and claims.

use async_trait::async_trait;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The program that receives deliveries. The caller has authorized each operation.
#[async_trait]
pub trait IngestHost {
    /// Processes the sample of a source's plugin as a delivery, without using the source's secrets.
    async fn send_test_event(&self, event: TestEvent) -> Result<TestDelivery, TestEventError>;

    /// Returns the silent sources of one tenant or of all, by name.
    fn silent_sources(&self, tenant: Option<&str>) -> Vec<SilentSource>;

    /// Returns the key of the claim for `TENANT/SOURCE/ID`, or the text itself if it is a key.
    fn claim_key(&self, event: &str) -> Option<String>;

    /// Returns an event's claim, after forgetting it if `forgets` is set. The error is a message for the log.
    async fn claim(&self, key: &str, forgets: bool) -> Result<EventClaim, String>;
}

/// A source that has accepted no event for its `expect_every`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SilentSource {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub name: String,
    /// The time of its latest event, or else the time at which `expect_every` was set.
    pub since: Timestamp,
}

/// The values for the sample of a source's plugin.
#[derive(Debug, Clone)]
pub struct TestEvent {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The event's id.
    pub id: String,
    /// The headers that are added, or replace the sample's.
    pub headers: Vec<(String, String)>,
    /// The body that replaces the sample's.
    pub body: Option<Vec<u8>>,
}

/// The reason why no test event was sent.
#[derive(Debug, Clone)]
pub enum TestEventError {
    /// This gateway does not have the source, or the source is unavailable.
    NotServed,
    /// The sample cannot be signed, or is too large. The message is for the client.
    Rejected(String),
}

/// A test event's request, and the response that a provider would have received.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct TestDelivery {
    /// The id of the delivery, by which its timeline is read.
    pub delivery: String,
    /// The request's method.
    pub method: String,
    /// The request's path and query, without tokens.
    pub target: String,
    /// The response's status.
    pub status: u16,
    /// Each header of the response as `NAME: VALUE`.
    pub headers: Vec<String>,
    /// The response's body.
    pub body: String,
}

/// An event's deduplication record.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct EventClaim {
    /// The claim, as `hookgate claims show --json` prints it. Missing if there is none.
    #[schema(value_type = Option<Object>)]
    pub claim: Option<Value>,
    /// Whether this request has forgotten the claim, so that the event's next delivery is queued again.
    pub forgotten: bool,
}
