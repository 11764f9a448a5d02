//! Builds a gateway's configuration and secret files in a temporary directory.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tempfile::TempDir;

use crate::gateway::{self, Gateway, StartError};

/// The tenant that all sources of a [`Site`] belong to.
pub const TENANT: &str = "acme";

/// A gateway configuration in a temporary directory. Every source belongs to [`TENANT`], and secrets are files next to
/// the configuration.
pub struct Site {
    directory: Arc<TempDir>,
    config: String,
}

impl Site {
    /// Creates a site whose configuration starts with `head`, with an empty `plugins` directory.
    pub fn new(head: &str) -> io::Result<Self> {
        let directory = tempfile::tempdir()?;
        fs::create_dir(directory.path().join("plugins"))?;
        Ok(Self {
            directory: Arc::new(directory),
            config: head.to_owned(),
        })
    }

    /// Adds a source with additional configuration lines, and writes its secrets to files.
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

    /// Returns the site's directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the configuration text built so far.
    pub fn config(&self) -> &str {
        &self.config
    }

    /// Replaces the configuration file by renaming a new file over it, as editors do.
    pub fn rewrite(&self, config: &str) -> io::Result<()> {
        let new = self.path().join("hookgate.toml.new");
        fs::write(&new, config)?;
        fs::rename(new, self.path().join("hookgate.toml"))
    }

    /// Runs `hookgate check --offline`. Returns whether it succeeded, and its output.
    pub async fn check(&self) -> io::Result<(bool, String)> {
        self.rewrite(&self.config)?;
        let mut command = gateway::command(self.path());
        let output = command.args(["check", "--offline"]).output().await?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        Ok((output.status.success(), said))
    }

    /// Starts a gateway with this configuration.
    pub async fn start(&self) -> Result<Gateway, StartError> {
        let run = |source| StartError::Run {
            path: gateway::built("hookgate"),
            source,
        };
        self.rewrite(&self.config).map_err(run)?;
        let mut gateway = Gateway::start(self.path(), &[]).await?;
        gateway.directory = Some(Arc::clone(&self.directory));
        Ok(gateway)
    }

    /// Returns the gateway's log so far.
    pub fn log(&self) -> io::Result<String> {
        fs::read_to_string(self.path().join("log"))
    }
}
