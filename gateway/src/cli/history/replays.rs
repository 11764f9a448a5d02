//! `hookgate replays`: lists, shows, follows and cancels replay jobs.

pub(super) mod report;

use std::io::Write;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use hookgate_history::{Replay, ReplayOutcome, ReplayState};
use hookgate_process::clock::{Clock as _, SystemClock};
use serde_json::json;

use super::access::History;
use super::{count_with_noun, filter, open, parse_name, warn_of_gaps, write_json};
use crate::cli::admin_client::runtime;
use crate::cli::api::OptionalApi;
use crate::cli::command_error::{CommandError, exit_code};
use crate::cli::operator::parse_note;
use crate::cli::progress::Progress;
use crate::cli::{ConfigFile, help};

/// The interval at which a job is read while it is followed.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The time after which a job without a worker is reported as such.
const START_DELAY: Duration = Duration::from_secs(3);

/// The default number of jobs or stopped keys to show.
const DEFAULT_LIST_LIMIT: u64 = 20;

/// The subcommands of `replays`.
#[derive(Debug, Subcommand)]
pub enum ReplaysCommand {
    /// List the replay jobs, newest first
    #[command(after_help = help::REPLAYS)]
    List {
        /// Only the jobs for this tenant alone
        #[arg(long, value_parser = parse_name)]
        tenant: Option<String>,
        /// Maximum number of jobs to show
        #[arg(long, default_value_t = DEFAULT_LIST_LIMIT)]
        limit: u64,
        /// Print one JSON object with `replays`
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        file: ConfigFile,
        #[command(flatten)]
        api: OptionalApi,
    },
    /// Show a job's request, its progress and the keys at which it has stopped
    #[command(after_help = help::REPLAYS)]
    Show {
        /// The job's number
        id: u64,
        #[command(flatten)]
        options: ShowOptions,
        #[command(flatten)]
        file: ConfigFile,
        #[command(flatten)]
        api: OptionalApi,
    },
    /// Cancel a job. Attempts in progress still finish
    #[command(after_help = help::REPLAYS)]
    Cancel {
        /// The job's number
        id: u64,
        /// Your name in the audit record [default: $USER]
        #[arg(long, value_name = "NAME", value_parser = parse_note)]
        who: Option<String>,
        /// Print the job as one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        file: ConfigFile,
        #[command(flatten)]
        api: OptionalApi,
    },
}

/// The options of `replays show`.
#[derive(Debug, Args)]
pub struct ShowOptions {
    /// Show the progress until the job has ended
    #[arg(long)]
    follow: bool,
    /// Maximum number of stopped keys to show
    #[arg(long, default_value_t = DEFAULT_LIST_LIMIT)]
    limit: u64,
    /// Print one JSON object, with `failures` and `gaps`
    #[arg(long)]
    json: bool,
    /// Whether the command has just printed the job's request and its gaps.
    #[arg(skip)]
    is_new: bool,
}

/// Runs a `replays` subcommand and returns its exit code.
pub(in crate::cli) fn run(
    command: &ReplaysCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let result = match command {
        ReplaysCommand::List {
            tenant,
            limit,
            json,
            file,
            api,
        } => open(file, api)
            .and_then(|mut history| list(&history.replays(tenant.as_deref(), *limit)?, *json, out)),
        ReplaysCommand::Show {
            id,
            options,
            file,
            api,
        } => open(file, api).and_then(|mut history| options.show(&mut history, *id, out, err)),
        ReplaysCommand::Cancel {
            id,
            who,
            json,
            file,
            api,
        } => open(file, api).and_then(|mut history| {
            cancel((&mut history, file), *id, who.as_deref(), *json, out, err)
        }),
    };
    exit_code(result, err)
}

fn require_replay<T>(replay: Option<T>, id: u64) -> Result<T, CommandError> {
    replay.ok_or_else(|| {
        CommandError::Absent(format!(
            "there is no replay {id}\nhint: `hookgate replays list` prints the jobs"
        ))
    })
}

