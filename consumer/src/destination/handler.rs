//! A destination in this process: one async function of an event.

use std::time::Duration;

use hookgate_message::{Context, Received};
use tokio::time::timeout;

use super::Deliver;
use crate::outcome::Failure;

/// An event as a handler gets it. It borrows nothing, so a closure can be a handler, and hand it on.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Webhook {
    /// The idempotency key: the same each time this event comes, and no other event's.
    pub effect: String,
    /// The event's id at its source.
    pub id: String,
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The type, such as `github.push`.
    pub kind: String,
    /// The time at which it happened, or else arrived (RFC 3339, UTC).
    pub time: String,
    /// The ordering key.
    pub subject: Option<String>,
    /// The body's content type.
    pub content_type: Option<String>,
    /// The delivery's `traceparent`.
    pub traceparent: Option<String>,
    /// Headers, flags, sequence and the other facts of the delivery.
    pub context: Context<'static>,
    /// The bytes that the provider sent.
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

/// A handler and its time limit.
pub(crate) struct Handler<H> {
    pub handle: H,
    pub within: Duration,
}

impl<H, F> Deliver for Handler<H>
where
    H: Fn(Webhook) -> F + Send + Sync + 'static,
    F: Future<Output = Result<(), Failure>> + Send,
{
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        let within = self.within;
        let late = |_| Failure::transient(format!("the handler did not end within {within:?}"));
        timeout(within, (self.handle)(event.into()))
            .await
            .map_err(late)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{Event, sample};

    #[tokio::test(start_paused = true)]
    async fn a_handler_gets_its_event_and_is_cut_off_at_its_time_limit() {
        let whole = sample("a", "e1", 1).whole();
        let handle = |event: Webhook| async move {
            assert_eq!(
                (&*event.effect, &*event.body),
                ("effect of e1", &b"body of e1"[..])
            );
            std::future::pending().await
        };
        let handler = Handler {
            handle,
            within: Duration::from_secs(7),
        };
        let ended = handler.deliver(&Event::read(&whole).unwrap()).await;
        assert_eq!(
            ended,
            Err(Failure::transient("the handler did not end within 7s"))
        );
    }
}
