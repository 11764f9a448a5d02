//! Follows the embedded queue through the admin listener. A consumer can remove an event before it is seen here.

use hookgate_api::EventMessage;
use hookgate_listeners::admin::OBJECTS_PATH;
use hookgate_process::clock::{Clock as _, SystemClock};
use serde::Deserialize;
use tokio::time::sleep;
use uuid::Uuid;

use super::POLL_INTERVAL;
use super::forward::{EventForwarder, to_message};
use crate::cli::admin_client::AdminClient;
use crate::cli::command_error::CommandError;
use crate::cli::cursor::QueueCursor;
use crate::cli::events::EventFilter;

/// Number of events fetched per request. It is small because each event can be as large as the queue's maximum message.
const PAGE_SIZE: usize = 20;

#[derive(Deserialize)]
struct ListenPage {
    events: Vec<ListedEvent>,
    next: u64,
    more: bool,
    total: u64,
    run: Option<Uuid>,
}

#[derive(Deserialize)]
struct ListedEvent {
    sequence: u64,
    sent_at: u64,
    #[serde(flatten)]
    message: EventMessage,
}

pub(super) struct QueueFollower<'a> {
    pub from: AdminClient,
    pub forwarder: EventForwarder<'a>,
}

impl QueueFollower<'_> {
    pub async fn follow(&mut self) -> Result<(), CommandError> {
        let command = self.forwarder.command;
        let mut cursor = self.start_cursor(command.after).await?;
        let filter =
            EventFilter::for_source(command.tenant.clone(), command.source.clone()).query();
        let mut is_unreachable = false;
        loop {
            let page = match self.fetch_page(cursor.after, &filter).await {
                Err(CommandError::Client(_)) => {
                    if !is_unreachable {
                        self.forwarder
                            .print_line("the gateway is unreachable: waiting for it")?;
                        is_unreachable = true;
                    }
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                page => page?,
            };
            if std::mem::take(&mut is_unreachable) {
                self.forwarder
                    .print_line("the gateway is reachable again")?;
            }
            if !cursor.advance(page.run, page.next) {
                continue;
            }
            for event in page.events {
                if cursor.mark_shown(event.sequence, event.sent_at) {
                    self.forward(event).await?;
                }
            }
            if !page.more {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn fetch_page(&self, after: u64, filter: &str) -> Result<ListenPage, CommandError> {
        self.from
            .get(&format!("/events?after={after}&limit={PAGE_SIZE}{filter}"))
            .await
    }

    /// Prints the `ready:` line and returns a cursor at the starting position.
    async fn start_cursor(&mut self, after: Option<u64>) -> Result<QueueCursor, CommandError> {
        // No event has an empty id, so this filter returns only queue positions and no events.
        let mut page = self.fetch_page(0, "&id=").await?;
        while page.more && after.is_none() {
            page = self.fetch_page(page.next, "&id=").await?;
        }
        let cursor = QueueCursor::new(after.unwrap_or(page.next), page.run, SystemClock.wall_ms());
        self.forwarder.print_ready("")?;
        if after.is_none() && page.total > 0 {
            self.forwarder.print_line(&format!(
                "earlier events in the queue: {}; use `--after 0` to include them",
                page.total
            ))?;
        }
        Ok(cursor)
    }

    async fn forward(&mut self, event: ListedEvent) -> Result<(), CommandError> {
        let sequence = event.sequence;
        let mut message = to_message(event.message);
        if let Some(at) = message.object_location() {
            let target = format!("{OBJECTS_PATH}{}/{}", at.bucket, at.key);
            match self.from.get_bytes(&target).await {
                Ok((http::StatusCode::OK, object)) => message = message.with_object(object),
                failed => {
                    let cause = failed
                        .map_or_else(|error| error.to_string(), |(status, _)| status.to_string());
                    return self.forwarder.print_line(&format!(
                        "{sequence}  skipped: the payload store did not return {}: {cause}",
                        at.key
                    ));
                }
            }
        }
        let advice = format!("; `--after {}` sends it again", sequence.saturating_sub(1));
        self.forwarder
            .forward(&sequence.to_string(), &message, &advice)
            .await
    }
}
