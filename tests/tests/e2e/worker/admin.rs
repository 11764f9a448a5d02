//! Tests the admin listeners of a separate worker and of a relay, and the log variables.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const TOKEN: &str = "the-token-of-the-admin-listener";

/// Sends a request with these header lines, and returns the status.
async fn status(worker: &Worker, request: &str, headers: &str) -> u16 {
    let mut stream = TcpStream::connect(worker.admin)
        .await
        .expect("a connection");
    let head =
        format!("{request} HTTP/1.1\r\n{headers}Connection: close\r\nContent-Length: 0\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("a request");
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .expect("a response");
    response[9..12].parse().expect("a status")
}

async fn site_with_token(file: &str) -> WorkerSite {
    let site = WorkerSite::new("").await;
    site.edit("[admin]\n", "[admin]\ntoken = 'file:admin.token'\n");
    site.write("admin.token", file);
    site
}

#[tokio::test]
async fn with_a_token_only_health_checks_work_without_it_and_commands_send_it() {
    let site = site_with_token(&format!("{TOKEN}\r\n")).await;
    let worker = site.worker("").await;
    let with_token = |token: &str| {
        format!("Host: localhost\r\nHookgate-Command: 1\r\nAuthorization: Bearer {token}\r\n")
    };
    for request in [
        "GET /metrics",
        "GET /destinations",
        "POST /parked",
        "POST /destinations/resume",
    ] {
        assert_eq!(
            status(&worker, request, "Hookgate-Command: 1\r\n").await,
            401,
            "{request}"
        );
        assert_eq!(
            status(&worker, request, &with_token(&TOKEN[1..])).await,
            401,
            "{request}"
        );
    }
    assert_eq!(
        status(&worker, "GET /metrics", &with_token(TOKEN)).await,
        200
    );
    assert_eq!(status(&worker, "GET /healthz", "").await, 200);
    until("the worker is ready", || async {
        status(&worker, "GET /readyz", "").await == 200
    })
    .await;

    assert_contains(
        &run_cli(site.path(), "destinations list", 0).await,
        "effects  active",
    );
    run_cli(site.path(), "parked list", 0).await;
    std::fs::remove_file(site.path().join("admin.token")).expect("the file");
    run_cli(
        site.path(),
        &format!("health --live --admin {}", worker.admin),
        0,
    )
    .await;
    assert_contains(
        &run_cli(site.path(), "destinations list", 78).await,
        "admin.token",
    );
    assert!(!site.log().contains(TOKEN));
}

#[tokio::test]
async fn without_a_configured_token_only_local_commands_reach_the_worker() {
    let site = WorkerSite::new("").await;
    let worker = site.worker("").await;
    for (request, expected) in [
        ("GET /metrics", 200),
        ("GET /destinations", 401),
        ("POST /parked", 401),
    ] {
        let status = status(&worker, request, "Hookgate-Command: 1\r\n").await;
        assert_eq!(status, expected, "{request}");
    }
    assert_contains(
        &run_cli(site.path(), "destinations list", 0).await,
        "effects  active",
    );
    run_cli(site.path(), "parked list", 0).await;
}

#[tokio::test]
async fn a_short_token_is_a_configuration_error() {
    let site = site_with_token("too-short").await;
    for command in ["check --role worker --offline", "serve --role worker"] {
        let output = run_cli(site.path(), command, 78).await;
        assert_contains(&output, "admin.token");
        assert_contains(&output, "at least 16");
        assert!(!output.contains("too-short"), "{output}");
    }
}

#[tokio::test]
async fn host_names_are_checked_except_for_monitoring() {
    let site = WorkerSite::new("").await;
    site.edit("[admin]\n", "[admin]\nhosts = ['worker.internal']\n");
    let worker = site.worker("").await;
    let token = hookgate_tests::admin::token(worker.admin).unwrap();
    let token = token.authorization().to_str().unwrap().to_owned();
    assert_hosts_are_checked(&worker, &format!("Authorization: {token}\r\n")).await;
}

/// `token` is the header line with the token of a listener whose name is `worker.internal`.
async fn assert_hosts_are_checked(worker: &Worker, token: &str) {
    let foreign_host = &format!("Host: rebound.example\r\n{token}");
    for (request, expected) in [
        ("GET /destinations", 403),
        ("POST /parked", 403),
        ("GET /metrics", 200),
    ] {
        assert_eq!(
            status(worker, request, foreign_host).await,
            expected,
            "{request}"
        );
    }
    let foreign_origin = &format!("Origin: https://a.example\r\n{token}");
    assert_eq!(
        status(worker, "GET /destinations", foreign_origin).await,
        403
    );
    for host in ["Worker.Internal:8090", "localhost", "[::1]:8090"] {
        let headers = format!("Host: {host}\r\n{token}");
        assert_eq!(
            status(worker, "GET /destinations", &headers).await,
            200,
            "{host}"
        );
    }
}

#[tokio::test]
async fn both_log_variables_are_read_and_rust_log_is_preferred() {
    let directory = setup::directory();
    for (rust_log, hookgate_log, is_invalid) in [
        ("a=b=c", "info", true),
        ("info", "a=b=c", false),
        (" ", "a=b=c", true),
    ] {
        let mut command = gateway::command(directory.path());
        command.args(["completions", "bash"]).env_clear();
        command.envs([("RUST_LOG", rust_log), ("HOOKGATE_LOG", hookgate_log)]);
        let log = cli::expect(&mut command, 0).await.text();
        assert_eq!(log.contains("the log filter is not understood"), is_invalid);
    }
}

#[tokio::test]
async fn a_relays_admin_listener_checks_the_token_and_the_host() {
    let directory = setup::directory();
    let config = "[outbox]\ndatabase = 'main'\n[databases.main]\nurl = 'postgres://relay@127.0.0.1:1/shop'\n\
        [destinations.app]\nurl = 'http://127.0.0.1:1/'\nallow_private = true\n\
        [admin]\nlisten = '127.0.0.1:0'\ntoken = 'env:TOKEN'\n";
    let start = async |hosts: &str| {
        std::fs::write(
            directory.path().join("relay.toml"),
            config.to_owned() + hosts,
        )
        .expect("a file");
        let mut command = gateway::command(directory.path());
        command.arg("relay").env("TOKEN", TOKEN);
        Worker::spawn(command, directory.path())
            .await
            .expect("it starts")
    };
    let relay = start("").await;
    assert_eq!(status(&relay, "GET /destinations", "").await, 401);
    let header = format!("Authorization: Bearer {TOKEN}\r\n");
    let any_host = format!("Host: any.example\r\n{header}");
    assert_eq!(status(&relay, "GET /destinations", &any_host).await, 200);
    assert_hosts_are_checked(&start("hosts = ['worker.internal']").await, &header).await;
}
