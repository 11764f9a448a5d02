//! Prints a preview as text. Any of it may come from an untrusted sender and must be escaped.

use std::io::{self, Write};

use hookgate_api::{DestinationPreview, EventPreview, RequestPreview, RoutePreview};
use hookgate_message::escape;

use crate::cli::table;

fn route_row(route: &RoutePreview, tenant: &str) -> [String; 4] {
    let name = if route.global {
        format!("global {}", route.name)
    } else {
        format!("{tenant}/{}", route.name)
    };
    let destination_text = if route.to.is_empty() {
        "(dropped)".into()
    } else {
        route.to.join(", ")
    };
    [
        name.as_str(),
        &route.result,
        &destination_text,
        &route.reason,
    ]
    .map(escape::line)
}

fn write_request(request: &RequestPreview, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out)?;
    let start = (!request.url.is_empty()).then(|| format!("{} {}", request.method, request.url));
    for line in start.iter().chain(&request.headers) {
        writeln!(out, "  {}", escape::line(line))?;
    }
    writeln!(out)?;
    match &request.body {
        Some(text) => escape::lines(text)
            .lines()
            .try_for_each(|line| writeln!(out, "  {line}")),
        None => writeln!(
            out,
            "  ({} bytes that are not UTF-8; --json prints them)",
            request.body_bytes
        ),
    }
}

fn write_destination(destination: &DestinationPreview, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "\ndestination {}", escape::line(&destination.name))?;
    if let Some(url) = &destination.refetch {
        writeln!(out, "  refetch: GET {}", escape::line(url))?;
    }
    let request_count = destination.requests.len();
    match &destination.error {
        Some(error) => writeln!(out, "  parked: {}", escape::line(error))?,
        None if request_count == 0 && destination.refetch.is_some() => {
            writeln!(
                out,
                "  the requests depend on the response, which `--fetched FILE` supplies"
            )?;
        }
        None if destination.items == 0 => writeln!(out, "  nothing would be sent")?,
        None if destination.items > request_count => {
            writeln!(
                out,
                "  the first {request_count} of {} requests",
                destination.items
            )?;
        }
        None => {}
    }
    destination
        .requests
        .iter()
        .try_for_each(|request| write_request(request, out))
}

pub(super) fn write(preview: &EventPreview, tenant: &str, out: &mut dyn Write) -> io::Result<()> {
    let rows: Vec<_> = preview
        .routes
        .iter()
        .map(|route| route_row(route, tenant))
        .collect();
    table::write(
        &["ROUTE", "RESULT", "TO", "REASON"].map(str::to_owned),
        &rows,
        out,
    )?;
    if preview.skipped {
        writeln!(
            out,
            "\nno route matches this type, so the event would be skipped"
        )?;
    } else if preview.destinations.is_empty() {
        writeln!(out, "\nno destination would get this event")?;
    }
    preview
        .destinations
        .iter()
        .try_for_each(|destination| write_destination(destination, out))
}
