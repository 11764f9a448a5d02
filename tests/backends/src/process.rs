//! Runs a server as a child process that never outlives the tests.
//!
//! A supervising shell waits for its standard input to close, which happens however the test process exits. It then
//! kills the server and removes the server's directory.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, geteuid, kill_process};

/// The startup timeout. It is generous so that a busy machine does not fail a test.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// The supervising shell script. It runs `$@`, prints the server's process id before any server output, and kills the
/// server when the test process exits. It ignores terminal interrupts, which would otherwise leave the server running.
const SUPERVISOR_SCRIPT: &str = r#"directory=$1; shift
trap '' INT TERM HUP
sh -c 'echo $$; exec "$@" 2>&1' server "$@" &
exec >/dev/null 2>&1
read -r _
kill -9 $! && wait $!
rm -rf "$directory""#;

/// The reason why a server could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The server's program is not installed.
    #[error("{program} is not installed\nhint: `make backends` installs it; {by_hand}")]
    Missing {
        /// The name of the program.
        program: String,
        /// Instructions for installing the program without `make`.
        by_hand: &'static str,
    },
    /// An operating system call failed.
    #[error("cannot start {program}: {reason}")]
    System {
        /// The name of the program.
        program: String,
        /// The underlying I/O error.
        reason: io::Error,
    },
    /// The server exited or did not become ready in time.
    #[error("{program} did not say {awaited:?}, but:\n{said}")]
    Late {
        /// The name of the program.
        program: String,
        /// The output that the caller was waiting for.
        awaited: String,
        /// The output that the server printed instead.
        said: String,
    },
    /// The server rejected a setup command.
    #[error("{program} refused: {answer}")]
    Rejected {
        /// The name of the program.
        program: String,
        /// The server's reply.
        answer: String,
    },
}

/// A server process. It is killed when this value is dropped or when the test process exits for any reason.
#[derive(Debug)]
pub struct Process {
    supervisor: Child,
    pid: Pid,
    program: String,
    directory: PathBuf,
    lines: Mutex<Receiver<String>>,
}

impl Process {
    /// Starts a program in a new temporary directory. `by_hand` holds the installation instructions to show if the
    /// program is missing.
    pub fn start(
        program: &str,
        arguments: &[String],
        by_hand: &'static str,
    ) -> Result<Self, StartError> {
        Self::start_with(program, by_hand, |_| Ok(arguments.to_vec()))
    }

    /// Like [`Self::start`], but calls `arguments` with the new directory, so that it can create files there and return
    /// the program's arguments.
    pub fn start_with(
        program: &str,
        by_hand: &'static str,
        arguments: impl FnOnce(&Path) -> io::Result<Vec<String>>,
    ) -> Result<Self, StartError> {
        crate::assert_level_allows(program);
        if !is_installed(program) {
            let program = program.to_owned();
            return Err(StartError::Missing { program, by_hand });
        }
        let system = |reason| StartError::System {
            program: program.to_owned(),
            reason,
        };
        let directory = new_directory().map_err(system)?;
        let arguments = arguments(&directory).map_err(system)?;
        let mut supervisor = spawn_supervisor(program, &arguments, &directory).map_err(system)?;
        let stdout = supervisor
            .stdout
            .take()
            .ok_or_else(|| system(io::Error::other("no output")))?;
        let mut stdout = BufReader::new(stdout);
        let pid = read_pid(&mut stdout).map_err(system)?;
        Ok(Self {
            supervisor,
            pid,
            program: program.to_owned(),
            directory,
            lines: Mutex::new(spawn_line_reader(stdout)),
        })
    }

    /// Waits until the server's output contains `awaited`.
    pub fn wait_for_output(&self, awaited: &str) -> Result<(), StartError> {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut output = String::new();
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            match lines.recv_timeout(remaining) {
                Ok(line) if line.contains(awaited) => return Ok(()),
                Ok(line) => output = output + &line + "\n",
                Err(_) => {
                    return Err(StartError::Late {
                        program: self.program.clone(),
                        awaited: awaited.to_owned(),
                        said: output,
                    });
                }
            }
        }
    }

    /// Returns the output lines that have not been read yet.
    pub fn output_lines(&self) -> Vec<String> {
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        lines.try_iter().collect()
    }

    /// Waits until the server has exited or has printed nothing for five seconds.
    pub fn wait_for_exit(&self) {
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        while lines.recv_timeout(Duration::from_secs(5)).is_ok() {}
    }

    /// Sends a signal, such as SIGSTOP or SIGCONT, to the server.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(self.pid, signal)?)
    }

    /// Returns the server's temporary directory, which is deleted when the server is dropped.
    pub fn directory(&self) -> &Path {
        &self.directory
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.supervisor.stdin.take());
        let _ = self.supervisor.wait();
    }
}

/// The ports to hand out. They lie below the ephemeral range that the kernel uses for port 0 and for outgoing
/// connections.
const PORTS: Range<u16> = 10_000..32_768;

/// Returns a port for a program that opens it later. It is free now, the kernel does not assign it, and it is returned
/// again only after all the others.
///
/// That holds across processes: they take turns through one counter, which `scripts/free_ports.py` uses too.
pub fn free_port() -> io::Result<u16> {
    // Not in TMPDIR, which can differ between processes that share the machine's ports.
    let path = format!("/tmp/hookgate-last-port-{}", geteuid().as_raw());
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let counter = File::from(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?);
    counter.lock()?;
    let mut port_bytes = [0; 2];
    let last_port = match counter.read_exact_at(&mut port_bytes, 0) {
        Ok(()) if PORTS.contains(&u16::from_be_bytes(port_bytes)) => u16::from_be_bytes(port_bytes),
        _ => PORTS.start,
    };
    let mut ports = (last_port + 1..PORTS.end).chain(PORTS.start..last_port);
    let available_port = ports.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    let port = available_port.ok_or(io::ErrorKind::AddrInUse)?;
    counter.write_all_at(&port.to_be_bytes(), 0)?;
    Ok(port)
}

pub(crate) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

fn new_directory() -> io::Result<PathBuf> {
    let name = format!("hookgate-{}-{:016x}", std::process::id(), fastrand::u64(..));
    let directory = std::env::temp_dir().join(name);
    std::fs::create_dir(&directory)?;
    Ok(directory)
}

fn spawn_supervisor(program: &str, arguments: &[String], directory: &Path) -> io::Result<Child> {
    Command::new("sh")
        .args(["-c", SUPERVISOR_SCRIPT, "keeper"])
        .arg(directory)
        .arg(program)
        .args(arguments)
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
}

fn read_pid(stdout: &mut BufReader<ChildStdout>) -> io::Result<Pid> {
    let mut line = String::new();
    stdout.read_line(&mut line)?;
    let id = line.trim().parse().ok().and_then(Pid::from_raw);
    id.ok_or_else(|| io::Error::other(format!("no process id: {line:?}")))
}

/// Reads the server's output in a background thread, so that the server never blocks on a full pipe.
fn spawn_line_reader(stdout: BufReader<ChildStdout>) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        for line in stdout.lines().map_while(Result::ok) {
            let _ = sender.send(line);
        }
    });
    lines
}
