//! Stores objects as files. A file is written under a temporary name, synced and renamed, and never changes afterwards.

pub(crate) mod bodies;

use std::collections::HashSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use hookgate_process::directory::{STORE_ID_FILE, create_private_directory};
use hookgate_process::failpoint;
use hookgate_process::priority::{lower_if_large, yielding_chunks};
use tokio::sync::Semaphore;

use crate::objects::{KEPT_PREFIX, LARGE_PREFIX, ListedObject, Objects, SPILL_PREFIX};

const TEMPORARY_PREFIX: &str = "tmp/";

/// The age from which a temporary file was left by a crash.
const ABANDONED_AFTER: Duration = Duration::from_hours(1);

/// The maximum number of threads that wait for the disk.
const MAX_THREADS: usize = 32;

/// The free space that is left to other users of the file system, such as the embedded queue, which must keep working for
/// the spill to drain. On a small file system it is a tenth of the size.
const RESERVED_FREE_BYTES: u64 = 256 << 20;

/// A file is synced in pieces of this size, because the syncs of the embedded queue wait behind each one.
const SYNC_CHUNK_BYTES: usize = 256 << 10;

/// The fail point at which a temporary file is complete.
const BEFORE_RENAME_FAILPOINT: &str = "before-rename";

/// The files of a payload store. Its public methods block.
#[derive(Clone)]
pub struct Directory {
    root: Arc<Path>,
    threads: Arc<Semaphore>,
    /// The directories whose own entries this process has synced.
    durable: Arc<Mutex<HashSet<PathBuf>>>,
    /// The size of the latest object for which the disk had no room, or 0.
    rejected_size: Arc<AtomicUsize>,
}

/// Converts the error for a missing file to `None`.
fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path.join("."))?.sync_all()
}

impl Directory {
    /// Names a directory, which is created at the first write.
    pub fn new(root: &Path) -> Self {
        Self {
            root: root.into(),
            threads: Arc::new(Semaphore::new(MAX_THREADS)),
            durable: Arc::default(),
            rejected_size: Arc::default(),
        }
    }

