//! `hookgate backup`: copies all embedded stores to a directory, and prints progress and the result.

mod sources;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use hookgate_backup::BackupError;
use hookgate_backup::target::BackupTarget;
use hookgate_config_file::Settings;
use hookgate_embedded::snapshot::disk_usage;
use hookgate_history::HistoryError;
use hookgate_payloads::Directory;
use hookgate_repair::replacement::expect_finished;
use hookgate_repair::restore::count_with_noun;
use hookgate_repair::store::LocalStore;
use hookgate_repair::{damage, manifest};
use serde_json::{Value, json};
use sources::BackupSource;

use super::admin_client::AdminAddress;
use super::command_error::{CommandError, exit_code};

/// The interval between progress lines.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The name of the history's directory in a backup.
const HISTORY_DIRECTORY: &str = "history";

/// The name of the control store's directory in a backup.
const CONTROL_DIRECTORY: &str = "control";

/// The name of the payload store's directory in a backup.
const PAYLOADS_DIRECTORY: &str = "payloads";

/// The arguments of `backup`.
#[derive(Debug, clap::Args)]
pub struct BackupCommand {
    /// The directory to write, which must be empty or not exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    admin: AdminAddress,
}

/// The stores that have been copied, each with a description of its contents.
type CopiedStores = Vec<(&'static str, String)>;

/// Runs the command, and adds the copied stores to `report`.
pub(super) fn run(
    command: &BackupCommand,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let result = back_up(command, report, out, err);
    exit_code(result, err)
}

fn back_up(
    command: &BackupCommand,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let directory = &command.directory;
    BackupTarget::expect_unused(directory)?;
    let settings = command.admin.running_settings()?;
    settings.as_ref().map_or(Ok(()), expect_finished)?;
    let [payloads, history, control] = [
        LocalStore::Payloads,
        LocalStore::History,
        LocalStore::Control,
    ]
    .map(|store| {
        store
            .directory(settings.as_ref()?)
            .filter(|path| path.exists())
    });
    let payloads = payloads.as_deref();
    // On a file system without locks, no body is removed early.
    let _retained = payloads.and_then(|directory| Directory::new(directory).retain_bodies().ok());
    // Objects are copied both before and after the other stores, because spilled events move to the queue meanwhile.
    let target = payloads
        .map(|_| BackupTarget::create(directory))
        .transpose()?;
    let mut objects = copy_payloads(payloads.zip(target.as_ref()), err)?;
    let sources = sources::open(&command.admin)?;
    if sources.iter().all(|source| source.stores.is_empty())
        && history.is_none()
        && control.is_none()
        && payloads.is_none()
    {
        return Err(BackupError::NoData.into());
    }
    let target = target.map_or_else(|| BackupTarget::create(directory), Ok)?;
    let root = target.staging();
    let mut copied_stores = copy_all(sources, root, err)?;
    objects += copy_payloads(payloads.zip(Some(&target)), err)?;
    copied_stores
        .extend(payloads.map(|_| (PAYLOADS_DIRECTORY, count_with_noun(objects, "object"))));
    // The tenants are copied after the events, so that each event's tenant is in the backup.
    if let Some(directory) = control {
        copied_stores
            .extend(copy_control(&directory, root)?.map(|contents| (CONTROL_DIRECTORY, contents)));
    }
    // The history is last, so that it has all events of the other stores.
    let mut history_error = None;
    match history.map(|directory| copy_history(&directory, root, err)) {
        Some(Ok(events)) => {
            copied_stores.push((HISTORY_DIRECTORY, count_with_noun(events, "event")));
        }
        None | Some(Err(HistoryError::Missing(_))) => {}
        Some(Err(error)) => history_error = Some(error),
    }
    let finish_and_verify = || {
        manifest::write(root).and_then(|()| damage::damaged_objects(&root.join(PAYLOADS_DIRECTORY)))
    };
    let damaged_payloads = with_progress([finish_and_verify], root, err)?.concat();
    target.publish()?;
    report["stores"] = describe_stores(&copied_stores, directory);
    print_stores(
        &copied_stores,
        history_error.is_some(),
        settings.as_ref(),
        directory,
        out,
    )?;
    if let Some(error) = history_error {
        return Err(BackupError::History(error).into());
    }
    if !damaged_payloads.is_empty() {
        let keys: Vec<_> = damaged_payloads
            .iter()
            .map(|key| key.to_string_lossy())
            .collect();
        return Err(BackupError::Payloads(keys.join(", ")).into());
    }
    let total = format_disk_usage(directory);
    Ok(writeln!(
        out,
        "The backup in {} is complete ({total}).",
        directory.display()
    )?)
}

fn describe_stores(copied: &CopiedStores, directory: &Path) -> Value {
    let describe = |(name, contents): &(&str, String)| {
        let bytes = disk_usage(&directory.join(name));
        json!({ "name": name, "contents": contents, "bytes": bytes })
    };
    copied.iter().map(describe).collect()
}

fn print_stores(
    copied: &CopiedStores,
    history_failed: bool,
    settings: Option<&Settings>,
    directory: &Path,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    for store in LocalStore::ALL {
        let name = store.name();
        match copied.iter().find(|(found, _)| *found == name) {
            Some((_, contents)) => {
                writeln!(
                    out,
                    "{name}: {contents} ({})",
                    format_disk_usage(&directory.join(name))
                )?;
            }
            None if store == LocalStore::History && history_failed => {
                writeln!(out, "{name}: not included, because of an error")?;
            }
            None => writeln!(
                out,
                "{name}: not included, because {}",
                omission_reason(store, settings)
            )?,
        }
    }
    if let Some(backend) = settings.map(|settings| &settings.backend) {
        for (name, local) in [
            ("claims", backend.store.directory()),
            ("queue", backend.queue_directory()),
        ] {
            if local.is_none() {
                writeln!(
                    out,
                    "{name}: not included, because that store is not embedded"
                )?;
            }
        }
    }
    Ok(())
}

/// Returns why a backup does not have a store. With `--admin` there are no settings.
fn omission_reason(store: LocalStore, settings: Option<&Settings>) -> &'static str {
    match settings.map(|settings| store.directory(settings)) {
        None if !matches!(store, LocalStore::Data | LocalStore::Parking) => {
            "it cannot be copied with `--admin`"
        }
        None | Some(None) => "this configuration has no such store on this machine",
        Some(Some(_)) => "it has no files",
    }
}

