//! Runs the real gateway binary on free ports, and inspects its queue through the admin listener.

mod expect;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// The startup timeout. It is generous so that a busy machine does not fail a test.
pub(crate) const START_TIMEOUT: Duration = Duration::from_mins(1);

/// A running gateway process, which is killed when this value is dropped.
pub struct Gateway {
    child: Child,
    stdout: BufReader<ChildStdout>,
    /// The address on which the gateway accepts webhooks.
    pub ingress: SocketAddr,
    /// The address of the admin listener, which serves health checks and metrics.
    pub admin: SocketAddr,
    /// The address of the queue listener for consumers, if one is configured.
    pub queue: Option<SocketAddr>,
    /// The address of the management API, if it is on.
    pub api: Option<SocketAddr>,
    /// Keeps the gateway's files from being deleted if its site is dropped first.
    pub(crate) directory: Option<std::sync::Arc<tempfile::TempDir>>,
}

/// The reason why a gateway did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The binary could not be run.
    #[error("cannot run {}: {source}; run `make build` to build it", path.display())]
    Run {
        /// The path of the binary.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The gateway exited before it became ready.
    #[error("the gateway exited with {status}:\n{stderr}")]
    Exited {
        /// The exit status.
        status: ExitStatus,
        /// The gateway's standard error output.
        stderr: String,
    },
    /// The gateway did not report readiness in time.
    #[error("the gateway was not ready in time")]
    Timeout,
}

/// Returns the path of a file from the development build, searching the directories above the running executable.
pub fn built_path(name: &str) -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let directories = program.ancestors().skip(1);
    let program_path = directories
        .map(|directory| directory.join(name))
        .find(|path| path.exists());
    program_path.unwrap_or_else(|| PathBuf::from("target/debug").join(name))
}

/// Returns the directory of the built plugins, which is next to the build profile's directory.
pub fn plugins_directory() -> PathBuf {
    built_path("hookgate")
        .parent()
        .and_then(Path::parent)
        .unwrap_or(Path::new("target"))
        .join("plugins")
}

/// Returns a command that runs the gateway in `directory`, which should contain `hookgate.toml`.
pub fn command(directory: &Path) -> Command {
    let mut command = Command::new(built_path("hookgate"));
    command
        .current_dir(directory)
        .kill_on_drop(true)
        .stdin(Stdio::null())
        // A test that lacks AWS credentials must not ask the machine's metadata service for them.
        .env("AWS_EC2_METADATA_DISABLED", "true");
    // `check` would report the proxy variables of the developer's shell.
    for name in ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"] {
        command.env_remove(name).env_remove(name.to_lowercase());
    }
    command
}

impl Gateway {
    /// Starts the gateway and waits until it is ready. Its log is written to the file `log` in `directory`.
    pub async fn start(directory: &Path, environment: &[(&str, &str)]) -> Result<Self, StartError> {
        let mut command = command(directory);
        command.arg("serve").envs(environment.iter().copied());
        Self::spawn(command, directory).await
    }

    /// Runs a command that starts a gateway and waits until the gateway is ready. Its log is written to the file `log`
    /// in `directory`.
    pub async fn spawn(mut command: Command, directory: &Path) -> Result<Self, StartError> {
        let run = |source| StartError::Run {
            path: built_path("hookgate"),
            source,
        };
        let mut log = open_log(directory).map_err(run)?;
        let log_start = log.metadata().map_err(run)?.len();
        // The gateway writes the file itself. A copy through a pipe would lag behind the gateway's responses.
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(log.try_clone().map_err(run)?)
            .spawn()
            .map_err(run)?;
        let stdout = child.stdout.take().ok_or(StartError::Timeout)?;
        let mut stdout = BufReader::new(stdout);
        let mut line = String::new();
        let read_result = timeout(START_TIMEOUT, stdout.read_line(&mut line)).await;
        read_result.map_err(|_| StartError::Timeout)?.map_err(run)?;
        let Some((ingress, admin)) =
            parse_listener_address(&line, "deliveries").zip(parse_listener_address(&line, "admin"))
        else {
            let status = child.wait().await.map_err(run)?;
            let mut stderr = String::new();
            log.seek(SeekFrom::Start(log_start)).map_err(run)?;
            log.read_to_string(&mut stderr).map_err(run)?;
            return Err(StartError::Exited { status, stderr });
        };
        Box::pin(crate::admin::find_token(admin, directory)).await;
        Ok(Self {
            child,
            stdout,
            ingress,
            admin,
            queue: parse_listener_address(&line, "queue"),
            api: parse_listener_address(&line, "api"),
            directory: None,
        })
    }

    /// Kills the gateway with SIGKILL, so that no destructor runs and no buffer is flushed.
    pub async fn kill(mut self) -> io::Result<ExitStatus> {
        self.child.start_kill()?;
        self.child.wait().await
    }

