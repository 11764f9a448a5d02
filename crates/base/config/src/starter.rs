//! Writes a program's initial configuration file, and the secret files that it refers to in the same directory.
//!
//! No file is ever overwritten. The configuration is written last, so an interrupted run can be repeated.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::document::in_s3;
use crate::problem::io_reason;

/// The result of writing one file.
#[derive(Debug, PartialEq, Eq)]
pub enum FileOutcome {
    /// The file was created.
    Wrote(PathBuf),
    /// The secret file already existed and was left unchanged.
    Kept(PathBuf),
}

impl fmt::Display for FileOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wrote(path) => write!(f, "wrote {}", path.display()),
            Self::Kept(path) => write!(f, "kept {}, which already exists", path.display()),
        }
    }
}

/// Writes the configuration and any secret files that do not exist yet. `secrets` contains pairs of file name and
/// value. The secret files are readable only by their owner. On failure, the new files are removed, and the error is a
/// single line that includes advice.
pub fn write(
    config: &Path,
    text: &str,
    secrets: &[(&str, &str)],
) -> Result<Vec<FileOutcome>, String> {
    if config.to_string_lossy().starts_with("env:") {
        return Err("cannot write a configuration to `env:`; specify a file".into());
    }
    if in_s3(config).is_some() {
        return Err("cannot write a configuration to S3; specify a file".into());
    }
    if config.symlink_metadata().is_ok() {
        let config = config.display();
        return Err(format!(
            "{config} already exists: use it, or specify another file with `--config`"
        ));
    }
    let io_error = |path: &Path, error: &io::Error| {
        let path = path.display();
        let reason = io_reason(error);
        format!("cannot write {path}: {reason}; choose a directory that this user can write to")
    };
    let directory = config.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(directory).map_err(|error| io_error(config, &error))?;
    let mut created_files = Vec::new();
    let write_result = secrets.iter().try_for_each(|(name, secret)| {
        let path = directory.join(name);
        created_files.push(match store_secret(&path, secret) {
            Ok(()) => FileOutcome::Wrote(path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => FileOutcome::Kept(path),
            Err(error) => return Err(io_error(&path, &error)),
        });
        Ok(())
    });
    let write_result = write_result.and_then(|()| {
        write_new_file(config, text.trim_end(), 0o644).map_err(|error| io_error(config, &error))
    });
    if let Err(error) = write_result {
        for created in created_files {
            if let FileOutcome::Wrote(path) = created {
                // Ignore cleanup failures, because the original error is more useful.
                let _ = fs::remove_file(path);
            }
        }
        return Err(error);
    }
    created_files.insert(0, FileOutcome::Wrote(config.to_owned()));
    Ok(created_files)
}

/// Writes a secret to a new file that only its owner can read.
pub fn store_secret(path: &Path, secret: &str) -> io::Result<()> {
    write_new_file(path, secret, 0o600)
}

fn write_new_file(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut options = File::options();
    let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
    let write_result = writeln!(file, "{text}").and_then(|()| file.sync_all());
    write_result.inspect_err(|_| drop(fs::remove_file(path)))
}
