//! `hookgate plugin export`: shipped providers as the files of a plugin directory. No file is overwritten.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hookgate_plugin_host::file;

use super::{CommandOutcome, PluginCommandError};
use crate::providers::shipped::{self, ShippedProvider};

/// What to write, and where to.
#[derive(Debug, clap::Args)]
pub struct ExportCommand {
    /// The providers [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The directory, which is made if it is missing
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

/// Why not all files were written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// A name is none of the shipped.
    #[error("no provider `{0}` is shipped\nhint: `hookgate providers` lists the names")]
    NotShipped(String),
    /// Another file is in the way.
    #[error("{} is there, and is not the shipped one\nhint: remove it, or name another directory", .0.display())]
    Other(PathBuf),
    /// The system's refusal.
    #[error("writing {}: {_1}\nhint: name a directory that this user can write to", _0.display())]
    Io(PathBuf, io::Error),
}

impl ExportCommand {
    pub(super) fn run(&self, out: &mut dyn Write) -> Result<CommandOutcome, PluginCommandError> {
        let find = |name: &String| shipped::find(name).ok_or(ExportError::NotShipped(name.clone()));
        let all: Vec<_> = match self.names.is_empty() {
            true => shipped::all().collect(),
            false => self.names.iter().map(find).collect::<Result<_, _>>()?,
        };
        let path = |shipped: &ShippedProvider| self.out.join(shipped.file());
        let is_other = |shipped: &&ShippedProvider| {
            let path = path(shipped);
            path.exists() && !file::read(&path).is_ok_and(|bytes| bytes == shipped.bytes())
        };
        if let Some(other) = all.iter().find(is_other) {
            return Err(ExportError::Other(path(other)).into());
        }
        fs::create_dir_all(&self.out).map_err(|error| ExportError::Io(self.out.clone(), error))?;
        for shipped in all.iter().filter(|shipped| !path(shipped).exists()) {
            let path = path(shipped);
            write(&path, shipped.bytes()).map_err(|error| ExportError::Io(path, error))?;
        }
        match &all[..] {
            [one] => writeln!(out, "{}", path(one).display())?,
            _ => writeln!(out, "{} files in {}", all.len(), self.out.display())?,
        }
        Ok(CommandOutcome::Good)
    }
}

/// Writes a new file, and leaves no part of one: it would go before the shipped provider, and be refused.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let written = File::create_new(path)?.write_all(bytes);
    written.inspect_err(|_| drop(fs::remove_file(path)))
}
