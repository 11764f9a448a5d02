//! A small file system for the tests of a full disk.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::Command;

/// A mounted tmpfs, which is unmounted when this value is dropped.
pub struct Tmpfs(PathBuf);

impl Tmpfs {
    /// Creates a directory and mounts a file system there. Returns `None` if mounting is not permitted.
    pub async fn mount(directory: PathBuf, kibibytes: usize) -> Option<Self> {
        std::fs::create_dir(&directory).expect("a directory");
        let size = format!("size={kibibytes}k");
        let is_mounted = mount(&["-t", "tmpfs", "-o", &size, "hookgate-test"], &directory).await;
        is_mounted.then(|| Self(directory))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Makes the file system large. Returns `false` if that is not possible.
    pub async fn grow(&self) -> bool {
        mount(&["-o", "remount,size=256m"], &self.0).await
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount")
            .arg("-l")
            .arg(&self.0)
            .status();
    }
}

async fn mount(arguments: &[&str], at: &Path) -> bool {
    let mut command = Command::new("mount");
    command.args(arguments).arg(at).stderr(Stdio::null());
    command.status().await.is_ok_and(|status| status.success())
}
