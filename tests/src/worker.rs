//! Runs `hookgate serve --role worker` or `hookgate relay`, and provides a mock destination that records the requests it receives.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use http::{HeaderMap, Request};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};
use tokio::time::timeout;

use crate::gateway::{self, START_TIMEOUT};
use crate::poll::until;

/// A running worker process, which is killed when this value is dropped.
pub struct Worker {
    child: Child,
    /// The address of the admin listener, which serves health checks, metrics and commands.
    pub admin: SocketAddr,
}

impl Worker {
    /// Starts the worker and waits until its admin listener is open. Its log is written to `worker.log` in `directory`.
    pub async fn start(directory: &Path, environment: &[(&str, &str)]) -> io::Result<Self> {
        Self::start_with(directory, &[], environment).await
    }

    /// Like [`Self::start`], with additional arguments for `serve`.
    pub async fn start_with(
        directory: &Path,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> io::Result<Self> {
        let mut command = gateway::command(directory);
        command
            .args(["--log-format", "json", "serve", "--role", "worker"])
            .args(arguments)
            .envs(environment.iter().copied());
        Self::spawn(command, directory).await
    }

    /// Starts the worker with a custom command, whose process must become the worker (for example through `exec`).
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
        timeout(START_TIMEOUT, stdout.read_line(&mut line)).await??;
        let admin = line.trim().strip_prefix("ready: admin http://");
        let admin = admin.and_then(|admin| admin.parse().ok());
        let output = || io::Error::other(format!("the worker did not start: {line:?}"));
        let admin = admin.ok_or_else(output)?;
        Box::pin(crate::admin::find_token(admin, directory)).await;
        Ok(Self { child, admin })
    }

    /// Returns a page of the admin listener.
    pub async fn admin_page(&self, path: &str) -> String {
        crate::admin::get(self.admin, path).await.1
    }

    /// Waits until a page of the admin listener contains `text`.
    pub async fn until_page(&self, path: &str, text: &str) {
        until(text, async || self.admin_page(path).await.contains(text)).await;
    }

    /// Sends SIGTERM and asserts that the worker exits successfully.
    pub async fn stop(self) {
        let status = self.terminate().await.expect("an exit status");
        assert!(status.success(), "{status}");
    }

    /// Kills the worker with SIGKILL, so that it cannot clean up.
    pub async fn kill(mut self) -> io::Result<ExitStatus> {
        self.child.start_kill()?;
        self.child.wait().await
    }

    /// Returns whether the worker has exited, for example at a fail point.
    pub fn has_exited(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Returns the worker's process id while it is running.
    pub fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.child.id()?.try_into().ok()?)
    }

    /// Sends a signal to the worker.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        if let Some(id) = self.pid() {
            kill_process(id, signal)?;
        }
        Ok(())
    }

    /// Sends SIGTERM and waits until the worker has exited.
    pub async fn terminate(mut self) -> io::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.child.wait().await
    }
}

/// Returns the start of the configuration of a worker that reads the embedded queue at `queue`. `secret` refers to the secret of
/// the access key `worker`. It has only dotted keys, so that any key or table can follow.
pub fn listener_config(queue: SocketAddr, secret: &str) -> String {
    format!(
        "queue.listen = {{ address = '{queue}', access_keys.worker = '{secret}' }}\nadmin.listen = '127.0.0.1:0'\n"
    )
}

/// A function that validates a request body and returns the reason for rejecting it, if any.
pub type BodyCheck = fn(&[u8]) -> Option<&'static str>;

/// The requests that a mock destination has received, and the rules for its responses.
#[derive(Default)]
struct State {
    /// The accepted requests in order, each as its idempotency key and its event (`SOURCE ID`).
    calls: Vec<(String, String)>,
    /// The most recent request that was received completely.
    latest: Option<(HeaderMap, Bytes)>,
    /// The events to reject, each with the status code to use.
    rejections: BTreeMap<String, u16>,
    /// The check that selects bodies to reject with 422.
    body_check: Option<BodyCheck>,
    /// The number of requests after which the destination stops responding.
    hang_after: Option<usize>,
    /// Responses wait while this is locked for writing.
    gate: Arc<RwLock<()>>,
}

/// A mock HTTP destination that runs in the test process.
#[derive(Clone, Default)]
pub struct Destination(Arc<Mutex<State>>);

