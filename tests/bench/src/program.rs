//! Starts Hookgate's programs from a configuration, and creates the events that they accept.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use rustix::process::{Pid, Signal, kill_process};

use crate::decision::{SECRET, SIGNATURE_HEADER, signature};
use crate::queue::Result;

/// The unit of CPU time in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// The length of the text that makes an event 2 KiB long.
pub const TEXT_LENGTH: usize = 1990;

pub const BASE_CONFIG: &str =
    "server.listen = '127.0.0.1:0'\nadmin.listen = '127.0.0.1:0'\nplugins.directory = '.'\n";
pub const SOURCE: &str = "sources.gh = { plugin = 'github', secrets.secret = ['env:SECRET'] }\n";
/// Lets the queue grow without backpressure.
pub const NO_BACKPRESSURE_CONFIG: &str = "queue.pressure.high_water = 1000000000\n";

/// A running program, which is killed when this value is dropped.
pub struct Program {
    pub process: Child,
    /// The addresses in its `ready:` line.
    pub addresses: Vec<SocketAddr>,
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

impl Program {
    pub fn start(program: &str, command: &str, config: &Path, text: &str) -> Result<Self> {
        Self::start_with(program, command, config, text, &[])
    }

    /// Starts `hookgate serve` with the configuration `text` in `directory`.
    pub fn serve(program: &str, directory: &Path, text: &str) -> Result<Self> {
        Self::start(program, "serve", &directory.join("hookgate.toml"), text)
    }

    /// Starts `hookgate serve` with the files of `hookgate init`. Only the ports, the admin token, and the source's name and secret, differ.
    pub fn initialize(program: &str, directory: &Path, application: SocketAddr) -> Result<Self> {
        let config = directory.join("hookgate.toml");
        let output = Command::new(program)
            .args(["init", "--provider", "github", "--tenant", "t", "--to"])
            .arg(format!("http://{application}"))
            .arg("--config")
            .arg(&config)
            .output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        std::fs::write(directory.join("github.key"), SECRET)?;
        std::fs::write(directory.join("admin.key"), crate::api::ADMIN_KEY)?;
        let mut text = std::fs::read_to_string(config)?.replace("sources.github", "sources.gh");
        for port in [":8080", ":8081", ":8082"] {
            text = text.replace(port, ":0");
        }
        Self::serve(program, directory, &text)
    }

    /// Like [`Self::start`], with further environment variables.
    pub fn start_with(
        program: &str,
        command: &str,
        config: &Path,
        text: &str,
        variables: &[(&str, &str)],
    ) -> Result<Self> {
        std::fs::write(config, text)?;
        Self::spawn(Self::command(program, command, config).envs(variables.iter().copied()))
    }

    /// Runs a command, and waits for its `ready:` line.
    pub fn spawn(command: &mut Command) -> Result<Self> {
        let mut process = command.stdout(Stdio::piped()).spawn()?;
        let mut ready_line = String::new();
        BufReader::new(process.stdout.as_mut().ok_or("no output")?).read_line(&mut ready_line)?;
        let addresses: Vec<_> = ready_line
            .trim()
            .split([' ', '/'])
            .filter_map(|word| word.parse().ok())
            .collect();
        if addresses.is_empty() {
            Err(format!("{} did not start", command.get_program().display()).into())
        } else {
            Ok(Self { process, addresses })
        }
    }

    /// Returns the command that runs a subcommand of `program` with a configuration file.
    pub fn command(program: &str, subcommand: &str, config: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .args(subcommand.split(' '))
            .arg("--config")
            .arg(config);
        command.envs([("SECRET", SECRET), ("RUST_LOG", "error")]);
        command
    }

    /// Returns the value of a gateway's first metric whose line starts with `name`.
    pub async fn metric(&self, name: &str) -> Result<u64> {
        let (_, page) = hookgate_listeners::client::get(self.addresses[1], "/metrics").await?;
        let value = |line: &str| line.strip_prefix(name)?.trim().parse().ok();
        let value = String::from_utf8_lossy(&page).lines().find_map(value);
        Ok(value.ok_or("no such metric")?)
    }

    /// Returns the anonymous resident memory, in whole MiB.
    pub fn memory(&self) -> Result<u64> {
        Ok(self.status_kib("RssAnon:")? >> 10)
    }

    fn status_kib(&self, field: &str) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        let mut words = status.split_whitespace().skip_while(|word| *word != field);
        Ok(words.nth(1).ok_or("no such field")?.parse()?)
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.process), signal)?)
    }

    /// Shuts the program down gracefully.
    pub fn stop(mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        match self.process.wait()? {
            status if status.success() => Ok(()),
            status => Err(format!("the program did not stop cleanly: {status}").into()),
        }
    }

    /// Returns a size from `/proc/PID/status`, such as `VmRSS:`.
    pub fn status_mib(&self, field: &str) -> Result<f64> {
        Ok(crate::report::to_f64(self.status_kib(field)?) / 1024.0)
    }

    pub fn cpu_time(&self) -> Result<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.id()))?;
        // The user and system times are the 12th and 13th fields after the program's name.
        let fields = stat
            .rsplit_once(") ")
            .ok_or("no name")?
            .1
            .split(' ')
            .skip(11)
            .take(2);
        Ok(CLOCK_TICK
            * fields
                .map(str::parse::<u32>)
                .sum::<std::result::Result<u32, _>>()?)
    }
}

/// Returns the bytes that are allocated to a file or a directory tree. Files that are deleted meanwhile count as empty.
pub fn disk_use(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let children_size: u64 = entries.map(|entry| disk_use(&entry.path())).sum();
    children_size + path.metadata().map_or(0, |file| file.blocks() * 512)
}

/// Returns a tenant's destination `app` and its route.
pub fn destination_config(url: &str) -> String {
    format!(
        "destinations.app = {{ url = '{url}', allow_private = true, secrets = ['env:SECRET'] }}\nroutes = [{{ to = ['app'] }}]\n"
    )
}

/// Returns a signed GitHub event of 2 KiB for a tenant's [`SOURCE`]. Its id is `KEY-N`.
pub fn github_event(tenant: &str, key: u32, n: u32) -> Request<Full<Bytes>> {
    github_event_with(tenant, key, n, &"x".repeat(TEXT_LENGTH))
}

/// Like [`github_event`], with this text in the body.
pub fn github_event_with(tenant: &str, key: u32, n: u32, text: &str) -> Request<Full<Bytes>> {
    let body =
        format!(r#"{{"action":"opened","repository":{{"id":{key}}},"n":{n},"text":"{text}"}}"#);
    let request = Request::post(format!("/in/{tenant}/gh"))
        .header("host", "ladder")
        .header("content-type", "application/json")
        .header("x-github-event", "issues")
        .header("x-github-delivery", format!("{key}-{n}"))
        .header(SIGNATURE_HEADER, signature(body.as_bytes()));
    request.body(Full::from(body)).expect("a request")
}

/// Returns the key and the number of the [`github_event`] that an application has received.
pub fn event_id(headers: &http::HeaderMap) -> Option<(usize, u32)> {
    let (key, n) = headers
        .get("ce-id")?
        .to_str()
        .ok()?
        .split('~')
        .next()?
        .split_once('-')?;
    Some((key.parse().ok()?, n.parse().ok()?))
}
