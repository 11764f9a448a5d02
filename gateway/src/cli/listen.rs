//! `hookgate listen`: the events that a running gateway queues, printed and posted to an application.
//!
//! Looks into the queue and takes nothing out, so whatever becomes of a request, no event is lost by it.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use hookgate_message::{Message, Received, escape};
use hookgate_process::clock::{Clock as _, SystemClock};
use http::{HeaderMap, HeaderValue, Method};
use serde::Deserialize;
use tokio::time::sleep;
use uuid::Uuid;

use super::admin_client::{AdminAddress, AdminClient, AdminClientError, exit_code, runtime};
use super::cursor::QueueCursor;
use super::source;
use crate::http::client::{self, ClientError, Endpoint};

/// Events that are in memory at once: each may be as large as the queue takes.
const PAGE: usize = 20;
/// The time between looks for more events, and between tries of an application that is stopped.
const POLL: Duration = Duration::from_millis(100);
/// The most that is shown of an application's refusal, in characters.
const MOST_SHOWN: usize = 200;

/// Which events, and where to.
#[derive(Debug, clap::Args)]
pub struct ListenCommand {
    /// The source whose events are wanted [default: all]
    #[arg(value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// Your application, which gets each event as hookgate-worker would post it, unsigned [default: they are only printed]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// Begin after this sequence; 0 for all that stand in the queue [default: with the next that comes]
    #[arg(long, value_name = "SEQUENCE")]
    after: Option<u64>,
    /// Print each event's body too
    #[arg(long)]
    body: bool,
    /// Where the admin listener is
    #[command(flatten)]
    admin: AdminAddress,
}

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
    deduplication_id: String,
    group_id: String,
    attributes: BTreeMap<String, String>,
    body: String,
}

/// Listens until the process is ended, or nobody reads the output.
pub(super) fn run(listen: &ListenCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let ended = listen
        .prepare(out)
        .and_then(|mut it| runtime()?.block_on(it.follow(listen.after)));
    exit_code(ended, err)
}

impl ListenCommand {
    fn prepare<'a>(
        &'a self,
        out: &'a mut dyn Write,
    ) -> Result<EventForwarder<'a>, AdminClientError> {
        // With `--admin` the sources are not known.
        if let (Some(named), Some(loaded)) = (self.source.as_deref(), self.admin.configuration()?) {
            let known = source::meant(Some(named), &loaded.settings);
            known.map_err(|error| AdminClientError::Absent(error.to_string()))?;
        }
        let to = self.to.as_deref().map(|url| {
            Endpoint::of_url(url, None).map_err(|error| {
                // The URL is not repeated: it may hold a token.
                AdminClientError::Absent(format!(
                    "`--to`: {error}\nhint: write it as http://localhost:3000/hooks"
                ))
            })
        });
        Ok(EventForwarder {
            to: to.transpose()?,
            from: self.admin.resolve()?,
            command: self,
            out,
        })
    }
}

struct EventForwarder<'a> {
    command: &'a ListenCommand,
    from: AdminClient,
    /// The application, and the path and query that it is called with.
    to: Option<(Endpoint, String)>,
    out: &'a mut dyn Write,
}