impl Destination {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts listening on a free port and returns the address.
    pub async fn listen(&self) -> io::Result<SocketAddr> {
        let destination = self.clone();
        crate::http_server::serve(move |request| destination.clone().respond(request)).await
    }

    async fn respond(self, request: Request<Incoming>) -> Option<(u16, String)> {
        let header = |name: &str| {
            let value = request.headers().get(name);
            let value = value.map(http::HeaderValue::as_bytes).unwrap_or_default();
            percent_encoding::percent_decode(value)
                .decode_utf8_lossy()
                .into_owned()
        };
        let event = format!("{} {}", header("ce-source"), header("ce-id"));
        let key = header("idempotency-key");
        // A request whose body is truncated is not processed.
        let (head, body) = request.into_parts();
        let collected_body = body.collect().await.ok();
        let complete_request = collected_body.map(|body| (head.headers, body.to_bytes()));
        let (status, reason) = self.record(key, event, complete_request)?;
        let gate = Arc::clone(&self.state().gate);
        drop(gate.read().await);
        Some((status, reason.to_owned()))
    }

    /// Records a request. Returns the status and body of the response, or `None` if no response should be sent.
    fn record(
        &self,
        key: String,
        event: String,
        complete: Option<(HeaderMap, Bytes)>,
    ) -> Option<(u16, &'static str)> {
        let mut state = self.state();
        let Some((headers, body)) = complete else {
            return Some((400, ""));
        };
        let reason = state.body_check.and_then(|body_check| body_check(&body));
        state.latest = Some((headers, body));
        let rejection_by_id = state.rejections.get(&event).map(|status| (*status, ""));
        if let Some(rejection) = rejection_by_id.or(reason.map(|reason| (422, reason))) {
            return Some(rejection);
        }
        state.calls.push((key, event));
        let max_responses = state.hang_after.unwrap_or(usize::MAX);
        (state.calls.len() <= max_responses).then_some((200, ""))
    }

    /// Rejects the event `id`, given as `SOURCE ID`, with `status` from now on.
    pub fn reject(&self, id: &str, status: u16) {
        self.state().rejections.insert(id.to_owned(), status);
    }

    /// Rejects every body that fails the check, with status 422 and the check's reason.
    pub fn reject_if(&self, body_check: BodyCheck) {
        self.state().body_check = Some(body_check);
    }

    /// Removes all rejection rules.
    pub fn recover(&self) {
        let mut state = self.state();
        state.rejections.clear();
        state.body_check = None;
    }

    /// Stops responding after `calls` requests. Later requests are still processed. `None` makes the destination
    /// respond to new requests again.
    pub fn hang_after(&self, calls: Option<usize>) {
        self.state().hang_after = calls;
    }

    /// Delays the responses until the result is dropped. The requests are still processed.
    pub async fn delay_responses(&self) -> OwnedRwLockWriteGuard<()> {
        let gate = Arc::clone(&self.state().gate);
        gate.write_owned().await
    }

    /// Returns the headers and body of the most recent request.
    pub fn latest_request(&self) -> Option<(HeaderMap, Bytes)> {
        self.state().latest.clone()
    }

    /// Returns the number of accepted requests, including duplicates.
    pub fn calls(&self) -> usize {
        self.state().calls.len()
    }

    /// Waits until at least `count` requests have been accepted.
    pub async fn until_calls(&self, count: usize) {
        let description = format!("the destination accepts {count} requests");
        until(&description, async || self.calls() >= count).await;
    }

    /// Returns the idempotency key of each accepted request in order, including duplicates.
    pub fn idempotency_keys(&self) -> Vec<String> {
        self.state()
            .calls
            .iter()
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Returns the event of each accepted request in order, including duplicates.
    pub fn accepted_events(&self) -> Vec<String> {
        self.state()
            .calls
            .iter()
            .map(|(_, event)| event.clone())
            .collect()
    }

    /// Returns the processed events in order, counting each idempotency key only once.
    pub fn effects(&self) -> Vec<String> {
        let mut seen_keys = BTreeSet::new();
        let calls = self.state().calls.clone();
        let first_calls = calls
            .into_iter()
            .filter(|(key, _)| seen_keys.insert(key.clone()));
        first_calls.map(|(_, event)| event).collect()
    }
}
