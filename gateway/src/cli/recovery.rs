//! `hookgate restore` and `hookgate repair`: their arguments, progress and results.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Instant;

use hookgate_config_file::Settings;
use hookgate_repair::restore::RestoreRequest;
use hookgate_repair::store::LocalStore;
use hookgate_repair::{RecoveryError, RecoveryOutput};
use serde_json::Value;

use super::ConfigFile;
use super::admin_client::load_running_config;
use super::backup::{PROGRESS_INTERVAL, format_disk_usage};
use super::command_error::exit_code;

pub(super) const RESTORE_HELP: &str = "\
Examples:
  hookgate restore /var/backups/hookgate/monday
  hookgate restore --only parking --force /var/backups/hookgate/monday

Exit codes:
  0   the stores are restored
  1   a store is in use or has files, the backup is damaged, or its encryption key is missing
  78  configuration error";

pub(super) const REPAIR_HELP: &str = "\
Examples:
  hookgate repair --dry-run --json | jq .damaged
  hookgate repair

Exit codes:
  0   the stores are intact or repaired, even if events are lost
  1   a store is in use, or cannot be repaired
  78  configuration error";

/// The arguments of `restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreCommand {
    /// The directory that `backup` has written
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    file: ConfigFile,
    /// Restore only these stores, separated by commas; `data` and `parking` include `payloads`
    #[arg(long, value_name = "STORE", value_enum, value_delimiter = ',')]
    only: Vec<LocalStore>,
    /// Replace stores that have files, and move those files aside
    #[arg(long)]
    force: bool,
}

/// The arguments of `repair`.
#[derive(Debug, clap::Args)]
pub struct RepairCommand {
    #[command(flatten)]
    file: ConfigFile,
    /// List what a repair would keep and lose, without changing the stores
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn restore(command: &RestoreCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    run(&command.file, out, err, |settings, output| {
        let request = RestoreRequest {
            settings,
            backup: &command.directory,
            only: &command.only,
            force: command.force,
            output,
        };
        request.run().map(|()| "The restore is complete.")
    })
}

/// Runs the command, and records in `report` whether it has found damage.
pub(super) fn repair(
    command: &RepairCommand,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    report["dry_run"] = command.dry_run.into();
    run(&command.file, out, err, |settings, output| {
        let is_damaged = hookgate_repair::repair::repair(settings, command.dry_run, output)?;
        report["damaged"] = is_damaged.into();
        Ok(match (is_damaged, command.dry_run) {
            (false, _) if settings.backend.is_remote() => {
                "No damage was found in the stores on this machine. Remote stores were not examined."
            }
            (false, _) => "No damage was found.",
            (true, true) => "This was a dry run, and nothing was changed.",
            (true, false) => {
                "The repair is complete. If events were lost, see docs/operations/one-machine.md#repair."
            }
        })
    })
}

enum RecoveryUpdate {
    Line(String),
    Step(String, Option<PathBuf>),
}

struct UpdateSender(Sender<RecoveryUpdate>);

impl RecoveryOutput for UpdateSender {
    fn print_line(&self, text: String) {
        let _ = self.0.send(RecoveryUpdate::Line(text));
    }

    fn start_step(&self, text: String, directory: Option<&Path>) {
        let _ = self
            .0
            .send(RecoveryUpdate::Step(text, directory.map(Path::to_owned)));
    }
}

/// Runs `work` on a thread, and prints its results, its progress and the conclusion that it returns.
fn run(
    file: &ConfigFile,
    out: &mut dyn Write,
    err: &mut dyn Write,
    work: impl FnOnce(&Settings, &dyn RecoveryOutput) -> Result<&'static str, RecoveryError> + Send,
) -> u8 {
    let started_at = Instant::now();
    let (sender, updates) = mpsc::channel::<RecoveryUpdate>();
    let sender = UpdateSender(sender);
    let result = thread::scope(|scope| {
        let worker = scope.spawn(move || {
            let (loaded, _) = load_running_config(&file.config)?;
            sender.print_line(work(&loaded.settings, &sender)?.to_owned());
            Ok(())
        });
        let mut step = ("preparing".to_owned(), None);
        loop {
            match updates.recv_timeout(PROGRESS_INTERVAL) {
                Ok(RecoveryUpdate::Line(text)) => writeln!(out, "{text}")?,
                Ok(RecoveryUpdate::Step(text, directory)) => step = (text, directory),
                Err(RecvTimeoutError::Timeout) => {
                    let written_size = step
                        .1
                        .as_deref()
                        .map_or_else(|| "still running".to_owned(), format_disk_usage);
                    let _ = writeln!(
                        err,
                        "{}: {written_size} after {} s",
                        step.0,
                        started_at.elapsed().as_secs()
                    );
                    let _ = err.flush();
                }
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        worker
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    exit_code(result, err)
}
