//! Reads test vector files and options files.

use std::io;
use std::path::{Path, PathBuf};

use hookgate_plugin_host::file::{NotUtf8, json_text};

use super::{OptionsFile, Vector};

/// The reason why a test vector file or options file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum VectorsError {
    /// The file or directory cannot be read.
    #[error("reading {}: {source}\nhint: check that the file exists and that this user may read it", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The directory contains no `.json` files.
    #[error("{} contains no .json files\nhint: create them with `hookgate record --out DIR`", .0.display())]
    Empty(PathBuf),
    /// The file is not UTF-8.
    #[error("reading {}: {}", .0.display(), .1)]
    Encoding(PathBuf, NotUtf8),
    /// The file is not JSON, or does not have the expected structure.
    #[error("reading {}: the file is not {expected}: {source}\nhint: docs/guides/plugins.md describes every field, under *Vectors* and *The options file*", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// A description of the expected contents.
        expected: &'static str,
        /// The parse error and its position.
        source: serde_json::Error,
    },
}

/// Reads a file of vectors, which is a JSON array, or a directory of such files.
pub fn read(path: &Path) -> Result<Vec<Vector>, VectorsError> {
    let mut vectors = Vec::new();
    for file in files(path)? {
        vectors.extend(read_json::<Vec<Vector>>(&file, "an array of vectors")?);
    }
    Ok(vectors)
}

/// If `path` is a directory, returns its `.json` files sorted by name, excluding hidden files. Otherwise returns `path`
/// itself.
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
    let visible_entries = entries
        .iter()
        .filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let mut files: Vec<_> = visible_entries.map(std::fs::DirEntry::path).collect();
    files.retain(|file| {
        file.extension()
            .is_some_and(|it| it.eq_ignore_ascii_case("json"))
    });
    files.sort();
    if files.is_empty() {
        Err(VectorsError::Empty(path.into()))
    } else {
        Ok(files)
    }
}

/// Reads the options file of `plugin test --options`, which is a JSON object.
pub fn read_options(path: &Path) -> Result<OptionsFile, VectorsError> {
    read_json(path, "an object of options by scheme")
}

fn read_json<T: serde::de::DeserializeOwned>(
    path: &Path,
    expected: &'static str,
) -> Result<T, VectorsError> {
    let text = std::fs::read(path).map_err(|source| VectorsError::Unreadable {
        path: path.into(),
        source,
    })?;
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
    // Check the encoding only if parsing fails, because invalid bytes in an ignored field are harmless.
    serde_json::from_slice(text).map_err(|source| match json_text(text) {
        Err(encoding) => VectorsError::Encoding(path.into(), encoding),
        Ok(_) => VectorsError::Malformed {
            path: path.into(),
            expected,
            source,
        },
    })
}