impl EventForwarder<'_> {
    async fn follow(&mut self, after: Option<u64>) -> Result<(), AdminClientError> {
        let mut cursor = self.begin(after).await?;
        let filter = super::events::EventFilter::of_source(self.command.source.clone()).query();
        let mut is_away = false;
        loop {
            let page = match self.page(cursor.after, &filter).await {
                Err(AdminClientError::Client(_)) => {
                    if !is_away {
                        writeln!(self.out, "the gateway is away: waiting for it")?;
                        // For a gateway that is too old to name its runs.
                        cursor.after = 0;
                        is_away = true;
                    }
                    sleep(POLL).await;
                    continue;
                }
                page => page?,
            };
            if std::mem::take(&mut is_away) {
                writeln!(self.out, "the gateway is back")?;
            }
            if !cursor.advance(page.run, page.next) {
                continue;
            }
            for event in page.events {
                if cursor.take(event.sequence, event.sent_at) {
                    self.take(event).await?;
                }
            }
            if !page.more {
                sleep(POLL).await;
            }
        }
    }

    async fn page(&self, after: u64, filter: &str) -> Result<ListenPage, AdminClientError> {
        self.from
            .get(&format!("/events?after={after}&limit={PAGE}{filter}"))
            .await
    }

    /// Says what will happen, and returns the place from which it does.
    async fn begin(&mut self, after: Option<u64>) -> Result<QueueCursor, AdminClientError> {
        // No event has an empty id, so only places come back.
        let mut page = self.page(0, "&id=").await?;
        while page.more && after.is_none() {
            page = self.page(page.next, "&id=").await?;
        }
        let cursor = QueueCursor::new(after.unwrap_or(page.next), page.run, SystemClock.wall_ms());
        let of = self.command.source.as_deref().unwrap_or("all sources");
        let to = self
            .to
            .as_ref()
            .map(|(to, _)| format!(", which go to {to}"));
        writeln!(self.out, "ready: events of {of}{}", to.unwrap_or_default())?;
        if after.is_none() && page.total > 0 {
            writeln!(
                self.out,
                "the queue holds {} from before: `--after 0` begins with those",
                page.total
            )?;
        }
        Ok(cursor)
    }

    async fn take(&mut self, event: ListedEvent) -> Result<(), AdminClientError> {
        let (sequence, attributes) = (event.sequence, event.attributes.into_iter());
        let message = Message {
            deduplication_id: event.deduplication_id,
            group_id: event.group_id,
            attributes: attributes.map(|(name, it)| (name.into(), it)).collect(),
            body: event.body.into(),
        };
        let event = match Received::read(&message) {
            Ok(event) => event,
            Err(error) => return self.say(&format!("{sequence}  left out: {error}")),
        };
        let Received {
            tenant,
            source,
            kind,
            id,
            body,
            ..
        } = &event;
        self.say(&format!(
            "{sequence}  {tenant}/{source}  {kind}  {id}  {} bytes",
            body.len()
        ))?;
        if self.command.body {
            writeln!(
                self.out,
                "{}",
                escape::lines(String::from_utf8_lossy(body).trim_end())
            )?;
        }
        self.post(sequence, &event).await
    }

    /// Posts an event once, as soon as the application takes a connection.
    async fn post(&mut self, sequence: u64, event: &Received<'_>) -> Result<(), AdminClientError> {
        let Some((to, target)) = self.to.clone() else {
            return Ok(());
        };
        let mut headers = HeaderMap::new();
        for (name, value) in event.headers() {
            if let Ok(value) = HeaderValue::from_str(&value) {
                headers.append(name, value);
            }
        }
        let (body, mut is_told) = (bytes::Bytes::copy_from_slice(&event.body), false);
        let failure = loop {
            match client::deliver(&to, &Method::POST, &target, &headers, body.clone()).await {
                Ok(reply) if reply.status.is_success() => {
                    return self.say(&format!("  -> {}", reply.status));
                }
                Ok(reply) => {
                    let says = String::from_utf8_lossy(&reply.body);
                    let says: String = says.trim().chars().take(MOST_SHOWN).collect();
                    break format!("{} {says}", reply.status);
                }
                Err(ClientError::Answer { reason, .. }) => break format!("no answer: {reason}"),
                Err(ClientError::Connect { .. }) if is_told => sleep(POLL).await,
                Err(ClientError::Connect { .. }) => {
                    is_told = true;
                    self.say(&format!("  nothing listens at {to}: waiting for it"))?;
                }
            }
        };
        let (failure, before) = (failure.trim_end(), sequence.saturating_sub(1));
        self.say(&format!(
            "  -> {failure}; `--after {before}` sends it again"
        ))
    }

    fn say(&mut self, line: &str) -> Result<(), AdminClientError> {
        Ok(writeln!(self.out, "{}", escape::line(line))?)
    }
}
