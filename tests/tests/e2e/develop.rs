//! Tests the developer commands against a running gateway: `listen`, `record`, `record send`, and `plugin test` on recorded
//! requests.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use hookgate_tests::files;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::worker::{Destination, Worker, listener_config};
use hookgate_tests::{raw, sign};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdout};
use tokio::time::timeout;

use crate::setup::{self, port};

const SECRET: &str = "a secret that no recording holds";

const SOURCES: &str = r#"
[tenants.acme.sources.github]
plugin = "github"
secrets.secret = ["file:secret.key"]

[tenants.acme.sources.stripe]
plugin = "stripe"
secrets.secret = ["file:secret.key"]
max_age = "1h"

[tenants.acme.sources.token]
plugin = "token"
secrets.secret = ["file:secret.key"]
options.token = "query:key"
repeat = "duplicate"
"#;

/// A command that runs until it is dropped.
pub struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn spawn(directory: &Path, line: &str) -> Self {
        let mut command = gateway::command(directory);
        let command = command.args(line.split(' ')).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    /// Starts a command and returns it with its first output line, which reports that it is ready.
    pub async fn start(directory: &Path, line: &str) -> (Self, String) {
        let mut running = Self::spawn(directory, line);
        let ready_line = running.next_line().await;
        assert!(ready_line.starts_with("ready: "), "{ready_line}");
        (running, ready_line)
    }

    pub async fn next_line(&mut self) -> String {
        let line = timeout(DEADLINE, self.lines.next_line()).await;
        line.expect("a line in time").unwrap().expect("it runs on")
    }
}

/// Starts `hookgate record` with the extra arguments `extra_args`. Returns the process and its listen address.
pub async fn record(directory: &Path, extra_args: &str) -> (Running, SocketAddr) {
    let line = format!("record --listen 127.0.0.1:0 {extra_args}");
    let (running, ready) = Running::start(directory, line.trim_end()).await;
    let url = ready.split(' ').nth(3).unwrap();
    (running, url.trim_start_matches("http://").parse().unwrap())
}

/// Runs a command and returns its exit code and its combined standard output and standard error.
pub async fn run_cli(directory: &Path, line: &str) -> (i32, String) {
    let mut command = gateway::command(directory);
    let output = timeout(DEADLINE, command.args(line.split(' ')).output()).await;
    let output = output.expect("it ends").unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!printed.contains(SECRET), "{printed}");
    (output.status.code().unwrap(), printed)
}

/// Creates a directory whose configuration has fixed ports, so that they stay the same across restarts.
fn configured_directory() -> TempDir {
    let mut head = setup::base_config().replace("[admin]", "max_body = \"4KiB\"\n[admin]");
    for _ in 0..2 {
        head = head.replacen(":0\"", &format!(":{}\"", port()), 1);
    }
    let queue = format!(
        "[queue.listen]\naddress = \"127.0.0.1:{}\"\naccess_keys.worker = \"file:secret.key\"\n",
        port()
    );
    let directory = setup::configured_directory(&(head + &queue + SOURCES));
    fs::write(directory.path().join("secret.key"), SECRET).unwrap();
    directory
}

