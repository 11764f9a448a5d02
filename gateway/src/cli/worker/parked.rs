//! The `parked` commands: parses the arguments and runs the resulting command on the parking store.

mod pages;
mod print;
mod selection;
pub(super) mod store;
mod wait;

use std::io::Write;
use std::num::NonZeroUsize;
use std::sync::Arc;

use clap::{Args, Subcommand};
use hookgate_backlog::command::{Command, CommandKind, DetailedReport, Row, SkipUnit};
use hookgate_config::units::flag;
use hookgate_history::Recorder;
use hookgate_message::escape;
use hookgate_policy::history::WorkerHistory;
use hookgate_worker::hosted::mask_credentials;
use pages::Pages;
use selection::Selection;
use store::ParkingAccess;

use super::locator::ParkingLocation;
use super::runtime;
use crate::cli::command_error::CommandError;
use crate::cli::operator::{operator, parse_note};
use crate::cli::plan::PlanArgs;

/// The default number of keys that `list` prints.
const DEFAULT_LIST_LIMIT: usize = 100;

/// The default number of keys that `show` prints, and of events per key.
const DEFAULT_SHOW_LIMIT: usize = 10;

/// The subcommands of `parked`.
#[derive(Debug, Subcommand)]
pub enum ParkedCommand {
    /// List the parked keys
    List(ViewArgs),
    /// Show parked keys and their events, with errors, attempts, headers and payloads
    Show {
        /// The keys to show
        #[command(flatten)]
        look: ViewArgs,
        /// Show at most this many events of each key [default: 10; with --json 100]
        #[arg(long, value_name = "N")]
        events: Option<NonZeroUsize>,
    },
    /// Retry all events of the selected keys, in order. A key is unparked when it has no events left
    Retry {
        /// The keys to retry
        #[command(flatten)]
        paced: RetryArgs,
        /// Like --rate, for all keys together, per worker. --type, --since and --until then match any event of a key, by its
        /// arrival
        #[arg(long, value_name = "RATE", conflicts_with = "rate", value_parser = flag::rate)]
        total_rate: Option<u32>,
        /// Wait for the result, and exit with 1 if a key is parked again. The retry continues if this is interrupted
        #[arg(long)]
        wait: bool,
    },
    /// Stop a retry. The remaining events stay parked
    Stop(ChangeArgs),
    /// Remove the failed event, or the failed item of a split event, from each selected key, and retry the rest
    Skip {
        /// The keys to change
        #[command(flatten)]
        paced: RetryArgs,
        /// Skip only the event with this id, even if it has not failed. It must be the first event of its key
        #[arg(long)]
        id: Option<String>,
        /// Remove all unsent items of a split event, instead of only the item that failed
        #[arg(long)]
        whole_event: bool,
    },
    /// Remove all events of the selected keys without delivering them
    Drop(RetryArgs),
    /// Print the audit log of changes to parked keys, newest first
    Audit {
        /// Print at most this many records
        #[arg(long, value_name = "N", default_value = "100")]
        limit: NonZeroUsize,
        /// The configuration and the output format
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Debug, Args)]
pub struct CommonArgs {
    #[command(flatten)]
    config: ParkingLocation,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
pub struct ViewArgs {
    #[command(flatten)]
    which: Selection,
    /// Select only the event with this id, at any position in its key
    #[arg(long)]
    id: Option<String>,
    /// Start after this key
    #[arg(long, value_name = "KEY", conflicts_with = "key")]
    after: Option<String>,
    /// Print at most this many keys [default: list 100, show 10; with --json all]
    #[arg(long, value_name = "N")]
    limit: Option<NonZeroUsize>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    which: Selection,
    /// Select all parked keys
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    plan: PlanArgs,
    /// Your name in the audit record [default: $USER]
    #[arg(long, value_name = "NAME", value_parser = parse_note)]
    who: Option<String>,
    /// The reason to store in the audit record
    #[arg(long, value_name = "TEXT", value_parser = parse_note)]
    reason: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
pub struct RetryArgs {
    #[command(flatten)]
    change: ChangeArgs,
    /// The maximum number of events per second for each key, or a rate such as 600/m; 0 for no limit
    #[arg(long, default_value_t = 0, value_parser = flag::rate)]
    rate: u32,
}

impl ViewArgs {
    fn command(
        &self,
        kind: CommandKind,
        keys: usize,
        events: Option<NonZeroUsize>,
    ) -> Result<Command, CommandError> {
        let limit_or_default = |provided: Option<NonZeroUsize>, page| {
            provided
                .map(usize::from)
                .or((!self.common.json).then_some(page))
        };
        Ok(Command {
            which: self.which.filter_for(kind)?,
            what: kind,
            id: self.id.clone(),
            after: self.after.clone(),
            limit: limit_or_default(self.limit, keys),
            events: limit_or_default(events, DEFAULT_SHOW_LIMIT),
            ..Command::default()
        })
    }
}

impl ChangeArgs {
    fn command(
        &self,
        kind: CommandKind,
        rate: u32,
        id: Option<String>,
    ) -> Result<Command, CommandError> {
        if self.which.is_all() && id.is_none() && !self.all {
            return Err(CommandError::other(
                "no key is selected\nhint: select a key with `--key`, or all keys with `--all`",
            ));
        }
        Ok(Command {
            which: self.which.filter_for(kind)?,
            what: kind,
            id,
            dry_run: self.plan.dry_run,
            rate,
            who: operator(self.who.as_deref()),
            reason: self.reason.clone().unwrap_or_default(),
            ..Command::default()
        })
    }
}

impl RetryArgs {
    fn command(
        &self,
        kind: CommandKind,
        id: Option<String>,
    ) -> Result<(&CommonArgs, Command), CommandError> {
        Ok((
            &self.change.common,
            self.change.command(kind, self.rate, id)?,
        ))
    }
}

impl ParkedCommand {
    fn change(&self) -> Option<&ChangeArgs> {
        match self {
            Self::Retry { paced, .. } | Self::Skip { paced, .. } | Self::Drop(paced) => {
                Some(&paced.change)
            }
            Self::Stop(change) => Some(change),
            Self::List(_) | Self::Show { .. } | Self::Audit { .. } => None,
        }
    }

