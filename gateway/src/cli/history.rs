//! `hookgate history`: searches, shows, replays, exports and erases past events. The commands open the store
//! themselves, or use the management API.
//!
//! Any text printed here may come from an untrusted sender and must be escaped.

mod access;
mod arguments;
mod erase;
mod export;
pub(super) mod filter;
mod remote;
mod replay;
pub(super) mod replays;
mod search;
mod show;

use std::io::{self, Write};

use access::History;
use clap::{Args, Subcommand};
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::{Problem, Problems};
use hookgate_history::{Filter, Gap, HistoryStore, Timeline};
use hookgate_message::{Message, escape};

use super::admin_client::load_history_settings;
use super::api::OptionalApi;
use super::command_error::{CommandError, exit_code};
use super::times::format_time;
use super::{ConfigFile, help};

/// The maximum number of gaps that are printed as text.
const MAX_GAPS: usize = 5;

/// The subcommands of `history`.
#[derive(Debug, Subcommand)]
pub enum HistoryCommand {
    /// List the events that match all given filters, newest first
    #[command(after_help = help::HISTORY_SEARCH)]
    Search(Box<search::SearchCommand>),
    /// Print an event's timeline and its request
    #[command(after_help = help::HISTORY_SHOW)]
    Show {
        /// The provider's id, the ce-id, or the id of one of the event's deliveries
        #[arg(value_parser = parse_non_empty)]
        id: String,
        #[command(flatten)]
        within: SourceFilter,
        #[command(flatten)]
        api: OptionalApi,
        /// Print one JSON object with `timelines` and `total`
        #[arg(long)]
        json: bool,
    },
    /// Send the events that match all given filters again, in order within each key, as a job that a worker runs
    #[command(after_help = help::HISTORY_REPLAY)]
    Replay(Box<replay::ReplayCommand>),
    /// Write the events that match all given filters with their payloads as NDJSON, oldest first
    #[command(after_help = help::HISTORY_EXPORT)]
    Export(Box<filter::EventFilter>),
    /// Erase one event, or everything about a tenant. This does not stop the delivery of any event
    #[command(after_help = help::HISTORY_ERASE)]
    Erase(erase::EraseCommand),
}

/// The arguments that all subcommands have.
#[derive(Debug, Args)]
pub struct SourceFilter {
    /// Only events of this tenant
    #[arg(long, value_parser = parse_name)]
    tenant: Option<String>,
    /// Only events of this source, including those of its bound accounts; the tenant may be omitted, and in a search `*` matches any text
    #[arg(long, value_name = "TENANT/SOURCE", value_parser = parse_name)]
    source: Option<String>,
    #[command(flatten)]
    pub(super) file: ConfigFile,
}

fn parse_non_empty(text: &str) -> Result<String, &'static str> {
    Some(text.trim().to_owned())
        .filter(|text| !text.is_empty())
        .ok_or("the value is empty")
}

pub(super) fn parse_name(text: &str) -> Result<String, &'static str> {
    parse_non_empty(&text.trim().trim_matches('/').to_ascii_lowercase())
}

impl SourceFilter {
    fn filter(&self) -> Filter {
        Filter {
            tenant: self.tenant.clone(),
            source: self.source.clone(),
            ..Filter::default()
        }
    }

    fn open(&self, api: &OptionalApi) -> Result<History, CommandError> {
        open(&self.file, api)
    }
}

/// Returns the tenant, if a filter's tenant or source names one.
fn only_tenant(filter: &Filter) -> Option<&str> {
    let source_tenant = filter
        .source
        .as_deref()
        .and_then(|source| Some(source.split_once('/')?.0));
    filter
        .tenant
        .as_deref()
        .or(source_tenant)
        .filter(|tenant| !tenant.contains('*'))
}

fn open(file: &ConfigFile, api: &OptionalApi) -> Result<History, CommandError> {
    Ok(match api.connect(&file.config)? {
        Some(client) => History::Remote(Box::new(remote::RemoteHistory(client))),
        None => History::Local(Box::new(open_store(file)?)),
    })
}

fn open_store(file: &ConfigFile) -> Result<HistoryStore, CommandError> {
    let Some(settings) = load_history_settings(&file.config)? else {
        let mut problems = Problems::of(&file.config);
        let problem = Problem::error(KeyPath::new(&["history"]), "the history is off");
        problems.add(problem.hint("add a [history] section; events are recorded from then on"));
        return Err(CommandError::Config(problems));
    };
    Ok(HistoryStore::open(&settings.location)?)
}

impl HistoryCommand {
    /// Returns whether the command must end when its output is closed.
    pub(super) fn is_streaming(&self) -> bool {
        matches!(self, Self::Search(search) if search.follow) || matches!(self, Self::Export(_))
    }
}

