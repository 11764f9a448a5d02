//! Tests the worker's `check`, `health` and `run --to` commands, its signal handling and its exit codes.

use std::time::{Duration, Instant};

use data_encoding::BASE64;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::files;
use hookgate_tests::poll::{DEADLINE, until};
use ring::hmac;
use rustix::process::Signal;

use super::*;
use crate::consume::ENVIRONMENT;

#[tokio::test]
async fn a_worker_reports_configuration_errors_and_exits_with_78() {
    let site = WorkerSite::new("").await;
    let check_output = worker::run(site.path(), &["check"]).await.expect("it runs");
    assert!(check_output.status.success(), "{check_output:?}");
    site.write("access.key", "another-secret-of-the-tests");
    let failed_run = worker::run(site.path(), &["check"]).await.expect("it runs");
    let output = String::from_utf8_lossy(&failed_run.stderr).into_owned();
    assert_eq!(failed_run.status.code(), Some(78));
    assert_contains(&output, "SignatureDoesNotMatch");
    assert_contains(&output, "hint:");
    site.write("worker.toml", "[queue]\nurl = 1\n");
    let failed_run = worker::run(site.path(), &["run"]).await.expect("it runs");
    assert_eq!(failed_run.status.code(), Some(78));
    let failed_output = worker::run(site.path(), &["parked", "drop"])
        .await
        .expect("it runs");
    assert_eq!(failed_output.status.code(), Some(1), "no key is selected");
}

#[tokio::test]
async fn health_queries_the_running_worker_and_needs_only_its_address() {
    let site = WorkerSite::new("").await;
    let request = || worker::run(site.path(), &["health"]);
    let failed_output = request().await.expect("it runs");
    assert_eq!(failed_output.status.code(), Some(1));
    let output = String::from_utf8_lossy(&failed_output.stderr).into_owned();
    assert_contains(&output, "cannot reach the worker");
    assert_contains(&output, "hint:");
    let worker = site.worker("").await;
    until("it lives", || async {
        let command_output = request().await.expect("it runs");
        command_output.status.success() && command_output.stdout == b"ok\n"
    })
    .await;
    std::fs::remove_file(site.path().join("access.key")).expect("a file");
    let config = site.read("worker.toml");
    let mut command = worker::command(site.path());
    command.args(["health", "--config", "env:WORKER_CONFIG"]);
    let command_output = command.env("WORKER_CONFIG", config).output().await;
    assert_eq!(command_output.expect("it runs").stdout, b"ok\n");
    worker.stop().await;
}

#[tokio::test]
async fn check_compares_the_queues_count_of_receives() {
    for (consumed, count) in [
        (QueueSite::start("").await, 5),
        (QueueSite::on_sqs("").await, 3),
    ] {
        let site = WorkerSite::for_queue(consumed, Parking::TableWithoutBacklog).await;
        create_table(&site.dynamodb, &site.account).await;
        let reported = site.run("check", 0).await;
        let expected = format!(
            "worker.toml:2: warning: queue: a message becomes a dead letter after {count} receives"
        );
        assert_contains(&reported, &expected);
    }
    // With a backlog, waiting uses no receives.
    let site = WorkerSite::new("").await;
    assert_eq!(run_cli(site.path(), "check", 0).await, "ok\n");
    site.edit("dead_letters", "#");
    assert_contains(
        &run_cli(site.path(), "check", 78).await,
        "this queue's dead letters will not be moved to the parking store",
    );
}

#[tokio::test]
async fn a_worker_at_an_empty_queue_is_ready_before_a_long_poll_ends_and_logs_json() {
    let site = WorkerSite::new("").await;
    let worker = site.worker("").await;
    let started = Instant::now();
    until("it is ready", || async {
        worker.admin_page("/readyz").await == "ready\n"
    })
    .await;
    assert!(started.elapsed() < Duration::from_secs(15));
    assert_contains(
        &worker.admin_page("/metrics").await,
        "circuit_open{destination=\"effects\"} 0",
    );
    worker.stop().await;
    let lines: Vec<Value> = site
        .log()
        .lines()
        .map(|line| line.parse().unwrap())
        .collect();
    assert_eq!(lines.last().unwrap()["fields"]["message"], "stopped");
}

/// Starts a gateway and writes the actual port of its queue listener into its `hookgate.toml`.
async fn site_with_fixed_port() -> QueueSite {
    let embedded_queue = QueueSite::start("").await;
    let address = format!("address = \"{}", embedded_queue.queue());
    files::edit(
        &embedded_queue.directory.path().join("hookgate.toml"),
        "address = \"127.0.0.1:0",
        &address,
    );
    embedded_queue
}

