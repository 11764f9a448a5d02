//! `hookgate plugin export`: writes built-in providers to files for a plugin directory. No file is overwritten.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hookgate_plugin_host::file;
use hookgate_providers::shipped::{self, ShippedProvider};

use super::error::ExportError;
use super::{CommandOutcome, PluginCommandError};

/// The arguments of `plugin export`.
#[derive(Debug, clap::Args)]
pub struct ExportCommand {
    /// The providers to export [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The output directory, which is created if necessary
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

impl ExportCommand {
    pub(super) fn run(&self, out: &mut dyn Write) -> Result<CommandOutcome, PluginCommandError> {
        let find = |name: &String| shipped::find(name).ok_or(ExportError::NotShipped(name.clone()));
        let providers: Vec<_> = if self.names.is_empty() {
            shipped::all().collect()
        } else {
            self.names.iter().map(find).collect::<Result<_, _>>()?
        };
        let path = |shipped: &ShippedProvider| self.out.join(shipped.file());
        let has_different_file = |shipped: &&ShippedProvider| {
            let path = path(shipped);
            path.exists() && !file::read(&path).is_ok_and(|bytes| bytes == shipped.bytes())
        };
        if let Some(other) = providers.iter().find(has_different_file) {
            return Err(ExportError::Other(path(other)).into());
        }
        fs::create_dir_all(&self.out).map_err(|error| ExportError::Io(self.out.clone(), error))?;
        for shipped in providers.iter().filter(|shipped| !path(shipped).exists()) {
            let path = path(shipped);
            write(&path, shipped.bytes()).map_err(|error| ExportError::Io(path, error))?;
        }
        match &providers[..] {
            [one] => writeln!(out, "{}", path(one).display())?,
            _ => writeln!(out, "{} files in {}", providers.len(), self.out.display())?,
        }
        Ok(CommandOutcome::Good)
    }
}

/// Writes a new file, and removes it if writing fails. A partial file would override the built-in provider and then
/// fail to load.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let write_result = File::create_new(path)?.write_all(bytes);
    write_result.inspect_err(|_| drop(fs::remove_file(path)))
}