    /// Waits until the gateway exits by itself, for example at a fail point.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Returns whether the gateway has exited.
    pub fn has_exited(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Returns the gateway's `/proc/PID` directory.
    fn proc_directory(&self) -> io::Result<PathBuf> {
        let id = self.child.id().ok_or(io::ErrorKind::NotFound)?;
        Ok(Path::new("/proc").join(id.to_string()))
    }

    /// Returns whether all of the gateway's threads are suspended by SIGSTOP.
    pub fn is_stopped(&self) -> io::Result<bool> {
        for thread in fs::read_dir(self.proc_directory()?.join("task"))? {
            let stat = fs::read_to_string(thread?.path().join("stat"))?;
            // The format is `PID (NAME) STATE …`. The name may contain any character, so split from the right.
            let state = stat.rsplit_once(") ").map(|(_, rest)| rest);
            if !state.is_some_and(|state| state.starts_with('T')) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the content and the owner's user id of a file in the gateway's `/proc/PID` directory, such as `limits`.
    pub fn proc_file(&self, file: &str) -> io::Result<(String, u32)> {
        let file = self.proc_directory()?.join(file);
        let owner = std::os::unix::fs::MetadataExt::uid(&fs::metadata(&file)?);
        Ok((fs::read_to_string(file)?, owner))
    }

    /// Returns the gateway's current anonymous resident memory, in bytes.
    ///
    /// File-backed pages are excluded. Symbolizing a backtrace maps the whole executable, which in a development build
    /// is larger than all other memory.
    pub fn memory(&self) -> io::Result<usize> {
        self.status_bytes("RssAnon:")
    }

    /// Returns the gateway's peak resident memory in bytes, including file-backed pages.
    pub fn peak_memory(&self) -> io::Result<usize> {
        self.status_bytes("VmHWM:")
    }

    fn status_bytes(&self, name: &str) -> io::Result<usize> {
        let status = fs::read_to_string(self.proc_directory()?.join("status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
        let kib: Option<usize> = kib.and_then(|kib| kib.parse().ok());
        Ok(kib.ok_or(io::ErrorKind::InvalidData)? * 1024)
    }

    /// Returns the value of a metric. `name` must include the labels.
    pub async fn metric(&self, name: &str) -> io::Result<i64> {
        let response = hookgate_listeners::client::get(self.admin, "/metrics").await;
        let (_, text) = response.map_err(io::Error::other)?;
        let text = String::from_utf8_lossy(&text);
        let mut lines = text.lines().filter_map(|line| line.split_once(' '));
        let value = lines.find(|(found, _)| *found == name);
        let value = value.and_then(|(_, value)| value.parse().ok());
        value.ok_or_else(|| io::Error::other(format!("the gateway has no metric {name}")))
    }

    /// Sends a signal to the gateway, unless it has already exited.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let id = self.child.id().and_then(|id| i32::try_from(id).ok());
        match id.and_then(Pid::from_raw) {
            Some(id) => Ok(kill_process(id, signal)?),
            None => Ok(()),
        }
    }

    /// Sends SIGTERM and waits until the gateway has exited.
    pub async fn terminate(mut self) -> io::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        let mut remaining_output = String::new();
        let _ = self.stdout.read_to_string(&mut remaining_output).await;
        self.child.wait().await
    }

    /// Returns every message in the queue, in order.
    pub async fn events(&self) -> io::Result<Vec<Value>> {
        let mut all_events: Vec<Value> = Vec::new();
        loop {
            let last_sequence = all_events
                .last()
                .and_then(|event| event["sequence"].as_u64())
                .unwrap_or(0);
            let target = format!("/events?after={last_sequence}&limit=500");
            let response = crate::admin::try_get(self.admin, &target).await;
            let (_, body) = response.map_err(io::Error::other)?;
            let mut page: Value = serde_json::from_slice(&body).map_err(io::Error::other)?;
            match page["events"].take() {
                Value::Array(page) if page.is_empty() => return Ok(all_events),
                Value::Array(page) => all_events.extend(page),
                _ => {
                    return Err(io::Error::other(format!(
                        "the response has no list of events: {page}"
                    )));
                }
            }
        }
    }
}

fn open_log(directory: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).read(true).append(true);
    options.open(directory.join("log"))
}

/// Returns the address of a listener from the gateway's `ready:` line.
fn parse_listener_address(line: &str, listener: &str) -> Option<SocketAddr> {
    let url = line
        .split_whitespace()
        .skip_while(|word| *word != listener)
        .nth(1)?;
    url.split_once("://")?.1.parse().ok()
}

/// Returns the provider's event id from a message's attributes, or the `ce-id` if the provider sent no id.
pub fn provider_id(attributes: &Value) -> String {
    let context = attributes["hookgate"].as_str().unwrap_or_default();
    let context: Value = serde_json::from_str(context).unwrap_or_default();
    let id = context["id"].as_str().or(attributes["ce-id"].as_str());
    id.unwrap_or_default().to_owned()
}
