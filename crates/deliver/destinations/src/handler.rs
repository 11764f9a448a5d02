//! A destination that calls an async Rust function in this process.

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_message::{Context, Received};
use hookgate_policy::destination::Deliver;
use tokio::time::timeout;

/// An event, as passed to a handler. It owns its data, so a handler can be a closure and can move the event elsewhere.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Webhook {
    /// The idempotency key. It is the same for every redelivery of this event, and different for every other event.
    pub effect: String,
    /// The event's id, which is unique within its source.
    pub id: String,
    /// The name of the tenant that received the event.
    pub tenant: String,
    /// The name of the source that received the event.
    pub source: String,
    /// The event type, such as `github.push`.
    pub kind: String,
    /// The time at which the event occurred or, if that is unknown, at which the gateway received it (RFC 3339, UTC).
    pub time: String,
    /// The ordering key, if the event has one. Events with the same key are handled in order.
    pub subject: Option<String>,
    /// The body's content type.
    pub content_type: Option<String>,
    /// The W3C `traceparent`: Hookgate's if tracing is on, and otherwise that of the webhook request.
    pub traceparent: Option<String>,
    /// Details of the webhook request: the provider's headers ([`Context::header`]), method, path and query, the flags
    /// and the provider's sequence number.
    pub context: Context<'static>,
    /// The request body, exactly as the provider sent it.
    pub body: Vec<u8>,
}

impl From<&Received<'_>> for Webhook {
    fn from(event: &Received<'_>) -> Self {
        Self {
            effect: event.effect().into(),
            id: event.id.into(),
            tenant: event.tenant.into(),
            source: event.source.into(),
            kind: event.kind.into(),
            time: event.time.into(),
            subject: event.subject.map(Into::into),
            content_type: event.content_type.map(Into::into),
            traceparent: event.traceparent.map(Into::into),
            context: event.context.clone().into_owned(),
            body: event.body.to_vec(),
        }
    }
}

/// A handler function and its timeout.
pub struct Handler<H> {
    /// The function that handles each event.
    pub handle: H,
    /// The timeout of each call.
    pub timeout: Duration,
}

impl<H, F> Deliver for Handler<H>
where
    H: Fn(Webhook) -> F + Send + Sync + 'static,
    F: Future<Output = Result<(), Failure>> + Send,
{
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        let time_limit = self.timeout;
        let timeout_error =
            |_| Failure::transient(format!("the handler did not finish within {time_limit:?}"));
        timeout(time_limit, (self.handle)(event.into()))
            .await
            .map_err(timeout_error)?
    }
}

#[cfg(test)]
mod tests {
    use hookgate_policy::event::Event;
    use hookgate_policy::testing::sample;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_handler_receives_its_event_and_is_cancelled_on_timeout() {
        let request = r#""method":"PUT","headers":[["x-shop","north"]],"generation""#;
        let message = sample("a", "e1", 1).with("\"generation\"", request).whole();
        let handle = |event: Webhook| async move {
            assert_eq!(
                (
                    event.context.method.as_deref(),
                    event.context.header("X-Shop")
                ),
                (Some("PUT"), Some("north"))
            );
            assert_eq!(
                (&*event.effect, &*event.body),
                ("effect of e1", &b"body of e1"[..])
            );
            std::future::pending().await
        };
        let handler = Handler {
            handle,
            timeout: Duration::from_secs(7),
        };
        let result = handler.deliver(&Event::read(&message).unwrap()).await;
        assert_eq!(
            result,
            Err(Failure::transient("the handler did not finish within 7s"))
        );
    }
}
