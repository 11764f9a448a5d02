//! The list of a backup's files with their digests, in the format of `sha256sum`. Releases up to 0.3.0 write none.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};

use super::RecoveryError;
use super::store::{LocalStore, StoreDirectory};

const MANIFEST: &str = "SHA256SUMS";

pub(super) fn digest(path: &Path) -> io::Result<String> {
    let mut file = BufReader::with_capacity(256 << 10, File::open(path)?);
    let mut digest = Context::new(&SHA256);
    while let bytes @ [_, ..] = file.fill_buf()? {
        let length = bytes.len();
        digest.update(bytes);
        file.consume(length);
    }
    Ok(HEXLOWER.encode(digest.finish().as_ref()))
}

/// Adds the manifest to a backup.
pub fn write(backup: &Path) -> Result<(), RecoveryError> {
    let mut lines = Vec::new();
    for store in LocalStore::ALL {
        for file in store.at(backup.join(store.name())).files()? {
            let name = Path::new(store.name()).join(file);
            let path = backup.join(&name);
            lines.push(format!(
                "{}  {}\n",
                digest(&path).map_err(RecoveryError::at(&path))?,
                name.display()
            ));
        }
    }
    let path = backup.join(MANIFEST);
    fs::write(&path, lines.concat()).map_err(RecoveryError::at(&path))
}

/// The path and the digest of each file.
pub(super) struct BackupManifest(Vec<(PathBuf, String)>);

impl BackupManifest {
    /// Reads the manifest of a backup.
    pub fn read(backup: &Path) -> Result<Self, RecoveryError> {
        let path = backup.join(MANIFEST);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(RecoveryError::at(&path))?,
        };
        let text = String::from_utf8_lossy(&bytes);
        let files = text.lines().filter_map(|line| line.split_once("  "));
        Ok(Self(
            files
                .map(|(digest, name)| (name.into(), digest.to_owned()))
                .collect(),
        ))
    }

    /// Returns whether the manifest has a file of this store.
    pub fn contains_store(&self, store: LocalStore) -> bool {
        self.0
            .iter()
            .any(|(path, _)| path.starts_with(store.name()))
    }

    /// Returns the name and a description of each file in the copy of a store that is missing or different.
    pub fn differences(&self, copy: &StoreDirectory) -> Vec<(PathBuf, String)> {
        let mut differences = Vec::new();
        for (path, expected) in &self.0 {
            let Ok(name) = path.strip_prefix(copy.store.name()) else {
                continue;
            };
            let reason = match digest(&copy.path.join(name)) {
                Ok(found) if found == *expected => continue,
                Ok(_) => format!("{} does not match its digest in {MANIFEST}", path.display()),
                Err(error) => format!("cannot read {}: {error}", path.display()),
            };
            differences.push((name.to_owned(), reason));
        }
        differences
    }
}