#[tokio::test]
async fn a_url_is_enough_to_deliver_from_either_queue_and_commands_find_the_worker() {
    for consumed in [site_with_fixed_port().await, QueueSite::on_sqs("").await] {
        let site = WorkerSite::for_queue(consumed, Parking::File).await;
        let work_dir = site.consumed.directory.path();
        let url = site.url.replace("127.0.0.1", "localhost");
        site.reject("a1", 400);
        site.consumed.accept(&["a0", "a1", "a2"]).await;
        let worker = Worker::start_with(work_dir, &["--to", &url], &ENVIRONMENT)
            .await
            .unwrap();
        site.until_drained().await;
        assert_contains(
            &run_cli(work_dir, "parked list", 0).await,
            "a1  app  400 Bad Request",
        );
        site.destination.recover();
        run_cli(work_dir, "parked retry --all", 0).await;
        until("all have their effect", || async {
            site.effects_of("a") == numbered_ids("a", 3)
        })
        .await;
        worker.stop().await;
        let log = std::fs::read_to_string(work_dir.join("worker.log")).unwrap();
        assert_contains(&log, "delivered id=\"a0\"");
        assert_contains(
            &run_cli(work_dir, "destinations list", 1).await,
            "no worker",
        );
    }
}

#[tokio::test]
async fn each_secret_argument_signs_and_an_inline_secret_is_rejected_without_being_printed() {
    let new = "the-new-secret-of-the-tests";
    let old = "\u{feff}the-old-secret-of-the-tests";
    let site = WorkerSite::for_queue(site_with_fixed_port().await, Parking::File).await;
    let work_dir = site.consumed.directory.path();
    let reported = run_cli(
        work_dir,
        &format!("run --to {} --secret {new}", site.url),
        78,
    )
    .await;
    assert!(
        reported.contains("`env:NAME`") && !reported.contains(new),
        "{reported}"
    );

    std::fs::write(work_dir.join("old.key"), format!("{old}\r\n")).unwrap();
    site.consumed.accept(&["a0"]).await;
    let arguments = [
        "--to",
        &site.url,
        "--secret=env:NEW",
        "--secret=file:old.key",
    ];
    let environment = [ENVIRONMENT.as_slice(), &[("NEW", new)]].concat();
    let worker = Worker::start_with(work_dir, &arguments, &environment).await;
    let _worker = worker.unwrap();
    site.until_drained().await;

    let (headers, body) = site.destination.latest_request().unwrap();
    let [id, at] = ["webhook-id", "webhook-timestamp"].map(|name| headers[name].as_bytes());
    let signed_content = [id, at, &body].join(&b'.');
    let expected = [new, old].map(|secret| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        format!(
            "v1,{}",
            BASE64.encode(hmac::sign(&key, &signed_content).as_ref())
        )
    });
    assert_eq!(headers["webhook-signature"], expected.join(" "));
    let log = std::fs::read_to_string(work_dir.join("worker.log")).unwrap();
    assert_contains(
        &log,
        "old.key looks wrong: the value begins with a byte order mark",
    );
}

#[tokio::test]
async fn a_missing_file_or_section_is_named() {
    let directory = setup::directory();
    let run = "run --to http://localhost:1/";
    let work_dir = directory.path();
    assert_contains(
        &run_cli(work_dir, "run", 78).await,
        "use `--to URL` in a directory that has a hookgate.toml",
    );
    assert_contains(
        &run_cli(work_dir, run, 78).await,
        "there is no hookgate.toml here",
    );
    std::fs::write(work_dir.join("hookgate.toml"), setup::base_config()).unwrap();
    for command in ["parked show", "replay --all", "destinations list"] {
        let reported = run_cli(work_dir, command, 78).await;
        assert_contains(&reported, "nor a worker's parking/ here\nhint: run this in");
    }
    assert_contains(
        &run_cli(work_dir, run, 78).await,
        "[queue.listen] is missing",
    );
}

#[tokio::test]
async fn a_second_signal_ends_a_drain_and_the_event_stays_in_the_queue() {
    let site = WorkerSite::new("").await;
    let unresponsive_listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    site.edit(
        &site.url,
        &format!("http://{}", unresponsive_listener.local_addr().unwrap()),
    );
    site.consumed.accept(&["a0"]).await;
    let worker = site.worker("").await;
    let _call = tokio::time::timeout(DEADLINE, unresponsive_listener.accept())
        .await
        .unwrap();
    worker.signal(Signal::INT).unwrap();
    site.until_logged("stopping").await;
    assert_eq!(worker.terminate().await.unwrap().code(), Some(1));
    assert_eq!(site.consumed.gateway.queued_events().await.len(), 1);
}
