//! A gateway of a few sources: its configuration and files of secrets in a directory of its own.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;

use tempfile::TempDir;

use crate::gateway::{self, Gateway, StartError};

/// The tenant of the sources.
pub const TENANT: &str = "acme";

/// What a gateway is started with. Every source belongs to [`TENANT`]; secrets are files beside the configuration.
pub struct Site {
    directory: TempDir,
    config: String,
}

impl Site {
    /// Begins a site with the configuration's head, whose plugin directory, `plugins`, is empty.
    pub fn new(head: &str) -> io::Result<Self> {
        let directory = tempfile::tempdir()?;
        fs::create_dir(directory.path().join("plugins"))?;
        Ok(Self {
            directory,
            config: head.to_owned(),
        })
    }

    /// Adds a source with a secret in a file, and these lines of its configuration.
    pub fn source(
        mut self,
        name: &str,
        plugin: &str,
        secrets: &[(&str, &[u8])],
        lines: &str,
    ) -> io::Result<Self> {
        let _ = write!(
            self.config,
            "\n[tenants.{TENANT}.sources.{name}]\nplugin = \"{plugin}\"\n"
        );
        let mut names: Vec<&str> = secrets.iter().map(|(name, _)| *name).collect();
        names.dedup();
        for section in names {
            let mut files = Vec::new();
            let own = secrets.iter().filter(|(name, _)| *name == section);
            for (n, (_, value)) in own.enumerate() {
                let file = format!("{name}.{section}.{n}.key");
                fs::write(self.path().join(&file), value)?;
                files.push(format!("\"file:{file}\""));
            }
            let _ = writeln!(self.config, "secrets.{section} = [{}]", files.join(", "));
        }
        self.config += lines;
        self.config.push('\n');
        Ok(self)
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the configuration so far.
    pub fn config(&self) -> &str {
        &self.config
    }

    /// Puts another configuration in the place of the file, as editors do.
    pub fn rewrite(&self, config: &str) -> io::Result<()> {
        let new = self.path().join("hookgate.toml.new");
        fs::write(&new, config)?;
        fs::rename(new, self.path().join("hookgate.toml"))
    }

    /// Runs `hookgate check --offline`: whether it found no error, and what it said.
    pub async fn check(&self) -> io::Result<(bool, String)> {
        self.rewrite(&self.config)?;
        let mut command = gateway::command(self.path());
        let output = command.args(["check", "--offline"]).output().await?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        Ok((output.status.success(), said))
    }

    /// Starts the gateway.
    pub async fn start(&self) -> Result<Gateway, StartError> {
        let run = |source| StartError::Run {
            path: gateway::built("hookgate"),
            source,
        };
        self.rewrite(&self.config).map_err(run)?;
        Gateway::start(self.path(), &[]).await
    }

    /// Returns the gateway's log up to now.
    pub fn log(&self) -> io::Result<String> {
        fs::read_to_string(self.path().join("log"))
    }
}