fn github_push(id: &str) -> Signed {
    sign::github("acme/github", SECRET, id, &format!(r#"{{"note":"{id}"}}"#))
}

fn stripe_charge(id: &str, seconds_ago: u64) -> Signed {
    let body = format!(r#"{{"id":"{id}","type":"charge.succeeded"}}"#);
    sign::stripe("acme/stripe", SECRET, sign::now() - seconds_ago, &body)
}

/// Returns a delivery with a binary body.
fn binary_delivery() -> Signed {
    let body = b"\xff\x00\r\n\x1b[2J";
    let signature = format!("sha256={}", sign::hmac_sha256_hex(SECRET, &[body]));
    let headers = [
        ("x-hub-signature-256", signature.as_str()),
        ("x-github-delivery", "binary"),
        ("x-github-event", "push"),
        ("content-type", "application/octet-stream"),
        ("x-twice", "first"),
        ("x-twice", "second"),
    ];
    Signed::post("acme/github", &headers, &body[..])
}

async fn status(to: SocketAddr, signed: &Signed) -> u16 {
    Connection::to(to).send(signed).await.status
}

#[tokio::test]
async fn listen_posts_a_sources_new_events_as_the_worker_does_and_leaves_them_in_the_queue() {
    let directory = configured_directory();
    let application = Destination::default();
    let work_dir = directory.path();
    let application_address = application.listen().await.unwrap();
    let gateway = Gateway::serve(work_dir, &[]).await;
    assert_eq!(
        status(gateway.ingress, &stripe_charge("evt_0", 0)).await,
        202
    );
    let application_url = format!("http://localhost:{}/hooks", application_address.port());
    let (mut listen, _) = Running::start(
        work_dir,
        &format!("listen acme/github --body --to {application_url}"),
    )
    .await;
    assert!(
        listen
            .next_line()
            .await
            .starts_with("earlier events in the queue: 1;")
    );
    assert_eq!(
        status(gateway.ingress, &stripe_charge("evt_1", 0)).await,
        202
    );
    assert_eq!(status(gateway.ingress, &binary_delivery()).await, 202);
    let line = listen.next_line().await;
    assert!(
        line.starts_with("3  acme/github  github.push  binary") && line.ends_with("  8 bytes"),
        "{line}"
    );
    assert_eq!(listen.next_line().await, "\u{fffd}\\u0000\\u000d");
    assert_eq!(listen.next_line().await, "\\u001b[2J");
    assert_eq!(listen.next_line().await, "  -> 200 OK");
    let listen_request = application.latest_request().unwrap();
    assert_eq!(
        (application.calls(), &listen_request.1),
        (1, &binary_delivery().body)
    );
    assert_eq!(gateway.queued_events().await.len(), 3);
    drop(listen);

    let worker_destination = Destination::default();
    let route = format!(
        "{}[destinations.app]\nurl = \"http://{}\"\nallow_private = true\n\
         [[routes]]\nsource = \"stripe\"\nto = []\n[[routes]]\nsource = \"github\"\nto = [\"app\"]\n",
        listener_config(gateway.queue.unwrap(), "file:secret.key"),
        worker_destination.listen().await.unwrap()
    );
    fs::write(work_dir.join("separate.toml"), route).unwrap();
    let _worker = Worker::start_with(work_dir, &["--config", "separate.toml"], &[])
        .await
        .unwrap();
    until("the worker has posted it", || async {
        worker_destination.calls() == 1
    })
    .await;
    let mut worker_headers = worker_destination.latest_request().unwrap().0;
    let mut listen_request = listen_request.0;
    for header_name in ["host", "user-agent"] {
        worker_headers.remove(header_name);
        listen_request.remove(header_name);
    }
    // The two applications have different URLs.
    let via_headers =
        [&mut worker_headers, &mut listen_request].map(|all| all.remove("ce-hookgatevia").unwrap());
    assert_ne!(via_headers[0], via_headers[1]);
    assert!(listen_request.contains_key("idempotency-key"));
    assert_eq!(listen_request, worker_headers);
}

#[tokio::test]
async fn listen_waits_for_a_stopped_application_and_continues_after_a_rejection() {
    let directory = configured_directory();
    let application = Destination::default();
    let application_port = port();
    let gateway = Gateway::serve(directory.path(), &[]).await;
    for id in ["evt_1", "evt_2"] {
        assert_eq!(status(gateway.ingress, &stripe_charge(id, 0)).await, 202);
    }
    let line = format!("listen --after 0 --to http://127.0.0.1:{application_port}");
    let (mut listen, _) = Running::start(directory.path(), &line).await;
    assert!(listen.next_line().await.starts_with("1  acme/stripe  "));
    let waiting_line = format!(
        "  cannot connect to http://127.0.0.1:{application_port}: waiting for the application"
    );
    assert_eq!(listen.next_line().await, waiting_line);

    application.reject_if(|body| {
        body.starts_with(br#"{"id":"evt_1""#)
            .then_some("no\nsuch charge")
    });
    let application_address = application.listen().await.unwrap();
    let listener = TcpListener::bind(("127.0.0.1", application_port))
        .await
        .unwrap();
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let mut upstream = TcpStream::connect(application_address).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut from, &mut upstream).await },
            );
        }
    });
    let rejection_line =
        "  -> 422 Unprocessable Entity no\\u000asuch charge; `--after 0` sends it again";
    assert_eq!(listen.next_line().await, rejection_line);
    assert!(listen.next_line().await.starts_with("2  acme/stripe  "));
    assert_eq!(listen.next_line().await, "  -> 200 OK");
    assert_eq!(application.effects(), ["/acme/stripe evt_2"]);
}

