//! A temporary directory with a configuration and its secrets, in which a test runs `hookgate`.

use std::fmt::Write as _;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::thread::panicking;

use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use crate::assert::assert_contains;
use crate::gateway::{self, Gateway};
use crate::poll::until;
use crate::{cli, files};

/// The tenant that all sources of a [`Site`] belong to.
pub const TENANT: &str = "acme";

/// A gateway configuration in a temporary directory. Every source belongs to [`TENANT`], and secrets are files next to
/// the configuration.
pub struct Site {
    directory: Arc<TempDir>,
    config: String,
    is_worker: bool,
    environment: Vec<(String, String)>,
}

impl Site {
    /// Creates a site whose configuration starts with `head`, with an empty `plugins` directory.
    pub fn new(head: &str) -> Self {
        let mut site = Self::for_gateway(tempfile::tempdir().expect("a directory"), &[]);
        fs::create_dir(site.path().join("plugins")).expect("a directory");
        site.config.push_str(head);
        site
    }

    /// Creates a site that runs `hookgate` in `directory`, with additional environment variables.
    pub fn for_gateway(directory: TempDir, environment: &[(&str, &str)]) -> Self {
        let to_owned = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        Self {
            directory: Arc::new(directory),
            config: String::new(),
            is_worker: false,
            environment: environment.iter().map(to_owned).collect(),
        }
    }

    /// Like [`Self::for_gateway`], for a separate worker.
    pub fn for_worker(directory: TempDir, environment: &[(&str, &str)]) -> Self {
        let mut site = Self::for_gateway(directory, environment);
        site.is_worker = true;
        site
    }

    /// Adds a source with additional configuration lines, and writes its secrets to files.
    #[must_use]
    pub fn source(
        mut self,
        name: &str,
        plugin: &str,
        secrets: &[(&str, &[u8])],
        lines: &str,
    ) -> Self {
        let _ = write!(
            self.config,
            "\n[tenants.{TENANT}.sources.{name}]\nplugin = \"{plugin}\"\n"
        );
        let mut names: Vec<&str> = secrets.iter().map(|(name, _)| *name).collect();
        names.dedup();
        for section in names {
            let mut files = Vec::new();
            let source_secrets = secrets.iter().filter(|(name, _)| *name == section);
            for (n, (_, value)) in source_secrets.enumerate() {
                let file = format!("{name}.{section}.{n}.key");
                fs::write(self.path().join(&file), value).expect("a file");
                files.push(format!("\"file:{file}\""));
            }
            let _ = writeln!(self.config, "secrets.{section} = [{}]", files.join(", "));
        }
        self.config += lines;
        self.config.push('\n');
        self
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
    pub fn rewrite(&self, config: &str) {
        let new = self.path().join("hookgate.toml.new");
        fs::write(&new, config).expect("a file");
        fs::rename(new, self.path().join("hookgate.toml")).expect("a file");
    }

    /// Returns the text of a file.
    #[track_caller]
    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path().join(file)).expect(file)
    }

    /// Writes a file.
    #[track_caller]
    pub fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path().join(file), content).expect(file);
    }

    /// Replaces `from`, which the configuration file must contain, with `to`.
    #[track_caller]
    pub fn edit(&self, from: &str, to: &str) {
        files::edit(&self.path().join("hookgate.toml"), from, to);
    }

    /// Returns a command that runs `hookgate`. Spaces separate the arguments.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = gateway::command(self.path());
        command.args(arguments.split(' '));
        command.envs(self.environment.clone());
        command
    }

    /// Runs a command that must exit with `code`, and returns all of its output.
    pub async fn run(&self, arguments: &str, code: i32) -> String {
        cli::expect(&mut self.command(arguments), code).await.text()
    }

    /// Asserts that a command exits with `code` and prints `text`.
    pub async fn expect(&self, arguments: &str, code: i32, text: &str) {
        assert_contains(&self.run(arguments, code).await, text);
    }

    /// Runs a command with `--json`, and parses its standard output. The command must succeed.
    pub async fn json(&self, arguments: &str) -> Value {
        let output = cli::expect(self.command(arguments).arg("--json"), 0).await;
        serde_json::from_str(&output.stdout).expect("JSON")
    }

    /// Runs `hookgate check --offline` on the configuration built so far. Returns whether it succeeded, and its output.
    pub async fn check(&self) -> (bool, String) {
        self.rewrite(&self.config);
        let output = cli::run(&mut self.command("check --offline")).await;
        (output.code == Some(0), output.text())
    }

    /// Starts a gateway with the configuration built so far, or with the existing file if none was built.
    pub async fn serve(&self) -> Gateway {
        if !self.config.is_empty() {
            self.rewrite(&self.config);
        }
        let mut gateway = Gateway::launch(self.command("serve"), self.path()).await;
        gateway.directory = Some(Arc::clone(&self.directory));
        gateway
    }

    /// Returns the program's log so far, which is empty if the program has not been started.
    pub fn log(&self) -> String {
        let file = if self.is_worker { "worker.log" } else { "log" };
        match fs::read(self.path().join(file)) {
            // The last line may be incomplete, and end within a character.
            Ok(log) => String::from_utf8_lossy(&log).into_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound || panicking() => String::new(),
            Err(error) => panic!("cannot read {file}: {error}"),
        }
    }

    /// Waits until the log contains `text`.
    pub async fn until_logged(&self, text: &str) {
        until(text, async || self.log().contains(text)).await;
    }
}

impl Drop for Site {
    #[allow(clippy::print_stderr, reason = "the log of a test that fails")]
    fn drop(&mut self) {
        if panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let last_lines = &lines[lines.len().saturating_sub(20)..];
            eprintln!("the end of the log:\n{}", last_lines.join("\n"));
        }
    }
}