fn list(replays: &[Replay], json: bool, out: &mut dyn Write) -> Result<(), CommandError> {
    let now = SystemClock.wall_ms();
    if json {
        let replays: Vec<_> = replays
            .iter()
            .map(|replay| report::json(replay, now))
            .collect();
        return Ok(write_json(&json!({ "replays": replays }), out)?);
    }
    Ok(report::write_list(replays, now, out)?)
}

fn cancel(
    (history, file): (&mut History, &ConfigFile),
    id: u64,
    operator_name: Option<&str>,
    json: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let now = SystemClock.wall_ms();
    let replay = require_replay(history.cancel_replay(id, operator_name)?, id)?;
    if replay.cancelled.is_none() {
        return Err(CommandError::Absent(format!(
            "replay {id} has already ended"
        )));
    }
    let record = hookgate_api::CommandRecord {
        who: &history.operator(operator_name)?,
        action: "cancel",
        tenant: super::only_tenant(&replay.request.filter),
        object: &format!("replays/{id}"),
        detail: "",
    };
    history.record(file, &record, err);
    Ok(if json {
        write_json(&report::json(&replay, now), out)
    } else {
        writeln!(
            out,
            "cancelled replay {id} after {}",
            report::format_progress(&replay)
        )
    }?)
}

fn progress_line(replay: &Replay, state: ReplayState, names_obstacle: bool) -> String {
    let progress = &replay.progress;
    let progress_text = if progress.is_selected {
        report::format_progress(replay)
    } else {
        format!(
            "{} selected so far",
            count_with_noun(progress.total, "event")
        )
    };
    match report::stall_reason(replay, state).filter(|_| names_obstacle) {
        Some(obstacle) => format!("{progress_text}; {obstacle}"),
        None => progress_text,
    }
}

/// Shows a job's progress until it has ended.
fn follow(history: &mut History, id: u64, err: &mut dyn Write) -> Result<(), CommandError> {
    let runtime = runtime()?;
    let mut progress = Progress::start();
    let started_at = Instant::now();
    loop {
        let replay = history.replay(id, 0).map_err(|error| {
            CommandError::Absent(format!(
                "{error}\nhint: the job continues; run `hookgate replays show {id} --follow`"
            ))
        });
        let (replay, _) = require_replay(replay?, id)?;
        let state = replay.state(SystemClock.wall_ms());
        if state.has_ended() {
            return Ok(());
        }
        progress.show(
            err,
            progress_line(&replay, state, started_at.elapsed() >= START_DELAY),
        );
        runtime.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
    }
}

impl ShowOptions {
    pub(super) fn for_new_job(follow: bool, json: bool) -> Self {
        Self {
            follow,
            limit: DEFAULT_LIST_LIMIT,
            json,
            is_new: true,
        }
    }

    /// Prints a job. If the job is followed, this fails unless it completes.
    pub(super) fn show(
        &self,
        history: &mut History,
        id: u64,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<(), CommandError> {
        if self.follow {
            follow(history, id, err)?;
        }
        let (replay, failures) = require_replay(history.replay(id, self.limit)?, id)?;
        let now = SystemClock.wall_ms();
        let selection = replay.request.filter.before(replay.created_at);
        let (gaps, removed) = history.omissions(&selection)?;
        if self.json {
            let mut document = report::json(&replay, now);
            (document["failures"], document["gaps"]) = (json!(failures), json!(gaps));
            write_json(&document, out)?;
        } else if self.is_new {
            report::write_result(&replay, &failures, now, out)?;
        } else {
            report::write_request(&replay, out)?;
            report::write_result(&replay, &failures, now, out)?;
            filter::warn_of_retention(removed, &selection, err)?;
            warn_of_gaps(&gaps, err)?;
        }
        let counts = replay.progress.counts;
        let undelivered = count_with_noun(
            counts.undelivered() + counts.get(ReplayOutcome::Unrouted),
            "event",
        );
        match replay.state(now) {
            ReplayState::Failed if self.follow => Err(CommandError::Absent(format!(
                "{undelivered} of replay {id} did not arrive"
            ))),
            ReplayState::Cancelled if self.follow => {
                Err(CommandError::Absent(format!("replay {id} was cancelled")))
            }
            _ => Ok(()),
        }
    }
}
