//! Lists and removes large bodies before they expire.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;

use super::{Directory, if_exists};
use crate::objects::{KEPT_PREFIX, LARGE};

/// The file of a large body.
pub struct BodyFile {
    key: String,
    /// The body's digest.
    pub sha256: String,
    /// Whether a consumer has read or copied the body since it was written.
    pub is_fetched: bool,
    /// The size in bytes.
    pub size: u64,
}

impl BodyFile {
    /// Returns the name of the body's tenant.
    pub fn tenant(&self) -> &str {
        self.key.split('/').nth(1).unwrap_or_default()
    }
}

impl Directory {
    /// Returns the large bodies whose removal would free space, because no kept copy shares their file.
    pub fn unshared_bodies(&self) -> io::Result<Vec<BodyFile>> {
        let mut bodies = Vec::new();
        self.walk(LARGE, &mut |key, found| {
            bodies.extend((found.nlink() == 1).then(|| BodyFile {
                sha256: key.rsplit('/').next().unwrap_or_default().to_owned(),
                is_fetched: found.permissions().readonly(),
                size: found.len(),
                key,
            }));
            Ok(())
        })?;
        Ok(bodies)
    }

    /// Returns the total size of the kept copies in bytes. Copies that share a file each count.
    pub fn kept_bytes(&self) -> io::Result<u64> {
        let mut bytes = 0;
        self.walk(KEPT_PREFIX, &mut |_, found| {
            bytes += found.len();
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Makes a body's file read-only. Other processes see that mark, and the next upload of the body clears it.
    pub(super) fn set_fetched(&self, key: &str) -> io::Result<()> {
        let path = self.root.join(key);
        let mut permissions = path.metadata()?.permissions();
        permissions.set_readonly(true);
        fs::set_permissions(path, permissions)
    }

    /// Suspends [`Self::remove_body`] in all processes until the result is dropped. A backup's queue needs the bodies of
    /// the events that are delivered while it is copied.
    pub fn retain_bodies(&self) -> io::Result<File> {
        let lock = File::open(&self.root)?;
        lock.lock_shared()?;
        Ok(lock)
    }

    /// Removes a body, unless [`Self::retain_bodies`] is in effect.
    pub fn remove_body(&self, body: &BodyFile) -> io::Result<()> {
        let lock = File::open(&self.root)?;
        match lock.try_lock() {
            Ok(()) => if_exists(fs::remove_file(self.root.join(&body.key))).map(drop),
            Err(TryLockError::WouldBlock) => Ok(()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}
