//! The names of the database's files, and operations on their directory.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::error::FileError;
use super::frame::{FrameReader, Seed};

/// A numbered file of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DataFile {
    /// A part of the log.
    Segment(u32),
    /// A sorted file of records.
    Records(u32),
}

impl DataFile {
    /// Returns the file's name.
    pub fn name(self) -> String {
        match self {
            Self::Segment(number) => format!("{number:010}.segment"),
            Self::Records(number) => format!("{number:010}.records"),
        }
    }

    /// Parses a file name. Returns `None` for any other file.
    pub fn parse(name: &str) -> Option<Self> {
        let number = name.split_once('.')?.0.parse().ok()?;
        [Self::Segment(number), Self::Records(number)]
            .into_iter()
            .find(|file| file.name() == name)
    }

    /// Returns the numbered files in `directory`.
    pub fn list(directory: &Path) -> Result<Vec<Self>, FileError> {
        let mut files = Vec::new();
        for entry in fs::read_dir(directory).map_err(FileError::at(directory))? {
            let name = entry.map_err(FileError::at(directory))?.file_name();
            files.extend(name.to_str().and_then(Self::parse));
        }
        Ok(files)
    }
}

/// The directory of a database, and the random value that its checksums depend on.
#[derive(Debug, Clone)]
pub struct Layout {
    pub directory: PathBuf,
    pub salt: u64,
}

impl Layout {
    pub fn path(&self, file: DataFile) -> PathBuf {
        self.directory.join(file.name())
    }

    pub fn seed(&self, file: DataFile) -> Seed {
        match file {
            DataFile::Segment(number) => Seed::new(self.salt, number),
            DataFile::Records(number) => Seed::new(!self.salt, number),
        }
    }

    /// Returns a function that adds the path of `file` to an I/O error.
    pub fn error(&self, file: DataFile) -> impl Fn(io::Error) -> FileError {
        move |reason| FileError {
            path: self.path(file),
            reason,
        }
    }

    /// Opens a file for reading its frames from `offset`.
    pub fn frames(&self, file: DataFile, offset: u64) -> io::Result<FrameReader> {
        FrameReader::new(File::open(self.path(file))?, self.seed(file), offset)
    }

    /// Creates an empty file, which survives a power failure only after [`sync_directory`].
    pub fn create(&self, file: DataFile) -> io::Result<File> {
        File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(self.path(file))
    }
}

pub fn sync_directory(directory: &Path) -> Result<(), FileError> {
    File::open(directory)
        .and_then(|opened| opened.sync_all())
        .map_err(FileError::at(directory))
}

/// Replaces a file atomically, so that after an error it is unchanged. The new file survives a power failure only after
/// [`sync_directory`].
pub fn replace_file(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    let temporary_path = path.with_extension("new");
    let replace_result = File::create(&temporary_path).and_then(|mut file| {
        io::Write::write_all(&mut file, contents)?;
        file.sync_all()?;
        fs::rename(&temporary_path, path)
    });
    if replace_result.is_err() {
        let _ = fs::remove_file(&temporary_path);
    }
    replace_result.map_err(FileError::at(path))
}

/// Removes a file, if it exists.
pub fn remove_file(path: &Path) -> Result<(), FileError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(FileError::at(path)(error)),
        _ => Ok(()),
    }
}

/// The size and the free space of a file system, in bytes.
pub struct DiskSpace {
    pub total: u64,
    pub free: u64,
}

impl DiskSpace {
    /// Returns the space as `df` reports it. A file system that reports no size is treated as unlimited.
    pub fn for_path(path: &Path) -> Self {
        let filesystem = rustix::fs::statvfs(path)
            .ok()
            .filter(|filesystem| filesystem.f_blocks > 0);
        filesystem.map_or(
            Self {
                total: u64::MAX,
                free: u64::MAX,
            },
            |filesystem| Self {
                total: filesystem.f_blocks.saturating_mul(filesystem.f_frsize),
                free: filesystem.f_bavail.saturating_mul(filesystem.f_frsize),
            },
        )
    }
}
