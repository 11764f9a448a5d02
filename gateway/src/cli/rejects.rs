//! `hookgate rejects`: shows the deliveries that were most recently rejected, and the reasons.
//!
//! Any text printed here may come from an untrusted sender and must be escaped.

mod merge;
mod remote;

use std::fmt::Write as _;
use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

use clap::Subcommand;
use hookgate_history::RejectionFilter;
use hookgate_message::escape;
use hookgate_message::pattern::matches_pattern;
use serde_json::{Value, json};
use uuid::Uuid;

use super::admin_client::{AdminAddress, runtime};
use super::api::{OptionalApi, with_query};
use super::command_error::{CommandError, exit_code};
use super::{help, history, table};

/// The subcommands of `rejects`.
#[derive(Debug, Subcommand)]
pub enum RejectsCommand {
    /// List the most recently rejected deliveries, with the reason for each
    #[command(after_help = help::REJECTS_LIST)]
    List {
        /// Maximum number of rejections to show
        #[arg(long, default_value_t = 20)]
        limit: usize,
        /// The rejections to include
        #[command(flatten)]
        filter: RejectFilter,
        /// The location of the gateway
        #[command(flatten)]
        admin: RejectLocation,
        /// Print one JSON object with `rejects` (in full) and `total`
        #[arg(long)]
        json: bool,
    },
    /// Show one rejected delivery: the reason, its headers without credentials, and its body's size and digest
    #[command(after_help = help::REJECTS_SHOW)]
    Show {
        /// The delivery's id, from `list`, the log or the Hookgate-Delivery response header; if omitted, the most
        /// recent rejection
        #[arg(conflicts_with_all = ["tenant", "source", "status"], value_parser = parse_delivery_id)]
        delivery: Option<Uuid>,
        /// The rejections to choose from
        #[command(flatten)]
        filter: RejectFilter,
        /// The location of the gateway
        #[command(flatten)]
        admin: RejectLocation,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

fn parse_delivery_id(text: &str) -> Result<Uuid, &'static str> {
    let id = text.trim().parse();
    id.map_err(|_| "not a delivery id; `hookgate rejects list` shows the ids")
}

/// The arguments that locate the gateway's admin listener, or the API.
#[derive(Debug, clap::Args)]
#[command(mut_arg("admin", |arg| arg.conflicts_with_all(["api", "token"])))]
pub struct RejectLocation {
    #[command(flatten)]
    admin: AdminAddress,
    #[command(flatten)]
    api: OptionalApi,
}

/// Filter arguments. A rejection must match every argument that is given.
#[derive(Debug, clap::Args)]
pub struct RejectFilter {
    /// Only rejections for this tenant
    #[arg(long, value_parser = history::parse_name)]
    tenant: Option<String>,
    /// Only rejections for this source; the tenant may be omitted, and `*` matches any text
    #[arg(long, value_name = "TENANT/SOURCE", value_parser = history::parse_name)]
    source: Option<String>,
    /// Only rejections with this HTTP status; use 404 for unknown sources
    #[arg(long, value_parser = clap::value_parser!(u16).range(400..600))]
    status: Option<u16>,
}

/// Returns a page with up to `limit` of the rejections in the running gateway's memory.
fn fetch_recent(
    admin: &AdminAddress,
    filter: &RejectionFilter,
    limit: usize,
) -> Result<Value, CommandError> {
    let admin_client = admin.resolve()?;
    let get = |target: &str| runtime()?.block_on(admin_client.get::<Value>(target));
    if let Some(id) = filter.delivery {
        return Ok(json!({ "rejects": [get(&format!("/rejects/{id}"))?] }));
    }
    let pattern = filter.source_pattern();
    // The gateway reports a source that it does not serve, but knows no patterns.
    let parameters = [
        ("limit", Some(usize::MAX.to_string())),
        (
            "source",
            pattern.clone().filter(|pattern| !pattern.contains('*')),
        ),
        ("status", filter.status.map(|status| status.to_string())),
    ];
    let page = get(&with_query("/rejects", parameters))?;
    let patterns = [
        pattern,
        filter.tenant.as_ref().map(|tenant| format!("{tenant}/*")),
    ];
    let is_match = |reject: &&Value| {
        let source = reject["source"].as_str().unwrap_or_default();
        patterns
            .iter()
            .flatten()
            .all(|pattern| matches_pattern(pattern, source))
    };
    let matching_rejects: Vec<_> = items(&page["rejects"]).filter(is_match).collect();
    Ok(
        json!({ "rejects": matching_rejects[..limit.min(matching_rejects.len())], "total": matching_rejects.len() }),
    )
}

/// Returns a page with the newest `limit` matching rejections, and their total number.
fn find(
    RejectLocation { admin, api }: &RejectLocation,
    filter: &RejectionFilter,
    limit: usize,
    err: &mut dyn Write,
) -> Result<Value, CommandError> {
    if let Some(api) = admin
        .config()
        .map(|config| api.connect(config))
        .transpose()?
        .flatten()
    {
        return remote::find(&api, filter, limit);
    }
    let history = match admin.history() {
        // Without the history's secrets, the gateway can still be asked. That reports any other error in the file.
        Err(error) if admin.resolve().is_ok() => writeln!(
            err,
            "warning: only the running gateway's rejections are shown\n{error}"
        )
        .map(|()| None)?,
        history => history?,
    };
    let Some(history) = history else {
        return fetch_recent(admin, filter, limit);
    };
    let recent = fetch_recent(admin, filter, usize::MAX)
        .map(|page| items(&page["rejects"]).cloned().collect());
    merge::with_history(recent, (&history.location, filter), limit, err)
}

/// Runs a `rejects` subcommand and returns its exit code.
pub(super) fn run(command: &RejectsCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(print(command, out, err), err)
}

fn print(
    command: &RejectsCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let (RejectsCommand::List {
        admin,
        json,
        filter,
        ..
    }
    | RejectsCommand::Show {
        admin,
        json,
        filter,
        ..
    }) = command;
    let (limit, delivery) = match command {
        RejectsCommand::List { limit, .. } => (*limit, None),
        RejectsCommand::Show { delivery, .. } => (1, *delivery),
    };
    let filter = RejectionFilter {
        delivery,
        tenant: filter.tenant.clone(),
        source: filter.source.clone(),
        status: filter.status,
    };
    let mut page = find(admin, &filter, limit, err)?;
    if let RejectsCommand::Show { .. } = command {
        let newest_rejection = page["rejects"].get(0).cloned();
        page = newest_rejection.ok_or_else(|| {
            CommandError::Absent("the gateway has no record of a matching rejection".into())
        })?;
    }
    match command {
        _ if *json => writeln!(out, "{}", escape::lines(&format!("{page:#}")))?,
        RejectsCommand::List { .. } => list(&page, out)?,
        RejectsCommand::Show { .. } => show(&page, out)?,
    }
    Ok(())
}

fn list(page: &Value, out: &mut dyn Write) -> io::Result<()> {
    let rows: Vec<_> = items(&page["rejects"]).map(rejection_row).collect();
    if !rows.is_empty() {
        let titles = ["TIME", "DELIVERY", "SOURCE", "STATUS", "KIND", "REASON"];
        table::write(&titles.map(str::to_owned), &rows, out)?;
    }
    let listed_count = rows.len() as u64;
    let total = page["total"].as_u64().unwrap_or(0);
    let plural = if total == 1 { "" } else { "s" };
    if listed_count < total {
        writeln!(
            out,
            "the newest {listed_count} of {total} rejection{plural}; to see all, use `--limit {total}`"
        )
    } else {
        writeln!(out, "{total} rejection{plural}")
    }
}

fn rejection_row(reject: &Value) -> [String; 6] {
    let mut reason = escaped_text(&reject["reason"]);
    if reject["source"].is_null() {
        let _ = write!(reason, ": {}", escaped_text(&reject["request"]["path"]));
    }
    for (name, clue) in explanation_fields(reject) {
        let _ = write!(reason, "; {name}: {clue}");
    }
    let field = |name: &str| escaped_text(&reject[name]);
    [
        format_received_at(reject),
        field("delivery"),
        field("source"),
        field("status"),
        field("kind"),
        reason,
    ]
}

fn show(reject: &Value, out: &mut dyn Write) -> io::Result<()> {
    let mut line = |name: &str, value: &str| writeln!(out, "{name:<13}{value}");
    line("time", &format_received_at(reject))?;
    for name in ["delivery", "source", "sender", "status", "kind", "reason"] {
        line(name, &escaped_text(&reject[name]))?;
    }
    for (name, clue) in explanation_fields(reject) {
        line(&name, &clue)?;
    }
    if reject["explanation"].is_null() {
        let reason = "not diagnosed: there were too many rejections of this kind; `list` shows the diagnosed ones";
        line("explanation", reason)?;
    }
    let request = &reject["request"];
    if request.is_null() {
        let reason = match reject["explanation"].is_null() {
            _ if reject["metadata_only"] == true => {
                "not kept: the source has `store_bodies = false`"
            }
            true => "not kept: too many rejections arrived at the same time",
            false => {
                "not kept: this was a duplicate that waited for another delivery of the same event"
            }
        };
        return line("request", reason);
    }
    let method = escaped_text(&request["method"]);
    let path = escaped_text(&request["path"]);
    line("request", &format!("{method} {path}"))?;
    let digest = request["body_sha256"].as_str();
    let digest = digest.map_or("no digest".into(), |hex| format!("SHA-256 {hex}"));
    let body = match request["body_bytes"].as_u64() {
        Some(bytes) => format!("{bytes} bytes, {digest}"),
        None => "not read, and its size was not declared".into(),
    };
    line("body", &escape::line(&body))?;
    for (index, header) in items(&request["headers"]).enumerate() {
        let title = if index == 0 { "headers" } else { "" };
        line(
            title,
            &[escaped_text(&header[0]), escaped_text(&header[1])].join(": "),
        )?;
    }
    match request["headers_left_out"].as_u64() {
        Some(extra @ 1..) => line("", &format!("and {extra} more")),
        _ => Ok(()),
    }
}

/// Returns the fields of a rejection's explanation as name and value pairs, with spaces for underscores in the names.
fn explanation_fields(reject: &Value) -> impl Iterator<Item = (String, String)> {
    let explanation_fields = reject["explanation"].as_object().into_iter().flatten();
    explanation_fields
        .map(|(name, clue)| (escape::line(&name.replace('_', " ")), escaped_text(clue)))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn format_received_at(reject: &Value) -> String {
    let since = Duration::from_millis(reject["received_at"].as_u64().unwrap_or(0));
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// Formats a value with control characters escaped, so that it is safe to print to a terminal.
fn escaped_text(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => escape::line(text),
        other => escape::line(&other.to_string()),
    }
}
