//! Tests `hookgate queue keys new`, and changing access keys while the gateway runs.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;

use super::client::{Consumer, code};
use super::{Consumed, configured, hookgate};

const FIRST: &str = "access_keys.first = \"file:first.key\"";

fn exported(lines: &str) -> BTreeMap<&str, &str> {
    let pairs = lines
        .lines()
        .filter_map(|line| line.strip_prefix("export ")?.split_once('='));
    pairs.collect()
}

/// Calls the queue with the credentials that the shell lines `lines` export, and returns the result.
async fn told(gateway: &Consumed, lines: &str) -> String {
    let of = exported(lines);
    let consumer = Consumer::new(
        gateway.queue(),
        of["AWS_ACCESS_KEY_ID"],
        of["AWS_SECRET_ACCESS_KEY"],
    );
    code(consumer.receiving(1).send().await)
}

#[tokio::test]
async fn keys_are_made_replaced_and_revoked_without_a_restart() {
    let directory = configured(&format!(
        "[queue.listen]\naddress = \"127.0.0.1:0\"\n{FIRST}\n"
    ));
    let [key, config] = ["first.key", "hookgate.toml"].map(|name| directory.path().join(name));
    let (_, said, _) = hookgate(&directory, "check").await;
    assert_contains(
        &said,
        "hint: `hookgate queue keys new first` creates the file",
    );
    let (_, first, _) = hookgate(&directory, "queue keys new").await;
    assert_eq!(
        key.metadata().expect("the key").permissions().mode() & 0o777,
        0o600
    );
    let (exit, lines, said) = hookgate(&directory, "queue keys new first").await;
    assert!(
        exit == 1 && lines.is_empty() && said.contains("already has a secret"),
        "{said}"
    );
    let gateway = Consumed::serve(directory, &[]).await;
    assert_eq!(told(&gateway, &first).await, "ok");

    std::fs::remove_file(key).expect("the key");
    let (_, second, _) = hookgate(&gateway.directory, "queue keys new").await;
    until("the new secret works", async || {
        told(&gateway, &second).await == "ok"
    })
    .await;
    assert_eq!(told(&gateway, &first).await, "SignatureDoesNotMatch");

    let (_, third, said) = hookgate(&gateway.directory, "queue keys new").await;
    let line = said
        .lines()
        .find_map(|line| line.strip_prefix("#   "))
        .expect("a line to add");
    let text = std::fs::read_to_string(&config).expect("the configuration");
    std::fs::write(config, text.replace(FIRST, line)).expect("a change");
    until("the new key works", async || {
        told(&gateway, &third).await == "ok"
    })
    .await;
    assert_eq!(told(&gateway, &second).await, "InvalidClientTokenId");
}

#[tokio::test]
async fn the_lines_name_the_listener_and_what_is_left_to_do() {
    let elsewhere = "[queue.listen]\naddress = \"0.0.0.0:7\"\naccess_keys.a = \"env:KEY_OF_A\"\n";
    for (config, endpoint, says) in [
        (
            "",
            "http://127.0.0.1:9324",
            "Add this under [queue.listen] in hookgate.toml, and restart",
        ),
        (
            elsewhere,
            "http://127.0.0.1:7",
            "Start the gateway with KEY_OF_A=",
        ),
    ] {
        let (_, lines, said) = hookgate(&configured(config), "queue keys new").await;
        let of = exported(&lines);
        assert_eq!(of["AWS_ENDPOINT_URL_SQS"], endpoint);
        assert_eq!(
            of["QUEUE_URL"],
            format!("{endpoint}/000000000000/events.fifo")
        );
        assert!(
            said.contains(says) && !said.contains(of["AWS_SECRET_ACCESS_KEY"]),
            "{said}"
        );
    }
}

#[tokio::test]
async fn no_key_is_made_that_could_not_work() {
    for (config, id, expected, says) in [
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
        let (exit, lines, said) =
            hookgate(&configured(config), &format!("queue keys new {id}")).await;
        assert!(
            exit == expected && lines.is_empty() && said.contains(says),
            "{exit}: {said}"
        );
    }
}

#[tokio::test]
async fn a_secret_that_is_not_text_is_named_and_refuses_no_start() {
    let directory = configured(&format!("[queue.listen]\n{FIRST}\n"));
    std::fs::write(directory.path().join("first.key"), [0xff; 32]).expect("a file");
    let (exit, said, _) = hookgate(&directory, "check").await;
    assert!(
        exit == 0 && said.contains("first.key is not UTF-8 text"),
        "{said}"
    );
}
