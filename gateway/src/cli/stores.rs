//! `hookgate stores`: continues after the loss of a store.

use std::io::Write;
use std::path::Path;

use hookgate_service::stores::{self, StorePair};

use super::admin_client::load_running_config;
use super::command_error::{CommandError, exit_code};
use super::{ConfigFile, json_report};

pub(super) const HELP: &str = "\
If you have a backup, use `hookgate restore` instead. This command deletes no events.
Run it as Hookgate's user. For the queue, a parking file or embedded claims, stop Hookgate first.

Examples:
  hookgate stores accept-loss parking

Exit codes:
  0   the loss was accepted, or the store is not lost
  1   a store is in use, damaged or unreachable
  78  configuration error";

/// The subcommands of `stores`.
#[derive(Debug, clap::Subcommand)]
pub enum StoresCommand {
    /// Give up the contents of a store that is missing, empty, replaced or no longer configured, and continue with what is there now
    AcceptLoss {
        /// The store that is lost
        #[arg(value_enum)]
        store: LostStore,
        #[command(flatten)]
        file: ConfigFile,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
}

/// A store whose loss an operator must accept.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum LostStore {
    /// The embedded database, with its queued events and claims
    Queue,
    /// The parking store, with its backlogs, parked events and pauses
    Parking,
    /// The control store, with the tenants, tokens and uploaded plugins of the management API
    Control,
}

pub(super) fn run(command: &StoresCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let StoresCommand::AcceptLoss { store, file, json } = command;
    json_report::run(*json, out, |out, _| {
        exit_code(accept_loss(*store, &file.config, out), err)
    })
}

fn accept_loss(store: LostStore, config: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let (loaded, mut fetched) = load_running_config(config)?;
    let settings = &loaded.settings;
    let sections = &settings.worker.sections;
    fetched.fetch_secrets(settings, &sections.parking_references());
    let parking = sections.parking(&fetched).map_err(|found| {
        let mut problems = loaded.problems.none();
        problems.add_all(found);
        CommandError::Config(loaded.with_line_numbers(problems))
    })?;
    let pair = StorePair::new(settings, parking);
    let changes = match store {
        LostStore::Queue => stores::accept_queue_loss(settings, &pair, &fetched)?,
        LostStore::Parking if settings.embedded_queue().is_some() => {
            stores::accept_parking_loss(settings, &pair, &fetched)?
        }
        LostStore::Parking => {
            let control = loaded.control_location()?;
            fetched.fetch_secrets(settings, settings.worker_queue.references());
            stores::accept_parking_loss(
                settings,
                &pair.with_control(settings, &fetched, control),
                &fetched,
            )?
        }
        LostStore::Control => super::control_store::accept_loss(&loaded)?,
    };
    if changes.is_empty() {
        writeln!(out, "there is no loss of this store to accept")?;
    }
    for change in changes {
        writeln!(out, "{change}")?;
    }
    Ok(())
}