#[tokio::test]
async fn listen_continues_across_gateway_restarts_with_kept_or_wiped_data() {
    let directory = configured_directory();
    let work_dir = directory.path();
    let mut gateway = Gateway::serve(work_dir, &[]).await;
    let (mut listen, _) = Running::start(work_dir, "listen").await;
    for (id, sequence, is_wiped) in [
        ("a", 1, false),
        ("b", 2, true),
        ("c", 1, false),
        ("d", 2, false),
    ] {
        assert_eq!(status(gateway.ingress, &stripe_charge(id, 0)).await, 202);
        let line = listen.next_line().await;
        assert!(
            line.starts_with(&format!(
                "{sequence}  acme/stripe  stripe.charge.succeeded  {id}  "
            )),
            "{line}"
        );
        gateway.terminate().await.unwrap();
        assert_eq!(
            listen.next_line().await,
            "the gateway is unreachable: waiting for it"
        );
        if is_wiped {
            fs::remove_dir_all(work_dir.join("data")).unwrap();
        }
        gateway = Gateway::serve(work_dir, &[]).await;
        assert_eq!(listen.next_line().await, "the gateway is reachable again");
    }
    let Running { mut child, lines } = listen;
    drop(lines);
    assert_eq!(status(gateway.ingress, &stripe_charge("e", 0)).await, 202);
    let exit_status = timeout(DEADLINE, child.wait()).await.unwrap().unwrap();
    assert!(exit_status.success(), "it ends once nobody reads");
}

/// Restarts the gateway with an empty data directory, and delivers one event with the id `restarted`.
async fn restart_with_empty_data(gateway: Gateway, directory: &Path) -> Gateway {
    gateway.terminate().await.unwrap();
    fs::remove_dir_all(directory.join("data")).unwrap();
    let gateway = Gateway::serve(directory, &[]).await;
    assert_eq!(
        status(gateway.ingress, &stripe_charge("restarted", 0)).await,
        202
    );
    gateway
}

#[tokio::test]
async fn listen_shows_new_data_that_arrived_while_it_waited_for_the_application() {
    let directory = configured_directory();
    let gateway = Gateway::serve(directory.path(), &[]).await;
    let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let line = format!("listen --to http://{}", application.local_addr().unwrap());
    let (mut listen, _) = Running::start(directory.path(), &line).await;
    assert_eq!(
        status(gateway.ingress, &stripe_charge("before", 0)).await,
        202
    );
    assert!(listen.next_line().await.contains("  before  "));
    let unanswered_connection = application.accept().await.unwrap();
    let _gateway = restart_with_empty_data(gateway, directory.path()).await;
    drop(unanswered_connection);
    assert!(listen.next_line().await.starts_with("  -> no response"));
    let line = listen.next_line().await;
    assert!(
        line.starts_with("1  ") && line.contains("restarted"),
        "{line}"
    );
}

