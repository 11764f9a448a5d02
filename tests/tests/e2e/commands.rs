//! Tests the operator commands that report on a running gateway's queue, health and log.

use std::io;
use std::path::Path;
use std::process::Stdio;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::provider::Connection;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::setup::{self, SECRET};

/// A gateway with the sources `acme/orders` and `acme/refunds`.
struct Fixture {
    directory: TempDir,
    gateway: Gateway,
}

async fn output(mut command: Command) -> cli::CommandOutput {
    cli::run_within(DEADLINE, &mut command).await
}

impl Fixture {
    async fn open(head: &str) -> Self {
        let sources =
            ["orders", "refunds"].map(|name| setup::orders_source("acme", name, "SECRET"));
        let config = head.to_owned() + &sources.concat();
        let directory = setup::configured_directory(&config);
        let gateway = setup::serve(directory.path()).await;
        Self { directory, gateway }
    }

    async fn deliver(&self, source: &str, ids: impl IntoIterator<Item = usize>) {
        let mut connection = Connection::to(self.gateway.ingress);
        for id in ids {
            let source = format!("acme/{source}");
            let order = setup::order(&source, SECRET, &format!("o-{id}"), "c-1", "");
            connection.assert_status(&order, 202).await;
        }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = gateway::command(self.directory.path());
        let admin = self.gateway.admin.to_string();
        command.args(arguments).args(["--admin", &admin]);
        command.env_remove("RUST_LOG");
        command
    }

    async fn run(&self, arguments: &[&str]) -> cli::CommandOutput {
        output(self.command(arguments)).await
    }

    async fn json(&self, arguments: &[&str]) -> Value {
        let output = self.run(&[arguments, &["--json"]].concat()).await;
        assert_eq!(output.code, Some(0), "{}", output.stderr);
        serde_json::from_str(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}", output.stdout))
    }
}

#[tokio::test]
async fn events_are_counted_filtered_and_printed_as_json() {
    let shop = Fixture::open(&setup::base_config()).await;
    shop.deliver("orders", 0..103).await;
    shop.deliver("refunds", 0..2).await;
    let count_and_last_line = async |arguments: &[&str]| {
        let output = shop.run(&[&["events", "list"], arguments].concat()).await;
        assert_eq!(output.code, Some(0), "{}", output.stderr);
        let lines: Vec<_> = output.stdout.lines().map(str::to_owned).collect();
        (lines.len() - 2, lines.last().cloned().unwrap_or_default())
    };
    let paging_hint = "100 events, of 105 in the queue; to see more, use `--after 100`";
    assert_eq!(count_and_last_line(&[]).await, (100, paging_hint.into()));
    let full_listing = (105, "105 events".into());
    assert_eq!(count_and_last_line(&["--limit", "105"]).await, full_listing);
    assert_eq!(
        count_and_last_line(&["--limit", "100000"]).await,
        full_listing
    );
    let last_page = (5, "5 events, of 105 in the queue".into());
    assert_eq!(count_and_last_line(&["--after", "100"]).await, last_page);
    let source_summary = (2, "2 events match, of 105 in the queue".into());
    assert_eq!(
        count_and_last_line(&["--source", "acme/refunds"]).await,
        source_summary
    );
    let single_event_filter = ["--source", "acme/orders", "--id", "o-7"];
    assert_eq!(
        count_and_last_line(&single_event_filter).await,
        (1, "1 event matches, of 105 in the queue".into())
    );
    let empty_listing = (0, "0 events match, of 105 in the queue".into());
    assert_eq!(
        count_and_last_line(&["--type", "no-such-type"]).await,
        empty_listing
    );
    let listing = shop.json(&["events", "list", "--id", "o-1"]).await;
    let sources: Vec<_> = listing["events"].as_array().unwrap().iter().collect();
    let source = |event: &&Value| event["attributes"]["ce-source"].clone();
    let sources: Vec<_> = sources.iter().map(source).collect();
    assert_eq!(sources, ["/acme/orders", "/acme/refunds"]);
    assert_eq!(
        (&listing["total"], &listing["more"]),
        (&105.into(), &false.into())
    );
}

