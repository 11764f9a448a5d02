//! Files of vectors and of options.

use std::io;
use std::path::{Path, PathBuf};

use hookgate_plugin_host::file::{NotUtf8, json_text};

use super::{OptionsFile, Vector};

/// Why a file of vectors or presets cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum VectorsError {
    /// It cannot be read.
    #[error("reading {}: {source}\nhint: check that the file exists and that this user may read it", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// It is a directory without such files.
    #[error("{} holds no .json file\nhint: `hookgate record --out DIR` writes them", .0.display())]
    Empty(PathBuf),
    /// It is not text.
    #[error("reading {}: {}", .0.display(), .1)]
    Encoding(PathBuf, NotUtf8),
    /// It is not what it should be.
    #[error("reading {}: it is not {what}: {source}\nhint: docs/guides/plugins.md describes every field, under *Vectors* and *The options file*", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What it should be.
        what: &'static str,
        /// Where and why it is not.
        source: serde_json::Error,
    },
}

/// Reads a file of vectors, which is a JSON array, or a directory of such files.
pub fn read(path: &Path) -> Result<Vec<Vector>, VectorsError> {
    let mut all = Vec::new();
    for file in files(path)? {
        all.extend(read_json::<Vec<Vector>>(&file, "an array of vectors")?);
    }
    Ok(all)
}

/// Returns the path itself or, of a directory, its `.json` files by name. Hidden ones are left out.
pub fn files(path: &Path) -> Result<Vec<PathBuf>, VectorsError> {
    if !path.is_dir() {
        return Ok(vec![path.into()]);
    }
    let entries = path
        .read_dir()
        .and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|source| VectorsError::Unreadable {
        path: path.into(),
        source,
    })?;
    let shown = entries
        .iter()
        .filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let mut files: Vec<_> = shown.map(std::fs::DirEntry::path).collect();
    files.retain(|file| {
        file.extension()
            .is_some_and(|it| it.eq_ignore_ascii_case("json"))
    });
    files.sort();
    match files.is_empty() {
        true => Err(VectorsError::Empty(path.into())),
        false => Ok(files),
    }
}

/// Reads a file of presets: a JSON object.
pub fn read_presets(path: &Path) -> Result<OptionsFile, VectorsError> {
    read_json(path, "an object of options by scheme")
}

fn read_json<T: serde::de::DeserializeOwned>(
    path: &Path,
    what: &'static str,
) -> Result<T, VectorsError> {
    let text = std::fs::read(path).map_err(|source| VectorsError::Unreadable {
        path: path.into(),
        source,
    })?;
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
    // The encoding is looked at last: odd bytes in a field that nobody reads do no harm.
    serde_json::from_slice(text).map_err(|source| match json_text(text) {
        Err(encoding) => VectorsError::Encoding(path.into(), encoding),
        Ok(_) => VectorsError::Malformed {
            path: path.into(),
            what,
            source,
        },
    })
}
