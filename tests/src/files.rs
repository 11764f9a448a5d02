//! Reads, edits and lists the files of a test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::assert::assert_contains;

/// Replaces `from`, which the file must contain, with `to`.
#[track_caller]
pub fn edit(file: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(file).expect("a file");
    assert_contains(&text, from);
    fs::write(file, text.replace(from, to)).expect("a file");
}

/// Returns the sorted names of a directory's entries.
pub fn names(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().expect("a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<_> = names.map(|name| name.display().to_string()).collect();
    names.sort();
    names
}

/// Returns the sorted paths of the files at or below `path`, which need not exist.
pub fn walk(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.flat_map(|entry| walk(&entry.path())).collect();
    files.sort();
    files
}

/// Returns the content of every file below `directory`.
pub fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    assert!(directory.is_dir(), "{} is missing", directory.display());
    let read_file = |path: PathBuf| (path.clone(), fs::read(path).expect("a file"));
    walk(directory).into_iter().map(read_file).collect()
}
