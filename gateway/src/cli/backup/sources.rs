//! Finds out where each store can be copied from: its files, or the running process that has them open.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use hookgate_backup::BackupError;
use hookgate_backup::receive::receive;
use hookgate_backup::stopped::{self, StoppedStore, StoreLock};
use hookgate_backup::store::BackupStore;
use hookgate_config_file::Settings;
use hookgate_listeners::admin::backup::{
    EARLIER_MEDIA_TYPE, INCLUDED_HEADER, MEDIA_TYPE, OMITTED_HEADER, PATH,
};
use hookgate_listeners::client::download::Download;
use hookgate_message::escape;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::file::layout::ADMIN_FILE;
use hookgate_repair::store::LocalStore;
use hookgate_service::stores::StorePair;
use http::{StatusCode, header};

use crate::cli::admin_client::{AdminAddress, AdminClient, runtime};
use crate::cli::command_error::CommandError;

/// The maximum number of bytes of an error response that are printed.
const MAX_REASON_BYTES: u64 = 1024;

/// A consistent view of one or more stores, which has not been copied yet.
pub(super) struct BackupSource {
    pub stores: Vec<BackupStore>,
    origin: BackupOrigin,
}

enum BackupOrigin {
    Files(StoppedStore),
    Process(Box<Download>),
}

impl BackupSource {
    /// Copies each store to its own directory in `root`.
    pub fn copy(self, root: &Path) -> Result<(), BackupError> {
        match self.origin {
            BackupOrigin::Files(files) => files.copy(root),
            BackupOrigin::Process(mut download) => receive(&mut *download, &self.stores, root),
        }
    }
}

/// Takes a snapshot of, or locks, every store that exists, in the order of [`BackupStore::ALL`].
pub(super) fn open(admin: &AdminAddress) -> Result<Vec<BackupSource>, CommandError> {
    let Some(settings) = admin.running_settings()? else {
        let download = start_download(&admin.resolve()?)?;
        if let Some(omitted) = download.head.headers.get(OMITTED_HEADER) {
            let name = String::from_utf8_lossy(omitted.as_bytes()).into_owned();
            return Err(BackupError::Elsewhere(name).into());
        }
        return Ok(vec![source_from_download(download)?]);
    };
    if let Some(directory) = settings.worker.sections.parking_directory() {
        StorePair::new(&settings, ParkingSettings::File(directory)).expect_parking()?;
    }
    let mut sources: Vec<BackupSource> = Vec::new();
    for store in BackupStore::ALL {
        let is_covered = sources.iter().any(|source| source.stores.contains(&store));
        let Some(directory) = directory_of(store, &settings).filter(|_| !is_covered) else {
            continue;
        };
        // The lock decides, because another gateway may be listening on the address of a stopped one.
        match stopped::lock(store, &directory)? {
            StoreLock::Absent => {}
            StoreLock::Acquired(files) => sources.push(BackupSource {
                stores: vec![store],
                origin: BackupOrigin::Files(files),
            }),
            StoreLock::InUse => {
                sources.push(request_from_running_process(store, &directory, admin)?);
            }
        }
    }
    Ok(sources)
}

fn directory_of(store: BackupStore, settings: &Settings) -> Option<PathBuf> {
    match store {
        BackupStore::Data => LocalStore::Data.directory(settings),
        BackupStore::Parking => LocalStore::Parking.directory(settings),
    }
}

/// Requests a backup from the process that has the store in `directory` open.
fn request_from_running_process(
    store: BackupStore,
    directory: &Path,
    admin: &AdminAddress,
) -> Result<BackupSource, CommandError> {
    let in_use = |cause: String| BackupError::InUse {
        path: match store {
            BackupStore::Data => directory.to_owned(),
            BackupStore::Parking => directory.join(store.file_name()),
        },
        cause,
    };
    let download = match store {
        BackupStore::Data => start_download(&admin.resolve_despite_errors()?)?,
        BackupStore::Parking => {
            let recorded_address =
                fs::read_to_string(directory.join(ADMIN_FILE)).unwrap_or_default();
            let Ok(address) = recorded_address.trim().parse() else {
                return Err(in_use("it has not recorded its admin address".into()).into());
            };
            start_download(&admin.resolve_at(address)?)
                .map_err(|error| in_use(error.to_string()))?
        }
    };
    let source = source_from_download(download)?;
    if source.stores.contains(&store) {
        Ok(source)
    } else {
        Err(in_use("the admin listener belongs to a different process".into()).into())
    }
}

fn start_download(client: &AdminClient) -> Result<Download, CommandError> {
    let mut download = Download::start(runtime()?, client.token.as_ref(), client.address, PATH)?;
    let status = download.head.status;
    let headers = &download.head.headers;
    let media_type = headers.get(header::CONTENT_TYPE);
    if status == StatusCode::OK
        && media_type.is_some_and(|found| found == MEDIA_TYPE || found == EARLIER_MEDIA_TYPE)
    {
        return Ok(download);
    }
    let reason = if [StatusCode::OK, StatusCode::NOT_FOUND].contains(&status) {
        "this program or release provides no backups that this command can read".to_owned()
    } else {
        let mut text = String::new();
        let _ = download
            .by_ref()
            .take(MAX_REASON_BYTES)
            .read_to_string(&mut text);
        escape::line(text.trim_end())
    };
    Err(CommandError::Refused(format!("{status}: {reason}")))
}

fn source_from_download(download: Download) -> Result<BackupSource, BackupError> {
    let included = download.head.headers.get_all(INCLUDED_HEADER);
    let stores = included
        .iter()
        .map(|name| BackupStore::from_name(name.to_str().unwrap_or_default()))
        .collect::<Result<Vec<_>, _>>()?;
    Ok(BackupSource {
        stores,
        origin: BackupOrigin::Process(Box::new(download)),
    })
}
