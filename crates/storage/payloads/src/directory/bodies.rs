//! Lists and removes large bodies before they expire.

use std::collections::HashSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;

use super::{Directory, if_exists};
use crate::objects::{KEPT_PREFIX, LARGE_PREFIX};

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
        self.walk(LARGE_PREFIX, &mut |key, found| {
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

    /// Returns the name of each kept copy, without the prefix, and its size. Of copies that share a file, only one is listed.
    pub fn kept_files(&self) -> io::Result<Vec<(String, u64)>> {
        let mut inodes = HashSet::new();
        let mut files = Vec::new();
        self.walk(KEPT_PREFIX, &mut |key, found| {
            if found.nlink() == 1 || inodes.insert(found.ino()) {
                files.push((key[KEPT_PREFIX.len()..].to_owned(), found.len()));
            }
            Ok(())
        })?;
        Ok(files)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_copies_that_share_a_file_are_listed_once() {
        let root = tempfile::tempdir().unwrap();
        let kept_directory = root.path().join("kept/store");
        fs::create_dir_all(&kept_directory).unwrap();
        fs::write(kept_directory.join("a"), "body").unwrap();
        fs::hard_link(kept_directory.join("a"), kept_directory.join("b")).unwrap();
        let files = Directory::new(root.path()).kept_files().unwrap();
        assert_eq!(files.len(), 1);
        assert!(files[0].0.starts_with("store/") && files[0].1 == 4);
    }
}
