//! Detects changes to a configuration file and to the files that it refers to.
//!
//! The files are polled instead of watched through notifications. Polling works on every file system, and detects the
//! replaced files and retargeted symbolic links that editors, `git pull` and Kubernetes produce. A file is read again
//! only if its metadata has changed, and counts as changed only if its content differs.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring::digest::{SHA256, digest};
use zeroize::Zeroizing;

type FileDigest = [u8; 32];

/// The intervals of the periodic steps of reloading. `None` disables a step.
pub struct ReloadIntervals {
    /// Between polls of the files.
    pub poll: Option<Duration>,
    /// Between refreshes of the secrets in AWS.
    pub refresh: Option<Duration>,
    /// The maximum time between two steps.
    pub idle: Option<Duration>,
}

/// The metadata that changes when a file's content changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileStamp {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl FileStamp {
    /// Reads the metadata of a file, following symbolic links.
    fn read(path: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(path).ok()?;
        Some(Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        })
    }
}

#[derive(Debug, Clone)]
struct FileSnapshot {
    stamp: Option<FileStamp>,
    /// The digest of the content, or `None` if the file cannot be read.
    digest: Option<FileDigest>,
}

/// A snapshot of the watched files, with the metadata and content digest of each.
#[derive(Debug, Clone, Default)]
pub struct WatchedFiles(BTreeMap<PathBuf, FileSnapshot>);

/// Two snapshots are equal if they have the same paths and contents. Metadata is ignored.
impl PartialEq for WatchedFiles {
    fn eq(&self, other: &Self) -> bool {
        let snapshot_pairs = self.0.iter().zip(&other.0);
        let is_same =
            |((path, content), (other_path, other)): ((_, &FileSnapshot), (_, &FileSnapshot))| {
                path == other_path && content.digest == other.digest
            };
        self.0.len() == other.0.len() && snapshot_pairs.into_iter().all(is_same)
    }
}

impl WatchedFiles {
    /// Adds the current state of `paths`. Calls `read` only for the files whose metadata differs from `before`.
    #[must_use]
    pub fn with(
        mut self,
        paths: impl IntoIterator<Item = PathBuf>,
        before: &Self,
        read: impl Fn(&Path) -> Option<Vec<u8>>,
    ) -> Self {
        for path in paths {
            self.0.entry(path).or_insert_with_key(|path| {
                let stamp = FileStamp::read(path);
                let previous_snapshot = before
                    .0
                    .get(path)
                    .filter(|known| stamp.is_some() && known.stamp == stamp);
                let digest = match previous_snapshot {
                    Some(known) => known.digest,
                    None => read(path).and_then(|content| sha256(&Zeroizing::new(content))),
                };
                FileSnapshot { stamp, digest }
            });
        }
        self
    }

    /// Replaces the content of a watched path with `text`, for a configuration that was fetched from S3.
    #[must_use]
    pub fn with_object(mut self, config: &Path, text: Option<&[u8]>) -> Self {
        if let Some((content, text)) = self.0.get_mut(config).zip(text) {
            content.digest = sha256(text);
        }
        self
    }

    /// Reads a watched file again if its metadata has changed. Returns whether it has.
    pub fn refresh(&mut self, path: &Path) -> bool {
        let is_stale = (self.0.get(path)).is_some_and(|known| known.stamp != FileStamp::read(path));
        if is_stale {
            self.0.remove(path);
            *self = std::mem::take(self).with([path.to_owned()], &Self::default(), read_regular);
        }
        is_stale
    }

    /// Returns the watched paths.
    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.keys()
    }

    /// Returns whether both snapshots have the file at `path`, with different contents.
    pub fn has_changed(&self, path: &Path, before: &Self) -> bool {
        let snapshot_pairs = self.0.get(path).zip(before.0.get(path));
        snapshot_pairs.is_some_and(|(now, before)| now.digest != before.digest)
    }
}

fn sha256(content: &[u8]) -> Option<FileDigest> {
    digest(&SHA256, content).as_ref().try_into().ok()
}

/// Returns the path to watch for a configuration, or `None` if it is in an environment variable.
pub fn config_path(config: &Path) -> Option<PathBuf> {
    (!config.to_string_lossy().starts_with("env:")).then(|| config.to_owned())
}

/// Reads a regular file. Other file types are skipped, because reading a pipe, for example, could block forever.
pub fn read_regular(path: &Path) -> Option<Vec<u8>> {
    let is_file = std::fs::metadata(path).is_ok_and(|metadata| metadata.is_file());
    is_file.then(|| std::fs::read(path).ok()).flatten()
}
