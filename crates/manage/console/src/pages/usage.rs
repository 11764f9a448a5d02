//! The parts of a tenant's overview that show its usage and limits.

use hookgate_api::{LimitUsage, Usage};
use maud::{Markup, html};

use crate::view::components::{notice, table};
use crate::view::format::{bytes, number, time};

struct UsageRow {
    label: &'static str,
    usage: LimitUsage,
    format: fn(u64) -> String,
}

fn rows(all: &Usage) -> Vec<UsageRow> {
    let row = |label, usage, format: fn(u64) -> String| UsageRow {
        label,
        usage,
        format,
    };
    let mut rows = vec![
        row("Waiting and parked events", all.backlog, number),
        row("Stored data", all.stored, bytes),
    ];
    rows.extend((all.spill.used > 0).then(|| row("Spilled events", all.spill, bytes)));
    rows.extend(all.disk.map(|disk| row("Disk space", disk, bytes)));
    rows
}

/// Warns of each limit that is near or has been reached.
pub(super) fn render_limit_warnings(all: &Usage) -> Markup {
    html! {
        @for warning in all.warnings() {
            (notice(if warning.is_reached { "bad" } else { "warn" }, &warning.message, Some(&warning.hint)))
        }
    }
}

pub(super) fn card(all: &Usage) -> Markup {
    let rows = html! {
        @for row in rows(all) {
            tr {
                td { (row.label) }
                td data-label="Used" { ((row.format)(row.usage.used)) }
                td data-label="Limit" { (row.usage.limit.map_or("None".into(), row.format)) }
            }
        }
        @if let Some(history) = &all.history {
            tr {
                td { "History" }
                td data-label="Used" { (bytes(history.used)) }
                td data-label="Limit" { @if let Some(since) = history.kept_since { "Kept since " (time(since)) } @else { "Not reached" } }
            }
        }
        @if !all.is_complete {
            tr { td.muted colspan="3" { "This gateway cannot count the waiting and parked events." } }
        }
    };
    html! { section.card.flush { (table(&["Usage", "Used", "Limit"], rows)) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_shown_only_for_usage_near_its_limit() {
        let usage = Usage {
            backlog: LimitUsage {
                used: 79,
                limit: Some(100),
            },
            stored: LimitUsage {
                used: 1800,
                limit: Some(2048),
            },
            ..Usage::default()
        };
        let warnings_html = render_limit_warnings(&usage).0;
        assert!(
            warnings_html.contains("87% of the limit on stored data")
                && !warnings_html.contains("79%")
        );
        assert!(card(&usage).0.contains("1.7 KiB"));
    }
}