/// Runs a `history` subcommand and returns its exit code.
pub(super) fn run(command: &HistoryCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = match command {
        HistoryCommand::Search(search) => search.run(out, err),
        HistoryCommand::Show {
            id,
            within: source_filter,
            api,
            json,
        } => source_filter
            .open(api)
            .and_then(|mut history| show(&mut history, id, source_filter, *json, out, err)),
        HistoryCommand::Replay(replay) => replay.run(out, err),
        HistoryCommand::Export(events) => export::run(events, out, err),
        HistoryCommand::Erase(erase) => erase.run(out, err),
    };
    exit_code(result, err)
}

/// Returns the timelines of an id and their total number, or an error if there is none.
fn find(
    history: &mut History,
    id: &str,
    source_filter: &SourceFilter,
    err: &mut dyn Write,
) -> Result<(Vec<Timeline>, usize), CommandError> {
    if source_filter
        .source
        .as_ref()
        .is_some_and(|source| source.contains('*'))
    {
        return Err(CommandError::other(
            "`--source` takes `*` only in a search\nhint: use `--tenant`, or name one source",
        ));
    }
    let timelines = history.timelines(id, &source_filter.filter())?;
    if !timelines.0.is_empty() {
        return Ok(timelines);
    }
    let filter = source_filter.filter();
    let (gaps, removed) = history.omissions(&filter)?;
    warn_of_gaps(&gaps, err)?;
    let hint = match removed {
        None => "`hookgate history search --find ID` also finds the ids that destinations got"
            .to_owned(),
        Some(removed) => removed.describe(&filter),
    };
    Err(CommandError::Absent(format!(
        "the history has no event or delivery with the id `{}`\nhint: {hint}",
        escape::line(id)
    )))
}

/// Returns the source and the message of the only event with this id.
pub(super) fn stored_message(
    id: &str,
    source_filter: &SourceFilter,
    err: &mut dyn Write,
) -> Result<(String, Message), CommandError> {
    let absent_error = |message: &str| CommandError::Absent(message.into());
    let mut history = History::Local(Box::new(open_store(&source_filter.file)?));
    let (timelines, _) = find(&mut history, id, source_filter, err)?;
    let mut events = timelines.into_iter().filter_map(|timeline| timeline.event);
    let event = events.next().ok_or_else(|| {
        absent_error("the history has only rejections or duplicates with this id")
    })?;
    if events.next().is_some() {
        return Err(absent_error(
            "several events have this id\nhint: use one of the delivery ids that `hookgate history show` prints",
        ));
    }
    let message = open_store(&source_filter.file)?
        .messages(&[event.delivery])?
        .into_values()
        .next();
    let missing_message =
        "the event's payload is not stored\nhint: check the source's `store_bodies`";
    Ok((
        event.source,
        message.ok_or_else(|| absent_error(missing_message))?,
    ))
}

fn show(
    history: &mut History,
    id: &str,
    source_filter: &SourceFilter,
    json: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let (timelines, total) = find(history, id, source_filter, err)?;
    if json {
        let document = serde_json::json!({ "timelines": timelines, "total": total });
        return Ok(write_json(&document, out)?);
    }
    for (index, timeline) in timelines.iter().enumerate() {
        if index > 0 {
            writeln!(out)?;
        }
        show::write(timeline, out)?;
        warn_of_gaps(&timeline.gaps, err)?;
    }
    if total > timelines.len() {
        writeln!(
            out,
            "\nthe newest {} of {total} events with this id; to select one, use its delivery id",
            timelines.len()
        )?;
    }
    Ok(())
}

pub(super) fn write_json(value: &impl serde::Serialize, out: &mut dyn Write) -> io::Result<()> {
    writeln!(
        out,
        "{}",
        escape::lines(&format!("{:#}", serde_json::json!(value)))
    )
}

fn count_with_noun(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Prints the latest gaps.
fn warn_of_gaps(gaps: &[Gap], err: &mut dyn Write) -> io::Result<()> {
    let (earlier, latest) = gaps.split_at(gaps.len().saturating_sub(MAX_GAPS));
    if !earlier.is_empty() {
        let lost_records = count_with_noun(earlier.iter().map(|gap| gap.lost).sum(), "record");
        writeln!(
            err,
            "warning: the history has {} with {lost_records} lost before the following ones",
            count_with_noun(earlier.len() as u64, "gap")
        )?;
    }
    for gap in latest {
        let description = match gap.lost {
            0 => "the store was unavailable, and records were written late".to_owned(),
            // A tenant token sees no higher number.
            1 => "at least 1 record could not be written".to_owned(),
            lost => format!("{} could not be written", count_with_noun(lost, "record")),
        };
        writeln!(
            err,
            "warning: the history has a gap from {} to {}: {description}",
            format_time(gap.from),
            format_time(gap.to)
        )?;
    }
    Ok(())
}
