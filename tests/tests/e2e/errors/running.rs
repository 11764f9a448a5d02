//! Tests the errors for ports that are in use and for commands that need a running gateway, and the help text of every
//! command.

use std::net::TcpListener;

use hookgate_listeners::client;
use hookgate_tests::gateway;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;
use insta::assert_snapshot;
use rustix::process::Signal;
use serde_json::Value;

use super::{SECRET, output_of, start_gateway, transcript};
use crate::setup;

/// Returns the startup error of a gateway whose listener in `section` has a port that is already in use.
async fn port_conflict_transcript(section: &str) -> String {
    let blocking_listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = blocking_listener.local_addr().expect("its address");
    let any_port_config = format!("[{section}]\nlisten = \"127.0.0.1:0\"");
    let head = setup::base_config().replace(
        &any_port_config,
        &format!("[{section}]\nlisten = \"{address}\""),
    );
    let directory = setup::configured_directory(&head);
    let text = transcript(directory.path(), &["serve"]).await;
    text.replace(&address.port().to_string(), "PORT")
}

#[tokio::test]
async fn an_ingress_port_in_use_is_an_error() {
    assert_snapshot!(port_conflict_transcript("server").await);
}

#[tokio::test]
async fn an_admin_port_in_use_is_an_error() {
    assert_snapshot!(port_conflict_transcript("admin").await);
}

#[tokio::test]
async fn events_without_a_gateway_reports_the_address_it_tried() {
    let address = format!("127.0.0.1:{}", setup::port());
    let directory = setup::directory();
    let text = transcript(directory.path(), &["events", "list", "--admin", &address]).await;
    assert_snapshot!(text.replace(&address, "ADDRESS"));
}

/// Runs `hookgate health` against a ready gateway, a draining gateway, a listener that is not the admin listener, and
/// no gateway.
#[tokio::test]
async fn health_exits_with_0_if_ready_and_otherwise_with_1_and_the_reason() {
    let head = setup::base_config().replace("drain_delay = \"0s\"", "drain_delay = \"1h\"");
    let directory = setup::configured_directory(&head);
    let gateway = start_gateway(directory.path()).await;
    let admin = gateway.admin.to_string();
    let run_health = async || {
        let text = transcript(directory.path(), &["health", "--admin", &admin]).await;
        text.replace(&admin, "ADMIN")
    };
    let mut text = run_health().await;
    gateway.signal(Signal::TERM).expect("it runs");
    until("the gateway drains", async || {
        let response = client::get(gateway.admin, "/readyz").await;
        response.is_ok_and(|(status, _)| status == 503)
    })
    .await;
    text += &run_health().await;
    // The delivery listener is still serving, but it has no health endpoint.
    let ingress = gateway.ingress.to_string();
    let wrong_port_output = transcript(directory.path(), &["health", "--admin", &ingress]).await;
    text += &wrong_port_output.replace(&ingress, "INGRESS");
    gateway.kill().await.expect("it ends");
    text += &run_health().await;
    assert_snapshot!(text);
}

#[tokio::test]
async fn health_finds_the_admin_listener_by_the_configuration_in_the_environment() {
    let free_address = std::net::SocketAddr::from(([127, 0, 0, 1], setup::port()));
    let wildcard_config = format!("[admin]\nlisten = \"0.0.0.0:{}\"", free_address.port());
    let head = setup::base_config().replace("[admin]\nlisten = \"127.0.0.1:0\"", &wildcard_config);
    let directory = setup::configured_directory(&head);
    let _gateway = start_gateway(directory.path()).await;
    let mut command = gateway::command(directory.path());
    command.args(["health", "--config", "env:HOOKGATE_CONFIG"]);
    command.env("HOOKGATE_CONFIG", &head);
    let text = output_of(command, directory.path()).await;
    assert_eq!(text, "exit code 0\n--- standard output\nready\n");
}

#[tokio::test]
async fn events_reports_an_unknown_admin_port() {
    let directory = setup::configured_directory(&setup::base_config());
    assert_snapshot!(transcript(directory.path(), &["events", "list"]).await);
}

#[tokio::test]
async fn events_with_a_bad_configuration_are_rejected_as_check_rejects_it() {
    let directory = setup::configured_directory("[admin]\nlistne = \"127.0.0.1:0\"\n");
    assert_snapshot!(transcript(directory.path(), &["events", "list"]).await);
}

#[tokio::test]
async fn events_are_listed_and_shown_and_an_unknown_one_is_rejected() {
    let directory = setup::configured_directory(
        &(setup::base_config() + &setup::orders_source("acme", "orders", "SECRET")),
    );
    let gateway = start_gateway(directory.path()).await;
    let mut connection = Connection::to(gateway.ingress);
    for id in ["o-1", "o-2"] {
        let order = setup::order("acme/orders", SECRET, id, "c-1", "");
        connection.assert_status(&order, 202).await;
    }
    let admin = gateway.admin.to_string();
    let run_health = async |arguments: &[&str]| {
        let all_arguments = [arguments, &["--admin", &admin]].concat();
        transcript(directory.path(), &all_arguments)
            .await
            .replace(&admin, "ADMIN")
    };
    let list = run_health(&["events", "list"]).await;
    let next_page = run_health(&["events", "list", "--after", "1", "--limit", "1"]).await;
    let unknown_event_output = run_health(&["events", "show", "99"]).await;
    assert_snapshot!(list + &next_page + &unknown_event_output);
    let show_output = run_health(&["events", "show", "2"]).await;
    let json = show_output.split_once("--- standard output\n").unwrap().1;
    let show_output: Value = serde_json::from_str(json).unwrap();
    assert_eq!(show_output["attributes"]["ce-id"], "o-2");
}

#[tokio::test]
async fn every_command_has_its_help() {
    let directory = setup::directory();
    let commands: [&[&str]; 34] = [
        &[],
        &["init"],
        &["serve"],
        &["check"],
        &["health"],
        &["events"],
        &["events", "list"],
        &["events", "tail"],
        &["events", "show"],
        &["rejects"],
        &["rejects", "list"],
        &["rejects", "show"],
        &["queue"],
        &["queue", "keys"],
        &["queue", "keys", "new"],
        &["claims"],
        &["claims", "show"],
        &["claims", "forget"],
        &["dev"],
        &["dev", "create-tables"],
        &["send"],
        &["listen"],
        &["record"],
        &["record", "send"],
        &["providers"],
        &["plugin"],
        &["plugin", "new"],
        &["plugin", "build"],
        &["plugin", "inspect"],
        &["plugin", "test"],
        &["plugin", "bench"],
        &["plugin", "export"],
        &["completions"],
        &["man"],
    ];
    let mut text = String::new();
    for command in commands {
        text += &transcript(directory.path(), &[command, &["--help"]].concat()).await;
        text.push('\n');
    }
    assert_snapshot!(text);
}

#[tokio::test]
async fn an_unknown_command_is_rejected() {
    assert_snapshot!(transcript(setup::directory().path(), &["sevre"]).await);
}