    fn selection(&self) -> Option<&Selection> {
        match self {
            Self::List(args) | Self::Show { look: args, .. } => Some(&args.which),
            _ => self.change().map(|change| &change.which),
        }
    }

    /// Runs the command.
    pub fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let (common, mut command) = match self {
            Self::List(args) => (
                &args.common,
                args.command(CommandKind::List, DEFAULT_LIST_LIMIT, None)?,
            ),
            Self::Show { look: args, events } => (
                &args.common,
                args.command(CommandKind::Show, DEFAULT_SHOW_LIMIT, *events)?,
            ),
            Self::Retry {
                paced,
                total_rate,
                wait,
            } => {
                let command = match total_rate {
                    Some(rate) => paced.change.command(CommandKind::Replay, *rate, None)?,
                    None => paced.change.command(CommandKind::Retry, paced.rate, None)?,
                };
                if *wait {
                    return wait::retry_and_wait(&paced.change, command, out, err);
                }
                (&paced.change.common, command)
            }
            Self::Stop(change) => (&change.common, change.command(CommandKind::Stop, 0, None)?),
            Self::Skip { paced, id, .. } => paced.command(CommandKind::Skip, id.clone())?,
            Self::Drop(paced) => paced.command(CommandKind::Drop, None)?,
            Self::Audit { limit, common } => return common.print_audit(limit.get(), out),
        };
        let skip_unit = match self {
            Self::Skip {
                whole_event: true, ..
            } => SkipUnit::Event,
            _ => SkipUnit::Item,
        };
        // Close the store before printing, because a pager can block the output indefinitely.
        let mut result = runtime()?.block_on(async {
            let store = ParkingAccess::open(&common.config, command.changes()).await?;
            let destination = match self.selection() {
                Some(selection) => selection.resolve(&mut command, &store, err).await?,
                None => None,
            };
            let history = Recorder::default();
            if command.removes() && matches!(store, ParkingAccess::Store(_)) {
                match store::outside_runtime(|| common.config.file.history()) {
                    Ok(Some(settings)) => history.attach(settings.location),
                    Ok(None) => {}
                    Err(error) => drop(writeln!(
                        err,
                        "warning: the history will not show this change\n{}",
                        error.report()
                    )),
                }
            }
            let mut pages = Pages::new(&store, destination.as_deref());
            pages.unit = skip_unit;
            pages.related.history = WorkerHistory(Arc::new(history.clone()));
            let report = match self.change() {
                Some(change) => pages.change(&command, change, err).await,
                None => pages.run(&command, None, err).await,
            };
            history.close().await;
            report
        })?;
        if result.report.changed {
            common.config.record(&command, &result.report.keys, err);
        }
        for parked in result.report.keys.iter_mut().flat_map(|row| &mut row.all) {
            mask_credentials(&mut parked.event.message);
        }
        if let Some(selection) = self.selection() {
            selection.warn_of_bound_accounts(command.what, &result.report.keys, err);
        }
        common.print(&command, &result, out)?;
        if let Some(change) = self.change().filter(|_| !common.json) {
            change.plan.print_hint(result.plan.as_deref(), err);
        }
        check_unchanged_keys(&command, &result.report.spared)
    }
}

/// Returns an error that explains why `skip` has left keys unchanged, if it has.
fn check_unchanged_keys(command: &Command, spared: &[Row]) -> Result<(), CommandError> {
    let keys = print::count(spared.len() as u64, "key");
    match spared.first() {
        None => Ok(()),
        Some(row) if !command.spares(row) => Err(CommandError::other(format!(
            "nothing was skipped in {keys}: the failed item has already been skipped, or belongs to another destination\n\
             hint: a worker delivers the remaining items when it retries {}",
            escape::line(&row.key),
        ))),
        Some(row) => Err(CommandError::other(format!(
            "nothing was skipped in {keys}: the first event has not failed, or does not match `--id`\n\
             hint: the first event of {} is {}; to remove that event anyway, pass its id with `--id`",
            escape::line(&row.key),
            escape::line(&row.first),
        ))),
    }
}

impl CommonArgs {
    fn print(
        &self,
        command: &Command,
        result: &DetailedReport,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        print::print_buffered(out, |out| {
            if self.json {
                print::print_json(result, out)
            } else {
                print::report(command, &result.report, &result.skipped, out)
            }
        })
    }

    fn print_audit(&self, limit: usize, out: &mut dyn Write) -> Result<(), CommandError> {
        let read_records = async {
            ParkingAccess::open(&self.config, false)
                .await?
                .audit(limit)
                .await
        };
        let records = runtime()?.block_on(read_records)?;
        print::print_buffered(out, |out| {
            if self.json {
                print::print_json(&serde_json::json!({ "records": records }), out)
            } else {
                print::print_audit(&records, limit, out)
            }
        })
    }
}