/// Describes the copy, or returns `None` if there is no store.
fn copy_control(directory: &Path, root: &Path) -> Result<Option<String>, CommandError> {
    let copy_directory = root.join(CONTROL_DIRECTORY);
    let copy_result = hookgate_api::back_up(directory, &copy_directory);
    if let Some(found) = damage::find_in_control_store(if copy_result.is_ok() {
        &copy_directory
    } else {
        directory
    })? {
        return Err(BackupError::DamagedControl(found).into());
    }
    let tenants = copy_result.map_err(|error| BackupError::Control(error.to_string()))?;
    Ok(tenants.map(|count| count_with_noun(count, "tenant") + ", without the encryption keys"))
}

/// Copies the objects that the backup does not have yet, and returns their number.
fn copy_payloads(
    payloads: Option<(&Path, &BackupTarget)>,
    err: &mut dyn Write,
) -> Result<u64, BackupError> {
    let Some((directory, target)) = payloads else {
        return Ok(0);
    };
    let job = || Directory::new(directory).copy_new(&target.staging().join(PAYLOADS_DIRECTORY));
    Ok(with_progress([job], target.staging(), err)
        .map_err(BackupError::at(directory))?
        .iter()
        .sum())
}

/// Copies all sources at the same time, because a process drops a client that does not read its stream.
fn copy_all(
    sources: Vec<BackupSource>,
    root: &Path,
    err: &mut dyn Write,
) -> Result<CopiedStores, BackupError> {
    let jobs = sources
        .into_iter()
        .map(|source| move || copy_and_check(source, root));
    Ok(with_progress(jobs, root, err)?.concat())
}

/// Returns the number of events in the copy.
fn copy_history(directory: &Path, root: &Path, err: &mut dyn Write) -> Result<u64, HistoryError> {
    let job = || hookgate_history::back_up(directory, &root.join(HISTORY_DIRECTORY));
    // The other stores are worth keeping without it.
    let copy_result = with_progress([job], root, err)
        .inspect_err(|_| drop(fs::remove_dir_all(root.join(HISTORY_DIRECTORY))));
    Ok(copy_result?.iter().sum())
}

/// Runs each job on a thread, and prints the size of `root` meanwhile. Returns the results in any order.
fn with_progress<T: Send, E: Send>(
    jobs: impl IntoIterator<Item = impl FnOnce() -> Result<T, E> + Send>,
    root: &Path,
    err: &mut dyn Write,
) -> Result<Vec<T>, E> {
    let started_at = Instant::now();
    thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for job in jobs {
            let sender = sender.clone();
            scope.spawn(move || {
                let _ = sender.send(job());
            });
        }
        drop(sender);
        let mut job_results = Vec::new();
        loop {
            match results.recv_timeout(PROGRESS_INTERVAL) {
                Ok(result) => job_results.push(result?),
                Err(RecvTimeoutError::Timeout) => {
                    let written_size = format_disk_usage(root);
                    let seconds = started_at.elapsed().as_secs();
                    let _ = writeln!(
                        err,
                        "copying and checking: {written_size} after {seconds} s"
                    );
                    let _ = err.flush();
                }
                // If a thread has panicked, the scope panics too, so an incomplete list is never returned.
                Err(RecvTimeoutError::Disconnected) => return Ok(job_results),
            }
        }
    })
}

fn copy_and_check(source: BackupSource, root: &Path) -> Result<CopiedStores, BackupError> {
    let stores = source.stores.clone();
    source.copy(root)?;
    stores
        .into_iter()
        .map(|store| Ok((store.name(), store.check_copy(&root.join(store.name()))?)))
        .collect()
}

pub(super) fn format_disk_usage(path: &Path) -> String {
    match disk_usage(path) {
        bytes if bytes < 10 << 20 => format!("{} KiB", bytes.div_ceil(1 << 10)),
        bytes => format!("{} MiB", bytes.div_ceil(1 << 20)),
    }
}
