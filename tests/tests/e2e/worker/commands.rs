//! Tests `check` and `health` for a separate worker, its signal handling and its exit codes.

use std::time::{Duration, Instant};

use data_encoding::BASE64;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::{DEADLINE, until};
use ring::hmac;
use rustix::process::Signal;

use super::*;

#[tokio::test]
async fn a_worker_reports_configuration_errors_and_exits_with_78() {
    let site = WorkerSite::new("").await;
    site.run("check --role worker", 0).await;
    site.write("access.key", "another-secret-of-the-tests");
    let output = site.run("check --role worker", 78).await;
    assert_contains(&output, "SignatureDoesNotMatch");
    assert_contains(&output, "hint:");
    site.write("hookgate.toml", "[worker]\ndrain = 1\n");
    site.run("serve --role worker", 78).await;
    site.expect("parked drop", 1, "no key is selected").await;
}

#[tokio::test]
async fn a_key_in_the_wrong_section_is_rejected_with_its_place() {
    let site = Site::for_worker(setup::directory(), &[]);
    let config = "[queue]\nurl = 'https://sqs.example/1/q.fifo'\nvisibility = '1m'\nregion = 'eu-west-1'\n\
        secret = 'env:A'\n[queue.separate.a]\n[reload]\nwatch = '1s'\n";
    site.write("hookgate.toml", config);
    for command in ["check", "serve --role worker", "parked list"] {
        let output = site.run(command, 78).await;
        for place in [
            "`queue.sqs.url`",
            "`worker.visibility`",
            "`aws.region`",
            "`queue.listen.access_keys`",
            "[queue.sqs.separate.NAME]",
            "`plugins.watch`",
        ] {
            assert_contains(&output, place);
        }
    }
}

#[tokio::test]
async fn health_queries_the_running_worker_and_needs_only_its_address() {
    let site = WorkerSite::new("").await;
    site.expect("health --live", 1, "hint:").await;
    let worker = site.worker("").await;
    std::fs::remove_file(site.path().join("access.key")).expect("a file");
    assert_eq!(site.run("health --live", 0).await, "live\n");
    let mut command = site.command("health --live --config env:CONFIG");
    command.env("CONFIG", site.read("hookgate.toml"));
    assert_eq!(cli::expect(&mut command, 0).await.stdout, "live\n");
    worker.stop().await;
}

#[tokio::test]
async fn check_warns_only_of_dead_letters_that_would_not_be_parked() {
    let site = WorkerSite::new("").await;
    let reported = site.run("check --role worker", 0).await;
    assert!(
        !reported.contains("dead letter") && !reported.contains("no sources"),
        "{reported}"
    );
    let site = WorkerSite::for_queue(QueueSite::on_sqs("").await, Parking::File).await;
    site.edit("dead_letters", "#");
    assert_contains(
        &site.run("check --role worker", 78).await,
        "this queue's dead letters will not be moved to the parking store",
    );
}

#[tokio::test]
async fn a_worker_at_an_empty_queue_is_ready_before_a_long_poll_ends_and_logs_json() {
    let site = WorkerSite::new("").await;
    let worker = site.worker("").await;
    let started = Instant::now();
    until("it is ready", || async {
        hookgate_tests::admin::get(worker.admin, "/readyz").await.0 == 200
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

#[tokio::test]
async fn a_worker_delivers_from_either_queue_and_commands_find_it() {
    for consumed in [QueueSite::start("").await, QueueSite::on_sqs("").await] {
        let site = WorkerSite::for_queue(consumed, Parking::File).await;
        site.reject("a1", 400);
        site.consumed.accept(&["a0", "a1", "a2"]).await;
        let worker = site.worker("").await;
        site.until_drained().await;
        site.expect("parked list", 0, "a1  effects  400 Bad Request")
            .await;
        site.destination.recover();
        site.run("parked retry --all", 0).await;
        until("all have their effect", || async {
            site.effects_of("a") == numbered_ids("a", 3)
        })
        .await;
        worker.stop().await;
        site.expect("destinations list", 1, "check that the worker")
            .await;
    }
}

#[tokio::test]
async fn each_secret_signs_and_an_inline_secret_is_rejected_without_being_printed() {
    let new = "the-new-secret-of-the-tests";
    let old = "\u{feff}the-old-secret-of-the-tests";
    let site = WorkerSite::new("").await;
    site.edit("file:signing.key", new);
    let reported = site.run("serve --role worker", 78).await;
    assert!(
        reported.contains("`env:NAME`") && !reported.contains(new),
        "{reported}"
    );

    site.write("old.key", format!("{old}\r\n"));
    site.edit(new, r#"env:NEW", "file:old.key"#);
    site.consumed.accept(&["a0"]).await;
    let _worker = Worker::start(site.path(), &[("NEW", new)]).await.unwrap();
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
    assert_contains(
        &site.log(),
        "old.key looks wrong: the value begins with a byte order mark",
    );
}

#[tokio::test]
async fn a_missing_file_or_section_is_named() {
    let site = Site::for_worker(setup::directory(), &[]);
    for command in ["serve --role worker", "parked show", "destinations list"] {
        site.expect(command, 78, "hookgate.toml: error: the file does not exist")
            .await;
    }
    site.write("hookgate.toml", "routes = [{ to = [] }]");
    site.expect("serve --role worker", 78, "needs this listener")
        .await;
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
    site.until_logged("draining").await;
    assert_eq!(worker.terminate().await.unwrap().code(), Some(1));
    assert_eq!(site.consumed.gateway.queued_events().await.len(), 1);
}