    async fn run_blocking<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Self, &str) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let this = self.clone();
        let key = key.to_owned();
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work(&this, &key)
        })
        .await?
    }

    /// Calls `create` with an object's path, and makes that path durable.
    fn publish(&self, key: &str, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let path = self.root.join(key);
        let parent = path.parent().unwrap_or(&self.root);
        let durable = || self.durable.lock().unwrap_or_else(PoisonError::into_inner);
        // A directory that exists may have been created a moment ago by another thread, which has yet to sync it.
        if !parent.is_dir() || !durable().contains(parent) {
            create_private_directory(parent)?;
            for ancestor in parent.ancestors().skip(1) {
                // A directory above the root may be unreadable or read-only. This process has then not changed it.
                sync_directory(ancestor).or_else(|error| {
                    if ancestor.starts_with(&self.root) {
                        Err(error)
                    } else {
                        Ok(())
                    }
                })?;
            }
            durable().insert(parent.to_owned());
        }
        create(&path)?;
        sync_directory(parent)
    }

    fn has_space(&self, size: usize) -> io::Result<bool> {
        let disk_stats = rustix::fs::statvfs(&*self.root)?;
        let [free, total] = [disk_stats.f_bavail, disk_stats.f_blocks]
            .map(|blocks| blocks.saturating_mul(disk_stats.f_frsize));
        Ok(total == 0 || free >= size as u64 + RESERVED_FREE_BYTES.min(total / 10))
    }

    fn write(&self, key: &str, bytes: &[u8]) -> io::Result<()> {
        let directory = self.root.join(TEMPORARY_PREFIX);
        create_private_directory(&directory)?;
        if !self.has_space(bytes.len())? {
            self.rejected_size.store(bytes.len(), Relaxed);
            return Err(io::Error::new(
                ErrorKind::StorageFull,
                "the disk is almost full",
            ));
        }
        let temporary_path = directory.join(format!("{:032x}", fastrand::u128(..)));
        let mut file = File::create_new(&temporary_path)?;
        let write_result = bytes.chunks(SYNC_CHUNK_BYTES).try_for_each(|piece| {
            yielding_chunks(piece).try_for_each(|part| file.write_all(part))?;
            file.sync_data()?;
            // A burst of large bodies would otherwise push the embedded queue out of the page cache.
            #[cfg(target_os = "linux")]
            if bytes.len() > hookgate_message::MAX_MESSAGE {
                let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
            }
            Ok(())
        });
        failpoint::here(BEFORE_RENAME_FAILPOINT);
        write_result
            .and_then(|()| self.publish(key, |path| fs::rename(&temporary_path, path)))
            .inspect_err(|_| drop(fs::remove_file(&temporary_path)))
    }

    /// Visits each file below `prefix`. Files may be removed meanwhile.
    fn walk(
        &self,
        prefix: &str,
        visit: &mut dyn FnMut(String, &Metadata) -> io::Result<()>,
    ) -> io::Result<()> {
        for entry in if_exists(fs::read_dir(self.root.join(prefix)))?
            .into_iter()
            .flatten()
        {
            let entry = entry?;
            let key = format!("{prefix}{}", entry.file_name().display());
            match if_exists(entry.metadata())? {
                Some(found) if found.is_dir() => self.walk(&(key + "/"), visit)?,
                Some(found) if found.is_file() => visit(key, &found)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn remove_from(
        &self,
        area: &str,
        mut is_expired: impl FnMut(SystemTime) -> bool,
    ) -> io::Result<()> {
        self.walk(area, &mut |key, found| {
            let path = self.root.join(key);
            let modified_at = found.modified()?;
            // The same body may have been written again while `is_expired` was running.
            if is_expired(modified_at)
                && if_exists(fs::metadata(&path).and_then(|now| now.modified()))?
                    == Some(modified_at)
            {
                if_exists(fs::remove_file(path))?;
            }
            Ok(())
        })
    }

    /// Removes abandoned temporary files, and each large body for whose time of writing `is_expired` returns true.
    pub fn clean_up(
        &self,
        now: SystemTime,
        is_expired: impl FnMut(SystemTime) -> bool,
    ) -> io::Result<()> {
        self.remove_from(TEMPORARY_PREFIX, |written| written + ABANDONED_AFTER < now)?;
        self.remove_from(LARGE_PREFIX, is_expired)
    }

    /// Copies the objects that `target` does not have yet, without syncing them. Returns their number.
    pub fn copy_new(&self, target: &Path) -> io::Result<u64> {
        let mut copied_count = 0;
        create_private_directory(target)?;
        if_exists(fs::copy(
            self.root.join(STORE_ID_FILE),
            target.join(STORE_ID_FILE),
        ))?;
        for area in [SPILL_PREFIX, KEPT_PREFIX, LARGE_PREFIX] {
            self.walk(area, &mut |key, _| {
                let copy_path = target.join(&key);
                if !copy_path.exists() {
                    create_private_directory(copy_path.parent().unwrap_or(target))?;
                    copied_count +=
                        u64::from(if_exists(fs::copy(self.root.join(key), copy_path))?.is_some());
                }
                Ok(())
            })?;
        }
        Ok(copied_count)
    }

    /// Fails unless this process may write to the directory or create it. Creates nothing.
    pub(crate) fn check_access(&self) -> io::Result<()> {
        for path in self.root.ancestors() {
            if if_exists(
                rustix::fs::access(path.join("."), rustix::fs::Access::WRITE_OK)
                    .map_err(io::Error::from),
            )?
            .is_some()
            {
                break;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Objects for Directory {
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()> {
        self.run_blocking(key, move |this, key| {
            lower_if_large(bytes.len(), || this.write(key, &bytes))
        })
        .await
    }

    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>> {
        self.run_blocking(key, move |this, key| {
            let Some(file) = if_exists(File::open(this.root.join(key)))? else {
                return Ok(None);
            };
            let mut bytes = Vec::with_capacity(
                usize::try_from(file.metadata()?.len()).map_or(limit, |size| size.min(limit)),
            );
            file.take((limit as u64).saturating_add(1))
                .read_to_end(&mut bytes)?;
            Ok(Some(bytes.into()))
        })
        .await
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        let source_path = self.root.join(from);
        self.run_blocking(to, move |this, to| {
            // Not every file system has hard links.
            if this
                .publish(to, |path| fs::hard_link(&source_path, path))
                .is_ok()
            {
                return Ok(true);
            }
            if_exists(fs::read(source_path))?
                .map_or(Ok(false), |bytes| this.write(to, &bytes).map(|()| true))
        })
        .await
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        self.run_blocking(key, |this, key| {
            if_exists(fs::remove_file(this.root.join(key))).map(drop)
        })
        .await
    }

    async fn mark_fetched(&self, key: &str) {
        // Without the mark, the body stays until it expires.
        let _ = self.run_blocking(key, Self::set_fetched).await;
    }

    fn is_full(&self) -> bool {
        let size = self.rejected_size.load(Relaxed);
        size > 0 && self.has_space(size).is_ok_and(|has_capacity| !has_capacity)
    }

    async fn list(
        &self,
        prefix: &str,
        _: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        self.run_blocking(prefix, |this, prefix| {
            let mut objects = Vec::new();
            this.walk(prefix, &mut |key, found| {
                objects.push(ListedObject {
                    key,
                    size: found.len(),
                });
                Ok(())
            })?;
            Ok((objects, None))
        })
        .await
    }
}
