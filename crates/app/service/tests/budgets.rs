//! Guards the cost of an event from the provider to the application by counting allocations and commits, which unlike time do
//! not depend on the machine.
//!
//! The allocations of all threads are counted, so this program must have no other test.

#![expect(clippy::unwrap_used, reason = "a test")]

use std::alloc::System;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use hookgate_policy::failpoint::AFTER_RECEIVE;
use hookgate_service::Service;
use ring::hmac;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The budgets for an event of 2 KiB that shares its commits with no other, and that is kept for the spill until it is queued.
/// SQLite's and Zstandard's allocations are not counted.
const MAX_ALLOCATIONS: usize = 452;
const MAX_BYTES: usize = 108_500;

/// One commit accepts and receives the message, and one deletes it.
const COMMITS_PER_EVENT: u64 = 2;

const EVENT_COUNT: u64 = 60;
const SECRET: &str = "3f9a1c7e5b2d48609e7c1a5f3b8d2046";
const TIMEOUT: Duration = Duration::from_mins(1);

/// Starts a gateway with its worker, the history and the API. It runs until the program ends.
fn serve(directory: &Path, application: SocketAddr) -> SocketAddr {
    let config = format!(
        "server.listen = '127.0.0.1:0'\nadmin.listen = '127.0.0.1:0'\nplugins.directory = '.'\n\
         api = {{ listen = '127.0.0.1:0', admin_token = 'file:key', encryption_keys = ['file:key'] }}\n\
         [history]\n[tenants.acme]\n\
         sources.gh = {{ plugin = 'github', secrets.secret = ['file:key'] }}\n\
         destinations.app = {{ url = 'http://{application}', allow_private = true, secrets = ['file:key'] }}\n\
         routes = [{{ to = ['app'] }}]\n"
    );
    let file = directory.join("hookgate.toml");
    fs::write(&file, config).unwrap();
    fs::write(directory.join("key"), SECRET).unwrap();
    let (sender, address) = mpsc::channel();
    thread::spawn(move || {
        let service = Service::start(&file).unwrap();
        service.serve(|at| sender.send(at.ingress.clone()).unwrap())
    });
    address.recv().unwrap().parse().unwrap()
}

fn request(number: u64) -> String {
    let text = "x".repeat(1990);
    let body = format!(r#"{{"action":"opened","repository":{{"id":{number}}},"text":"{text}"}}"#);
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = HEXLOWER.encode(hmac::sign(&key, body.as_bytes()).as_ref());
    format!(
        "POST /in/acme/gh HTTP/1.1\r\nhost: test\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\
         x-github-event: issues\r\nx-github-delivery: {number}\r\nx-hub-signature-256: sha256={signature}\r\n\r\n{body}",
        body.len()
    )
}

/// Reads until the bytes so far are complete, without an allocation.
fn read_until(stream: &mut TcpStream, is_complete: impl Fn(&[u8]) -> bool) {
    let mut buffer = [0; 8192];
    let mut length = 0;
    while !is_complete(&buffer[..length]) {
        let bytes_read = stream.read(&mut buffer[length..]).unwrap();
        assert_ne!(bytes_read, 0, "{}", buffer[..length].escape_ascii());
        length += bytes_read;
    }
}

/// Accepts every event on every connection.
fn run_application(listener: &TcpListener) {
    for mut stream in listener.incoming().map(Result::unwrap) {
        thread::spawn(move || {
            while stream.peek(&mut [0]).is_ok_and(|length| length > 0) {
                read_until(&mut stream, |request| request.ends_with(b"\"}"));
                let response = b"HTTP/1.1 204 No Content\r\n\r\n";
                stream.write_all(response).unwrap();
            }
        });
    }
}

fn commit_count(sequence_file: &File) -> u64 {
    let mut number = [0; 8];
    sequence_file.read_exact_at(&mut number, 8).unwrap();
    u64::from_be_bytes(number)
}

/// Makes the worker report each receive, and then wait while `pause` is locked.
fn watch_receives(pause: &'static Mutex<()>) -> mpsc::Receiver<()> {
    let (sender, receives) = mpsc::sync_channel(1);
    let report_and_wait = move || {
        // The gateway's tasks may be queued on the same thread.
        tokio::task::block_in_place(|| {
            sender.send(()).unwrap();
            drop(pause.lock());
        });
    };
    fail::cfg_callback(AFTER_RECEIVE, report_and_wait).unwrap();
    receives
}

/// Leaves out the first events, and those during which a periodic task has run.
fn lower_quartile(mut values: Vec<usize>) -> usize {
    values.sort_unstable();
    values[values.len() / 4]
}

#[test]
fn a_delivered_event_stays_within_its_budgets() {
    static PAUSE: Mutex<()> = Mutex::new(());
    let receives = watch_receives(&PAUSE);
    let directory = tempfile::tempdir().unwrap();
    let application = TcpListener::bind("127.0.0.1:0").unwrap();
    let gateway = serve(directory.path(), application.local_addr().unwrap());
    thread::spawn(move || run_application(&application));
    let mut provider = TcpStream::connect(gateway).unwrap();
    provider.set_read_timeout(Some(TIMEOUT)).unwrap();
    let sequence_file = File::open(directory.path().join("data/SEQUENCE")).unwrap();

    let mut costs = Vec::new();
    let first_commit = commit_count(&sequence_file);
    let requests: Vec<_> = (1000..1000 + EVENT_COUNT).map(request).collect();
    let mut region = Region::new(ALLOCATOR);
    for request in requests {
        // One commit wakes the gateway and the worker. If the worker were first, both would record the event in the history.
        let pause = PAUSE.lock().unwrap();
        provider.write_all(request.as_bytes()).unwrap();
        read_until(&mut provider, |response| {
            let is_complete = response.ends_with(b"}");
            assert!(
                !is_complete || response.starts_with(b"HTTP/1.1 202"),
                "{}",
                response.escape_ascii()
            );
            is_complete
        });
        receives.recv_timeout(TIMEOUT).unwrap();
        // Both are idle now, so each cost covers exactly one delivery and one acceptance.
        let cost = region.change();
        costs.push((cost.allocations + cost.reallocations, cost.bytes_allocated));
        region.reset();
        let commits_before_deletion = commit_count(&sequence_file);
        drop(pause);

        let started = Instant::now();
        while commit_count(&sequence_file) == commits_before_deletion {
            assert!(started.elapsed() < TIMEOUT, "the message was not deleted");
            #[expect(
                clippy::disallowed_methods,
                reason = "any other signal of the commit would allocate"
            )]
            thread::sleep(Duration::from_millis(1));
        }
    }

    // The margin is for the worker's first receive and for maintenance.
    let commits = commit_count(&sequence_file) - first_commit;
    assert!(
        commits < COMMITS_PER_EVENT * EVENT_COUNT + EVENT_COUNT / 2,
        "{EVENT_COUNT} events took {commits} commits"
    );
    let (allocations, bytes) = costs.into_iter().unzip();
    let (allocations, bytes) = (lower_quartile(allocations), lower_quartile(bytes));
    assert!(
        allocations <= MAX_ALLOCATIONS && bytes <= MAX_BYTES,
        "an event takes {allocations} allocations of {bytes} bytes; the budgets are {MAX_ALLOCATIONS} and {MAX_BYTES}\n\
         hint: if the increase is intended, check it with `make bench-compare`, and raise the budget"
    );
}
