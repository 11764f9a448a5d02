//! Stores the ACME account and the certificate. The key is in the certificate's file, so that both are replaced together.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use hookgate_interfaces::payloads::sha256_hex;
use hookgate_process::directory::create_private_directory;
use zeroize::Zeroizing;

use super::{AcmeError, AcmeSettings};

/// Each server has its own directory, so that a certificate from a staging server is not used in production.
fn directory(settings: &AcmeSettings) -> PathBuf {
    settings
        .path
        .join(&sha256_hex(settings.directory_url.as_bytes())[..16])
}

pub(super) fn account_path(settings: &AcmeSettings) -> PathBuf {
    directory(settings).join("account.json")
}

pub(super) fn certificate_path(settings: &AcmeSettings) -> PathBuf {
    directory(settings).join("certificate.pem")
}

pub(super) fn backoff_path(settings: &AcmeSettings) -> PathBuf {
    directory(settings).join("backoff.json")
}

/// Returns `None` if the file cannot be read.
pub(super) async fn read(path: PathBuf) -> Option<Zeroizing<Vec<u8>>> {
    tokio::task::spawn_blocking(|| fs::read(path))
        .await
        .ok()?
        .ok()
        .map(Zeroizing::new)
}

/// Replaces a file atomically and durably. Only the owner can read it.
pub(super) async fn write(path: PathBuf, text: Zeroizing<String>) -> Result<(), AcmeError> {
    let write_file = move || {
        replace_file(&path, &text)
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    };
    Ok(tokio::task::spawn_blocking(write_file).await??)
}

fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.with_file_name("");
    let temporary_path = path.with_extension("tmp");
    create_private_directory(&directory)?;
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary_path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(temporary_path, path)?;
    File::open(directory)?.sync_all()
}
