//! Prints events, and posts them to the application.

use std::io::Write;

use hookgate_api::EventMessage;
use hookgate_destinations::http::loops::LoopGuard;
use hookgate_listeners::client::{self, ClientError};
use hookgate_message::{Message, Received, escape, header};
use hookgate_net::client::endpoint::{Endpoint, UrlError};
use hookgate_net::forward::Forwarding;
use http::HeaderValue;
use http::uri::PathAndQuery;
use serde_json::json;
use tokio::time::sleep;

use super::{ListenCommand, POLL_INTERVAL};
use crate::cli::command_error::CommandError;

/// Maximum number of characters shown from the application's error response.
const MAX_ERROR_CHARS: usize = 200;

pub(super) fn to_message(event: EventMessage) -> Message {
    let attributes = event.attributes.into_iter();
    Message {
        deduplication_id: event.deduplication_id,
        group_id: event.group_id,
        attributes: attributes
            .map(|(name, value)| (name.into(), value))
            .collect(),
        body: event.body.into(),
    }
}

pub(super) struct EventForwarder<'a> {
    pub command: &'a ListenCommand,
    /// The application's endpoint, and the path and query to request.
    to: Option<(Endpoint, PathAndQuery)>,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
}

impl<'a> EventForwarder<'a> {
    pub fn new(
        command: &'a ListenCommand,
        out: &'a mut dyn Write,
        err: &'a mut dyn Write,
    ) -> Result<Self, CommandError> {
        let forward_target = command.to.as_deref().map(|url| {
            let parsed = Endpoint::from_url(url, None);
            let parsed = parsed
                .and_then(|(to, target)| Ok((to, target.parse().map_err(|_| UrlError::Form)?)));
            // The error does not quote the URL, which may contain a token.
            parsed.map_err(|error| {
                CommandError::Absent(format!(
                    "`--to`: {error}\nhint: write it as http://localhost:3000/hooks"
                ))
            })
        });
        Ok(Self {
            command,
            to: forward_target.transpose()?,
            out,
            err,
        })
    }

    /// `place` follows the name of the source.
    pub fn print_ready(&mut self, place: &str) -> Result<(), CommandError> {
        let source = self.command.source.as_deref().unwrap_or("all sources");
        let target_note = self
            .to
            .as_ref()
            .map(|(to, _)| format!(", which go to {to}"));
        self.print_line(&format!(
            "ready: events of {source}{place}{}",
            target_note.unwrap_or_default()
        ))
    }

    /// Prints and posts an event. `position` starts its line, and `advice` follows a failure.
    pub async fn forward(
        &mut self,
        position: &str,
        message: &Message,
        advice: &str,
    ) -> Result<(), CommandError> {
        let event = match Received::read(message) {
            Ok(event) => event,
            Err(error) => return self.print_line(&format!("{position}  skipped: {error}")),
        };
        let Received {
            tenant,
            source,
            kind,
            id,
            body,
            ..
        } = &event;
        let text = self.command.body.then(|| String::from_utf8_lossy(body));
        if self.command.api.is_json() {
            let line = json!({
                "delivery": event.context.delivery, "tenant": tenant, "source": source, "type": kind, "id": id,
                "body_bytes": body.len(), "body": text,
            });
            writeln!(self.out, "{}", escape::line(&line.to_string()))?;
        } else {
            self.print_line(&format!(
                "{position}  {tenant}/{source}  {kind}  {id}  {} bytes",
                body.len()
            ))?;
            if let Some(text) = text {
                writeln!(self.out, "{}", escape::lines(text.trim_end()))?;
            }
        }
        self.post(&event, advice).await
    }

    /// Posts an event once, waiting until the application accepts a connection.
    async fn post(&mut self, event: &Received<'_>, advice: &str) -> Result<(), CommandError> {
        let Some((to, target)) = self.to.clone() else {
            return Ok(());
        };
        let forwarding = Forwarding {
            mode: self.command.request,
            is_signed: false,
            wrap_cloudevents: self.command.wrap_cloudevents,
        };
        let mut head = match forwarding.request(event, &target) {
            Ok(head) => head,
            Err(error) => return self.print_line(&format!("  not sent: {error}")),
        };
        let via_header = LoopGuard::at(to.authority.as_str(), target.path()).via(event);
        let via_header = HeaderValue::try_from(via_header).expect("marks are hexadecimal");
        head.headers.insert(header::VIA, via_header);
        let body = bytes::Bytes::copy_from_slice(&event.body);
        let mut is_reported = false;
        let failure = loop {
            match client::deliver(
                &to,
                &head.method,
                head.target.as_str(),
                &head.headers,
                body.clone(),
            )
            .await
            {
                Ok(reply) if reply.status.is_success() => {
                    return self.print_line(&format!("  -> {}", reply.status));
                }
                Ok(reply) => {
                    let response_body = String::from_utf8_lossy(&reply.body);
                    let response_body: String =
                        response_body.trim().chars().take(MAX_ERROR_CHARS).collect();
                    break format!("{} {response_body}", reply.status);
                }
                Err(ClientError::NoResponse { reason, .. }) => {
                    break format!("no response: {reason}");
                }
                Err(ClientError::Connect { .. }) if is_reported => sleep(POLL_INTERVAL).await,
                Err(ClientError::Connect { .. }) => {
                    is_reported = true;
                    self.print_line(&format!(
                        "  cannot connect to {to}: waiting for the application"
                    ))?;
                }
            }
        };
        self.print_line(&format!("  -> {}{advice}", failure.trim_end()))
    }

    /// With `--json`, standard output has only events.
    pub fn print_line(&mut self, line: &str) -> Result<(), CommandError> {
        let line = escape::line(line);
        Ok(if self.command.api.is_json() {
            writeln!(self.err, "{line}")
        } else {
            writeln!(self.out, "{line}")
        }?)
    }

    pub fn warn(&mut self, message: &str) {
        let _ = writeln!(self.err, "warning: {message}");
    }
}
