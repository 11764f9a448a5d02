//! Tests `hookgate queue keys new`, and changing access keys while the gateway runs.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;

use super::client::{Consumer, error_code};
use super::{QueueSite, configured_directory, hookgate};

const FIRST_KEY_CONFIG: &str = "access_keys.first = \"file:first.key\"";

fn parse_exports(lines: &str) -> BTreeMap<&str, &str> {
    let pairs = lines
        .lines()
        .filter_map(|line| line.strip_prefix("export ")?.split_once('='));
    pairs.collect()
}

/// Calls the queue with the credentials that the shell lines `lines` export, and returns the result.
async fn receive_result(gateway: &QueueSite, lines: &str) -> String {
    let exports = parse_exports(lines);
    let consumer = Consumer::new(
        gateway.queue(),
        exports["AWS_ACCESS_KEY_ID"],
        exports["AWS_SECRET_ACCESS_KEY"],
    );
    error_code(consumer.receive_request(1).send().await)
}

#[tokio::test]
async fn access_keys_are_created_replaced_and_revoked_without_a_restart() {
    let directory = configured_directory(&format!(
        "[queue.listen]\naddress = \"127.0.0.1:0\"\n{FIRST_KEY_CONFIG}\n"
    ));
    let [key, config] = ["first.key", "hookgate.toml"].map(|name| directory.path().join(name));
    let (_, output, _) = hookgate(&directory, "check").await;
    assert_contains(
        &output,
        "hint: `hookgate queue keys new first` creates the file",
    );
    let (_, first, _) = hookgate(&directory, "queue keys new").await;
    assert_eq!(
        key.metadata().expect("the key").permissions().mode() & 0o777,
        0o600
    );
    let (exit, lines, output) = hookgate(&directory, "queue keys new first").await;
    assert!(
        exit == 1 && lines.is_empty() && output.contains("already has a secret"),
        "{output}"
    );
    let gateway = QueueSite::serve(directory, &[]).await;
    assert_eq!(receive_result(&gateway, &first).await, "ok");

    std::fs::remove_file(key).expect("the key");
    let (_, second, _) = hookgate(&gateway.directory, "queue keys new").await;
    until("the new secret works", async || {
        receive_result(&gateway, &second).await == "ok"
    })
    .await;
    assert_eq!(
        receive_result(&gateway, &first).await,
        "SignatureDoesNotMatch"
    );

    let (_, third, output) = hookgate(&gateway.directory, "queue keys new").await;
    let line = output
        .lines()
        .find_map(|line| line.strip_prefix("#   "))
        .expect("a line to add");
    let text = std::fs::read_to_string(&config).expect("the configuration");
    std::fs::write(config, text.replace(FIRST_KEY_CONFIG, line)).expect("a change");
    until("the new key works", async || {
        receive_result(&gateway, &third).await == "ok"
    })
    .await;
    assert_eq!(
        receive_result(&gateway, &second).await,
        "InvalidClientTokenId"
    );
}

#[tokio::test]
async fn new_key_prints_the_listener_address_and_the_remaining_steps() {
    let public_listener =
        "[queue.listen]\naddress = \"0.0.0.0:7\"\naccess_keys.a = \"env:KEY_OF_A\"\n";
    for (config, endpoint, message) in [
        (
            "",
            "http://127.0.0.1:9324",
            "Add this under [queue.listen] in hookgate.toml, and restart",
        ),
        (
            public_listener,
            "http://127.0.0.1:7",
            "Start the gateway with KEY_OF_A=",
        ),
    ] {
        let (_, lines, output) = hookgate(&configured_directory(config), "queue keys new").await;
        let exports = parse_exports(&lines);
        assert_eq!(exports["AWS_ENDPOINT_URL_SQS"], endpoint);
        assert_eq!(
            exports["QUEUE_URL"],
            format!("{endpoint}/000000000000/events.fifo")
        );
        assert!(
            output.contains(message) && !output.contains(exports["AWS_SECRET_ACCESS_KEY"]),
            "{output}"
        );
    }
}

#[tokio::test]
async fn an_unusable_key_is_never_created() {
    for (config, id, expected, message) in [
        ("", "../a", 2, "letters, digits"),
        (
            "[queue]\nkind = \"sqs\"\n",
            "a",
            78,
            "only the embedded queue",
        ),
        (
            "[queue.listen]\naccess_keys.a = \"file:no/a\"\n",
            "a",
            1,
            "cannot write no/a",
        ),
    ] {
        let (exit, lines, output) = hookgate(
            &configured_directory(config),
            &format!("queue keys new {id}"),
        )
        .await;
        assert!(
            exit == expected && lines.is_empty() && output.contains(message),
            "{exit}: {output}"
        );
    }
}

#[tokio::test]
async fn a_non_text_secret_fails_the_check() {
    let directory = configured_directory(&format!("[queue.listen]\n{FIRST_KEY_CONFIG}\n"));
    std::fs::write(directory.path().join("first.key"), [0xff; 32]).expect("a file");
    let (exit, output, _) = hookgate(&directory, "check").await;
    assert!(
        exit == 78 && output.contains("first.key is not UTF-8 text"),
        "{output}"
    );
}