#[tokio::test]
async fn tail_shows_new_data_that_arrived_while_it_waited_for_its_reader() {
    // These events fit in one page of results, but their output exceeds a pipe's buffer.
    const EVENTS: usize = 40;
    let directory = configured_directory();
    let gateway = Gateway::serve(directory.path(), &[]).await;
    for number in 0..EVENTS {
        let body = format!(r#"{{"note":"{number:04000}"}}"#);
        let large = sign::github("acme/github", SECRET, &number.to_string(), &body);
        assert_eq!(status(gateway.ingress, &large).await, 202);
    }
    let mut tail = Running::spawn(directory.path(), "events tail --json");
    tail.next_line().await;
    let _gateway = restart_with_empty_data(gateway, directory.path()).await;
    for _ in 1..EVENTS {
        assert!(tail.next_line().await.contains("/acme/github"));
    }
    assert!(tail.next_line().await.contains(r#""ce-id":"restarted""#));
}

#[tokio::test]
async fn a_recording_passes_plugin_test_and_is_replayed_byte_for_byte() {
    let directory = configured_directory();
    let work_dir = directory.path();
    let gateway = Gateway::serve(work_dir, &[]).await;
    let (mut recorder, at) = record(work_dir, "").await;
    let mut token_request = Signed::post("acme/token", &[], "{}");
    token_request.target = format!("/in/acme/token/more?key={}", SECRET.replace(' ', "%20"));
    let forged = sign::github("acme/github", "another secret", "forged", "{}");
    for (signed, response, file) in [
        (binary_delivery(), 202, "000001-acme.github.json"),
        (forged, 401, "000002-acme.github.json"),
        (stripe_charge("evt_1", 1800), 202, "000003-acme.stripe.json"),
        (token_request, 202, "000004-acme.token.json"),
    ] {
        assert_eq!(status(at, &signed).await, response);
        let line = recorder.next_line().await;
        let path = work_dir.join("deliveries").join(file);
        assert!(line.ends_with(file) && !line.contains("secret"), "{line}");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!fs::read_to_string(path).unwrap().contains(SECRET));
    }
    let test = |provider: &str| format!("plugin test {provider} --vectors deliveries --explain");
    for (provider, passed) in [("github", 2), ("stripe", 1), ("token", 1)] {
        let (code, text) = run_cli(work_dir, &test(provider)).await;
        assert!(
            code == 0 && text.ends_with(&format!("\n{passed} passed, 0 failed\n")),
            "{text}"
        );
    }
    let (code, text) = run_cli(work_dir, "record send deliveries").await;
    assert_eq!(
        (code, text.matches("hookgate claims forget").count()),
        (0, 3),
        "{text}"
    );

    let original_events = gateway.queued_events().await;
    gateway.terminate().await.unwrap();
    fs::remove_dir_all(work_dir.join("data")).unwrap();
    let gateway = Gateway::serve(work_dir, &[]).await;
    let (code, text) = run_cli(work_dir, "record send deliveries").await;
    assert_eq!(
        (code, text.matches("202 Accepted").count()),
        (0, 3),
        "{text}"
    );
    let request_fields = |event: &serde_json::Value| {
        let context = event["attributes"]["hookgate"].as_str().unwrap();
        let context: serde_json::Value = serde_json::from_str(context).unwrap();
        let id = &event["attributes"]["ce-id"];
        [id, &event["body"], &context["headers"], &context["path"]].map(Clone::clone)
    };
    let queued_after: Vec<_> = gateway
        .queued_events()
        .await
        .iter()
        .map(request_fields)
        .collect();
    assert_eq!(
        queued_after,
        original_events
            .iter()
            .map(request_fields)
            .collect::<Vec<_>>()
    );
    assert!(
        queued_after[0][2]
            .to_string()
            .contains(r#"["x-twice","first"],["x-twice","second"]"#)
    );

    let in_hex = data_encoding::HEXLOWER.encode(SECRET.as_bytes());
    fs::write(work_dir.join("secret.key"), in_hex).unwrap();
    let (code, text) = run_cli(work_dir, &test("github")).await;
    assert!(
        code == 1 && text.contains("the signature would match with the key's form \"hex\""),
        "{text}"
    );
}

#[tokio::test]
async fn an_old_recording_is_signed_again_and_a_forged_one_is_not() {
    let directory = configured_directory();
    let work_dir = directory.path();
    let (mut recorder, at) = record(work_dir, "").await;
    let response = Connection::to(at).send(&stripe_charge("old", 86_400)).await;
    assert!(
        response.status == 503 && response.retry_after.is_some(),
        "no promise without a gateway"
    );
    assert!(
        recorder
            .next_line()
            .await
            .contains("503 (cannot reach the gateway at")
    );
    let gateway = Gateway::serve(work_dir, &[]).await;
    let forged = sign::github("acme/github", "another secret", "forged", "{}");
    assert_eq!(status(at, &forged).await, 401);
    assert_eq!(status(at, &github_push("edited")).await, 202);
    let edited_file = work_dir.join("deliveries/000003-acme.github.json");
    let text = fs::read_to_string(&edited_file)
        .unwrap()
        .replace("note", "another field");
    fs::write(
        edited_file,
        format!("\u{feff}{}", text.replace('\n', "\r\n")),
    )
    .unwrap();

    let (code, text) = run_cli(work_dir, "record send deliveries").await;
    assert_eq!(
        (
            code,
            text.matches("hint: `--sign` re-signs the delivery").count()
        ),
        (1, 2),
        "{text}"
    );
    let (code, text) = run_cli(work_dir, "record send deliveries --sign").await;
    assert_eq!(
        (code, text.matches("401 Unauthorized").count()),
        (0, 1),
        "{text}"
    );
    let events = gateway.queued_events().await;
    assert_eq!(events[1]["attributes"]["ce-id"], "old");
    assert_eq!(events[2]["attributes"]["ce-type"], "github.issues");
    assert_eq!(events[2]["body"], r#"{"another field":"edited"}"#);
    assert_eq!(events.len(), 3);
}

#[tokio::test]
async fn an_unrecorded_request_is_reported_and_still_forwarded() {
    let directory = configured_directory();
    let work_dir = directory.path();
    let gateway = Gateway::serve(work_dir, &[]).await;
    fs::create_dir(work_dir.join("kept")).unwrap();
    fs::write(work_dir.join("kept/000041-acme.stripe.json"), "").unwrap();
    let (mut recorder, at) = record(work_dir, "acme/github --out kept --limit 2").await;
    let large = sign::github("acme/github", SECRET, "large", &"x".repeat(4097));
    for (signed, response, end) in [
        (
            stripe_charge("evt_1", 0),
            202,
            "not saved: the path matches no source that is being recorded",
        ),
        (
            Signed::post("../../etc", &[], ""),
            404,
            "not saved: the path matches no source that is being recorded",
        ),
        (
            large,
            413,
            "exceeded `server.max_body` or `server.body_timeout`",
        ),
        (
            github_push("first"),
            202,
            "202 Accepted  kept/000042-acme.github.json",
        ),
    ] {
        assert_eq!(status(at, &signed).await, response);
        let line = recorder.next_line().await;
        assert!(line.ends_with(end), "{line}");
    }
    let chunked_request =
        b"POST /in/acme/github HTTP/1.1\r\nHost: h\r\nConnection: close\r\nX-Name: \xe9\r\n\
        Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n";
    assert_eq!(
        raw::exchange(at, chunked_request).await.unwrap().status,
        401
    );
    assert!(
        recorder
            .next_line()
            .await
            .ends_with("with `x-name` changed because its value is not UTF-8")
    );
    let text = fs::read_to_string(work_dir.join("kept/000043-acme.github.json")).unwrap();
    assert!(
        text.contains(r#""body": "{}""#) && !text.contains("chunked"),
        "{text}"
    );
    assert_eq!(status(at, &github_push("beyond")).await, 202);
    assert!(
        recorder
            .next_line()
            .await
            .ends_with("not saved: `--limit` was reached")
    );
    assert_eq!(
        (
            files::names(&work_dir.join("kept")).len(),
            gateway.queued_events().await.len()
        ),
        (3, 3)
    );
}

/// Runs a command that must fail with a message containing `words`, and must not send any request.
async fn assert_rejected(directory: &Path, line: &str, words: &str) {
    let (code, text) = run_cli(directory, line).await;
    let is_reported = code == 1 && text.contains(words);
    assert!(
        is_reported && !text.contains("hookgate-delivery"),
        "{line}: {text}"
    );
}

#[tokio::test]
async fn startup_errors_of_listen_and_record_have_hints() {
    let directory = configured_directory();
    let gateway = Gateway::serve(directory.path(), &[]).await;
    let gateway_address = gateway.ingress;
    let occupied_address = gateway.admin;
    for (line, words) in [
        ("listen acme/githb", "hint: did you mean `acme/github`?"),
        (
            "listen --to localhost:3000",
            "as http://localhost:3000/hooks",
        ),
        ("listen --to http://localhost:99999", "expected a URL"),
        ("listen --admin 127.0.0.1:1", "is the gateway running?"),
        ("record acme/githb", "hint: did you mean `acme/github`?"),
        (
            &format!("record --listen {gateway_address}"),
            "would be forwarded in a loop",
        ),
        (
            &format!("record --listen {occupied_address}"),
            "another `--listen`",
        ),
        (
            "record --listen 127.0.0.1:0 --out secret.key/a",
            "choose another directory with `--out`",
        ),
    ] {
        assert_rejected(directory.path(), line, words).await;
    }
    assert!(!directory.path().join("deliveries").exists());
}

#[tokio::test]
async fn files_that_cannot_be_replayed_or_tested_are_named_and_nothing_is_sent() {
    let directory = configured_directory();
    let work_dir = directory.path();
    let _gateway = Gateway::serve(work_dir, &[]).await;
    fs::create_dir(work_dir.join("empty")).unwrap();
    fs::write(work_dir.join("wide.json"), b"\xff\xfe[\0]\0").unwrap();
    for (name, target) in [
        ("published.json", None),
        ("elsewhere.json", Some("http://example.test/in/acme/github")),
        ("gone.json", Some("/in/acme/gitlab")),
        ("token.json", Some("/in/acme/token")),
    ] {
        let vectors = serde_json::json!([
            {"provider": "github", "scheme": "github", "expect": "valid", "hookgate_target": target}
        ]);
        fs::write(work_dir.join(name), vectors.to_string()).unwrap();
    }
    for (line, words) in [
        ("record send empty", "empty contains no .json files"),
        (
            "record send token.json published.json",
            "published.json contains no recorded delivery",
        ),
        ("record send wide.json", "wide.json: line 1 is not UTF-8"),
        (
            "record send elsewhere.json",
            "not a path like /in/TENANT/SOURCE",
        ),
        (
            "record send secret.key",
            "the file is not an array of vectors",
        ),
        (
            "record send token.json --sign",
            "only signatures in headers",
        ),
        (
            "record send gone.json --sign",
            "there is no source `acme/gitlab`",
        ),
        (
            "plugin test github --vectors gone.json",
            "there is no source `acme/gitlab`",
        ),
        (
            "plugin test github --vectors gone.json --config no.toml",
            "secrets of their source in `--config`",
        ),
    ] {
        assert_rejected(work_dir, line, words).await;
    }
}
