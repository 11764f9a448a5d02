//! The real worker as a process that can be killed, and a destination that says what reached it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{ExitStatus, Output, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::gateway::built;

/// Generous: a busy machine must not fail a test.
const START: Duration = Duration::from_mins(1);

/// A running worker. Killed when it is dropped.
pub struct Worker {
    child: Child,
    /// Where health, metrics and commands are.
    pub admin: SocketAddr,
}

/// Returns the command that runs the worker in a directory that holds its `worker.toml`.
pub fn command(directory: &Path) -> Command {
    let mut command = Command::new(built("hookgate-worker"));
    command
        .current_dir(directory)
        .kill_on_drop(true)
        .stdin(Stdio::null());
    command
}

impl Worker {
    /// Starts the worker and waits until it has opened its listener. Its log goes to `worker.log` in the directory.
    pub async fn start(directory: &Path, environment: &[(&str, &str)]) -> io::Result<Self> {
        Self::start_with(directory, &[], environment).await
    }

    /// Starts it with these arguments of `run`.
    pub async fn start_with(
        directory: &Path,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> io::Result<Self> {
        let mut command = command(directory);
        command
            .arg("run")
            .args(arguments)
            .envs(environment.iter().copied());
        Self::spawn(command, directory).await
    }

    /// Starts it by a command that becomes the worker.
    pub async fn spawn(mut command: Command, directory: &Path) -> io::Result<Self> {
        let mut options = fs::OpenOptions::new();
        let log = options.create(true).append(true);
        let log = log.open(directory.join("worker.log"))?;
        let mut child = command
            .kill_on_drop(true)
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()?;
        let stdout = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut line = String::new();
        let mut stdout = BufReader::new(stdout);
        timeout(START, stdout.read_line(&mut line)).await??;
        let admin = line.trim().strip_prefix("ready: admin http://");
        let admin = admin.and_then(|admin| admin.parse().ok());
        let said = || io::Error::other(format!("the worker did not start: {line:?}"));
        let admin = admin.ok_or_else(said)?;
        Ok(Self { child, admin })
    }

    /// Kills it as a power cut would.
    pub async fn kill(mut self) -> io::Result<ExitStatus> {
        self.child.start_kill()?;
        self.child.wait().await
    }

    /// Returns whether it has ended, as at a fail point.
    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Returns its process id, while it runs.
    pub fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.child.id()?.try_into().ok()?)
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        if let Some(id) = self.pid() {
            kill_process(id, signal)?;
        }
        Ok(())
    }

    /// Asks it to stop (SIGTERM) and waits.
    pub async fn terminate(mut self) -> io::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.child.wait().await
    }
}

/// Runs a command of the worker to its end.
pub async fn run(directory: &Path, arguments: &[&str]) -> io::Result<Output> {
    command(directory).args(arguments).output().await
}

/// A destination's check of a body: the reason to refuse it, if any.
pub type Objection = fn(&[u8]) -> Option<&'static str>;

/// What reached a destination.
#[derive(Default)]
struct Reached {
    /// Calls that it took, in order: idempotency key, and event as `SOURCE ID`.
    calls: Vec<(String, String)>,
    /// The latest request that came whole.
    latest: Option<(HeaderMap, Bytes)>,
    /// What it refuses, and how.
    refuses: BTreeMap<String, u16>,
    /// Which bodies it refuses with 422.
    objection: Option<Objection>,
    /// The number of calls after which it answers none.
    silent_after: Option<usize>,
}

/// A destination in this process.
#[derive(Clone, Default)]
pub struct Destination(Arc<Mutex<Reached>>);

impl Destination {
    fn reached(&self) -> MutexGuard<'_, Reached> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Listens on a free port.
    pub async fn listen(&self) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let all = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let all = all.clone();
                let service = service_fn(move |request| {
                    let all = all.clone();
                    async move { Ok::<_, Infallible>(all.answer(request).await) }
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(address)
    }

    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let header = |name: &str| {
            let value = request.headers().get(name);
            let value = value.map(http::HeaderValue::as_bytes).unwrap_or_default();
            percent_encoding::percent_decode(value)
                .decode_utf8_lossy()
                .into_owned()
        };
        let event = format!("{} {}", header("ce-source"), header("ce-id"));
        let key = header("idempotency-key");
        // A call that is cut before it is whole has no effect.
        let (head, body) = request.into_parts();
        let whole = body.collect().await.ok();
        let whole = whole.map(|body| (head.headers, body.to_bytes()));
        let Some((status, reason)) = self.judge(key, event, whole) else {
            return std::future::pending().await;
        };
        let mut answer = Response::new(Full::from(reason));
        *answer.status_mut() = StatusCode::from_u16(status).unwrap_or_default();
        answer
    }

    /// Notes a call. Returns the answer's status and body, or `None` if the call stays unanswered.
    fn judge(
        &self,
        key: String,
        event: String,
        whole: Option<(HeaderMap, Bytes)>,
    ) -> Option<(u16, &'static str)> {
        let mut reached = self.reached();
        let Some((headers, body)) = whole else {
            return Some((400, ""));
        };
        let reason = reached.objection.and_then(|objection| objection(&body));
        reached.latest = Some((headers, body));
        let refused = reached.refuses.get(&event).map(|status| (*status, ""));
        if let Some(refusal) = refused.or(reason.map(|reason| (422, reason))) {
            return Some(refusal);
        }
        reached.calls.push((key, event));
        let answered = reached.silent_after.unwrap_or(usize::MAX);
        (reached.calls.len() <= answered).then_some((200, ""))
    }

    /// Refuses an event, as `SOURCE ID`, with this status from now on.
    pub fn refuse(&self, id: &str, status: u16) {
        self.reached().refuses.insert(id.to_owned(), status);
    }

    /// Refuses the bodies that a check objects to, with 422 and the check's reason.
    pub fn object(&self, objection: Objection) {
        self.reached().objection = Some(objection);
    }

    /// Refuses nothing any more.
    pub fn heal(&self) {
        let mut reached = self.reached();
        reached.refuses.clear();
        reached.objection = None;
    }

    /// Leaves the calls after so many unanswered, though they have their effect. `None` has new calls answered again.
    pub fn fall_silent_after(&self, calls: Option<usize>) {
        self.reached().silent_after = calls;
    }

    /// Returns headers and body of the latest request.
    pub fn latest(&self) -> Option<(HeaderMap, Bytes)> {
        self.reached().latest.clone()
    }

    /// Returns how often it was called with success, repeated calls included.
    pub fn calls(&self) -> usize {
        self.reached().calls.len()
    }

    /// Returns the event of each call with success, in order.
    pub fn called(&self) -> Vec<String> {
        self.reached()
            .calls
            .iter()
            .map(|(_, event)| event.clone())
            .collect()
    }

    /// Returns the events that had an effect, in order: each idempotency key counts once.
    pub fn effects(&self) -> Vec<String> {
        let mut known = BTreeSet::new();
        let calls = self.reached().calls.clone();
        let first = calls
            .into_iter()
            .filter(|(key, _)| known.insert(key.clone()));
        first.map(|(_, event)| event).collect()
    }
}