#[tokio::test]
async fn events_tail_follows_new_events_until_its_output_is_closed() {
    let shop = Fixture::open(&setup::base_config()).await;
    shop.deliver("orders", [1]).await;
    let mut command = shop.command(&["events", "tail", "--source", "acme/orders", "--json"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut tail = command.spawn().expect("it runs");
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
    let mut next = async || {
        let line = timeout(DEADLINE, lines.next_line()).await.expect("in time");
        let line = line.unwrap().expect("it goes on");
        let event: Value = serde_json::from_str(&line).unwrap();
        event["attributes"]["ce-id"].as_str().unwrap().to_owned()
    };
    assert_eq!(next().await, "o-1");
    shop.deliver("refunds", [2]).await;
    shop.deliver("orders", [3]).await;
    assert_eq!(next().await, "o-3", "another source's are left out");
    drop(lines);
    shop.deliver("orders", [4]).await;
    let status = timeout(DEADLINE, tail.wait()).await.expect("it ends");
    assert_eq!(status.unwrap().code(), Some(0));
    let mut output = String::new();
    let mut err = tail.stderr.take().unwrap();
    err.read_to_string(&mut output).await.unwrap();
    assert_eq!(output, "");
}

/// Runs a command whose standard output is a closed pipe. Returns its exit code and standard error.
async fn run_with_closed_stdout(mut command: Command) -> (Option<i32>, String) {
    let (reader, writer) = io::pipe().expect("a pipe");
    drop(reader);
    command.stdout(writer).stderr(Stdio::piped());
    let child = command.spawn().expect("it runs");
    let output = timeout(DEADLINE, child.wait_with_output()).await;
    let output = output.expect("it ends").expect("it ran");
    let printed = String::from_utf8(output.stderr).expect("text");
    (output.status.code(), printed)
}

#[tokio::test]
async fn a_closed_output_pipe_is_not_an_error_and_keeps_the_exit_code() {
    let shop = Fixture::open(&setup::base_config()).await;
    shop.deliver("orders", [1]).await;
    let silent_success = (Some(0), String::new());
    for arguments in [["events", "list"], ["events", "tail"]] {
        assert_eq!(
            run_with_closed_stdout(shop.command(&arguments)).await,
            silent_success,
            "{arguments:?}"
        );
    }
    let run_with = |arguments: &[&str]| {
        let mut command = gateway::command(shop.directory.path());
        command.args(arguments).env_remove("RUST_LOG");
        command
    };
    assert_eq!(
        run_with_closed_stdout(run_with(&["providers"])).await,
        silent_success
    );
    // The secret is not set, so `check` must still exit with an error even though its output is closed.
    let (code, output) = run_with_closed_stdout(run_with(&["check", "--offline"])).await;
    assert_eq!((code, output.as_str()), (Some(78), ""));
}

#[tokio::test]
async fn providers_are_printed_as_json() {
    let directory = setup::configured_directory(&setup::base_config());
    std::fs::write(directory.path().join("plugins/none.json"), "{}").unwrap();
    let mut command = gateway::command(directory.path());
    command.args(["providers", "--json"]).env_remove("RUST_LOG");
    let printed = output(command).await;
    assert_eq!(printed.code, Some(0), "{}", printed.stderr);
    let reported: Value = serde_json::from_str(&printed.stdout).unwrap();
    let providers = reported["providers"].as_array().unwrap();
    assert_eq!(providers.len(), hookgate_providers::shipped::all().count());
    let file_providers: Vec<_> = providers
        .iter()
        .filter(|one| !one["file"].is_null())
        .collect();
    assert_eq!(file_providers.len(), 2, "{file_providers:?}");
    assert_eq!(file_providers[0]["name"], "github");
    assert_eq!(file_providers[0]["file"], "plugins/github.wasm");
    assert_eq!(file_providers[0]["secrets"][0], "secret");
    let load_error = reported["refused"][0].as_str().unwrap();
    assert!(
        load_error.starts_with("cannot load the plugin ") && load_error.contains("none.json: "),
        "{load_error}"
    );
}

#[tokio::test]
async fn providers_are_listed_with_evidence_retries_identity_and_unsigned_parts() {
    let directory = setup::configured_directory(&setup::base_config());
    let own_preset = r#"{"v":1,"name":"klarna","version":"1","of":"token","max_attempts":2,"options":{"token":"query:t"}}"#;
    std::fs::write(directory.path().join("plugins/own.json"), own_preset).unwrap();
    let mut command = gateway::command(directory.path());
    command.arg("providers");
    let table = output(command).await.stdout;
    let cells = |name: &str| {
        let mut rows = table.lines().map(|line| {
            let cells = line.split("  ").map(str::trim);
            cells.filter(|cell| !cell.is_empty()).collect::<Vec<_>>()
        });
        let row = rows.find(|row| row[0] == name).unwrap();
        [row[1], row[3], row[row.len() - 2], row[row.len() - 1]].join("|")
    };
    for (name, expected) in [
        ("PROVIDER", "KNOWN BY|RETRIES FOR|IDENTITY|NOT SIGNED"),
        (
            "github",
            "published signatures|never retries|id and content|id, type",
        ),
        ("patreon", "documentation|25days 4h|each delivery|type"),
        ("ethoca", "experimental|unknown|content|type, body"),
        // The operator's preset overrides the shipped one.
        ("klarna", "options|2 attempts|content|body"),
    ] {
        assert_eq!(cells(name), expected);
    }
}

#[tokio::test]
async fn an_experimental_provider_loads_and_check_says_so() {
    let site = hookgate_tests::site::Site::new(&setup::base_config());
    let site = site.source("cases", "clio", &[("secret", SECRET.as_bytes())], "");
    let (passes, output) = site.check().await;
    let note = "`clio` is experimental: its scheme could not be confirmed";
    assert!(passes && output.contains(note), "{output}");
}

#[tokio::test]
async fn previously_valid_durations_that_conflict_with_provider_retries_only_warn() {
    let redelivery = "redelivery = 'forward'\nredelivery_after = '1h'";
    for (plugin, lines, is_accepted) in [
        ("veriff", "claim_ttl = '2days'", true),
        ("veriff", redelivery, true),
        ("veriff", "claim_ttl = '1m'", false),
        ("stripe", "claim_ttl = '2days'", false),
        ("stripe", redelivery, false),
    ] {
        let site = hookgate_tests::site::Site::new(&setup::base_config());
        let site = site.source("s", plugin, &[("secret", SECRET.as_bytes())], lines);
        let (passes, output) = site.check().await;
        assert!(
            passes == is_accepted && output.contains("retries"),
            "{plugin}, {lines}: {output}"
        );
    }
}

#[tokio::test]
async fn a_malformed_key_is_not_reported_as_an_unknown_event() {
    let config = setup::base_config() + &setup::orders_source("acme", "orders", "SECRET");
    let directory = setup::configured_directory(&config);
    for key in ["acme", "acme.orders", "~short"] {
        let mut command = gateway::command(directory.path());
        command.args(["claims", "show", key]).env("SECRET", SECRET);
        let printed = output(command).await;
        let error_prefix = format!("error: `{key}` is neither TENANT/SOURCE/ID nor a claim's key");
        assert!(
            printed.stderr.starts_with(&error_prefix),
            "{key}: {}",
            printed.stderr
        );
        assert_eq!(printed.code, Some(1));
    }
}

#[tokio::test]
async fn health_reports_rejected_changes_and_unavailable_sources() {
    let config = setup::base_config()
        + &setup::orders_source("acme", "orders", "SECRET")
        + &setup::orders_source("acme", "unset", "NO_SUCH_VARIABLE");
    let directory = setup::configured_directory(&config);
    let gateway = Gateway::start(directory.path(), &[("SECRET", SECRET)]).await;
    let shop = Fixture {
        gateway: gateway.unwrap_or_else(|error| panic!("no start: {error}")),
        directory,
    };
    let output = shop.run(&["health"]).await;
    assert_eq!((output.code, output.stdout.as_str()), (Some(0), "ready\n"));
    let unavailable = "warning: the source acme/unset is unavailable: ";
    assert!(output.stderr.starts_with(unavailable), "{}", output.stderr);
    assert_contains(&output.stderr, "NO_SUCH_VARIABLE");
    let file = shop.directory.path().join("hookgate.toml");
    std::fs::write(&file, config.replace("[server]", "[serber]")).unwrap();
    until("the change is refused", async || {
        let reported = shop.json(&["health"]).await;
        reported["refused_change"].is_string()
    })
    .await;
    let output = shop.run(&["health"]).await;
    assert_eq!((output.code, output.stdout.as_str()), (Some(0), "ready\n"));
    let rejected = "warning: the gateway rejected a change to its files and is still using the previous configuration:\n";
    assert!(output.stderr.starts_with(rejected), "{}", output.stderr);
    assert_contains(&output.stderr, "serber: unknown key");
    let reported = shop.json(&["health"]).await;
    assert_eq!(reported["ready"], true);
    assert_eq!(reported["unavailable_sources"][0]["source"], "unset");
}

/// Parses a JSON log and returns the level and message of each line.
fn parse_json_log(text: &str) -> Vec<(String, String)> {
    let line = |line: &str| {
        let line: Value =
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        assert!(line["timestamp"].is_string(), "{line}");
        (text(&line["level"]), text(&line["fields"]["message"]))
    };
    text.lines().map(line).collect()
}

async fn run_with_json_log(
    directory: &Path,
    arguments: &[&str],
    rust_log: Option<&str>,
) -> cli::CommandOutput {
    let mut command = gateway::command(directory);
    command.args(["--log-format", "json"]).args(arguments);
    command.env_remove("RUST_LOG");
    if let Some(rust_log) = rust_log {
        command.env("RUST_LOG", rust_log);
    }
    output(command).await
}

#[tokio::test]
async fn every_line_on_standard_error_is_json_on_request() {
    let directory = setup::directory();
    let output = run_with_json_log(directory.path(), &["serve"], None).await;
    let lines = parse_json_log(&output.stderr);
    assert_eq!(output.code, Some(78));
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_eq!(lines[0].0, "ERROR");
    assert!(lines[0].1.contains("the file does not exist"), "{lines:?}");
    let output = run_with_json_log(directory.path(), &["sevre"], None).await;
    assert_eq!(output.code, Some(2));
    assert_eq!(parse_json_log(&output.stderr)[0].0, "ERROR");
    let unreachable_args = ["health", "--admin", "127.0.0.1:1"];
    let output = run_with_json_log(directory.path(), &unreachable_args, Some("off")).await;
    let lines = parse_json_log(&output.stderr);
    assert!(
        lines[0].1.contains("\nhint: is the gateway running?"),
        "{lines:?}"
    );
    // Use a port that is already taken, so that the startup error occurs after logging has been set up.
    let blocking_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let listen = format!("listen = \"{}\"", blocking_listener.local_addr().unwrap());
    let head = setup::base_config().replacen("listen = \"127.0.0.1:0\"", &listen, 1);
    setup::configure(directory.path(), &head).unwrap();
    let output = run_with_json_log(directory.path(), &["serve"], None).await;
    let lines = parse_json_log(&output.stderr);
    let last = lines.last().expect("a line");
    assert!(last.1.starts_with("cannot listen on"), "{lines:?}");
    assert_eq!(output.code, Some(1));
}

#[tokio::test]
async fn an_invalid_log_filter_is_logged() {
    let directory = setup::directory();
    let unreachable_args = ["health", "--admin", "127.0.0.1:1"];
    let output =
        run_with_json_log(directory.path(), &unreachable_args, Some("hookgate=degub")).await;
    let lines = parse_json_log(&output.stderr);
    let (level, message) = &lines[0];
    assert_eq!(level, "WARN");
    assert_contains(message, "the log filter is not understood");
}
