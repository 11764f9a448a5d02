//! Tests that a minimal file is safe, or is rejected where Hookgate cannot know what is right.

use std::fs;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli::{self, CommandOutput};
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::wait::STEP_TIMEOUT;
use tempfile::TempDir;

use crate::setup::{self, SECRET};

const TOKEN_SOURCE: &str =
    "plugin = 'token'\nsecrets.secret = ['env:SECRET']\noptions.token = 'header:X-Token'\n";
const SNS_SOURCE: &str = "plugin = 'aws-sns'\nkey_hosts = ['sns.eu-west-1.amazonaws.com']\n";

fn directory_with_source(source: &str) -> TempDir {
    setup::configured_directory(&format!(
        "{}[tenants.acme.sources.events]\n{source}",
        setup::base_config()
    ))
}

async fn run(directory: &TempDir, arguments: &str) -> CommandOutput {
    let mut command = gateway::command(directory.path());
    command.args(arguments.split(' ')).env("SECRET", SECRET);
    cli::run_within(STEP_TIMEOUT, &mut command).await
}

#[tokio::test]
async fn a_source_that_could_lose_or_forge_events_fails_the_check_and_the_start() {
    let stripe = "plugin = 'stripe'\nsecrets.secret = ['env:SECRET']\n";
    let pubsub = "plugin = 'google-pubsub'\nkey_hosts = ['www.googleapis.com']\noptions.audience = 'orders'\n";
    for (source, extra, message) in [
        (TOKEN_SOURCE, "", "events.repeat"),
        (TOKEN_SOURCE, "options.id = ' '", "events.repeat"),
        (
            SNS_SOURCE,
            "",
            "anybody with an AWS account can forge events",
        ),
        (
            SNS_SOURCE,
            "options.topics = ' '",
            "anybody with an AWS account can forge events",
        ),
        (
            SNS_SOURCE,
            "options.topic = 'arn:aws:sns:eu-west-1:123456789012:orders'",
            "did you mean `topics`",
        ),
        (pubsub, "", "options.email"),
        (
            stripe,
            "options.colour = 'red'",
            "has no option of that name",
        ),
        (
            stripe,
            "max_age = '5M'",
            "`m` for minutes, or `months` for months",
        ),
    ] {
        let directory = directory_with_source(&format!("{source}{extra}\n"));
        for command in ["check --offline", "serve"] {
            let output = run(&directory, command).await;
            assert_ne!(output.code, Some(0), "{command}: {source}{extra}");
            assert_contains(&output.text(), message);
        }
    }
}

#[tokio::test]
async fn a_fleet_on_sqs_must_choose_its_parking_store_and_what_happens_to_githubs_events() {
    let fleet = "plugin = 'github'\nsecrets.secret = ['env:SECRET']\n@OVERLOAD@\n\
        [store]\nkind = 'dynamodb'\ndynamodb.table = 'claims'\n\
        [queue]\nkind = 'sqs'\nsqs.url = 'https://sqs.eu-west-1.amazonaws.com/123456789012/events.fifo'\n\
        [destinations.app]\nurl = 'https://app.example.test'\n[[routes]]\nto = ['app']\n";
    let (table, bucket) = (
        "[parking]\ntable = 'parking'\n",
        "[payloads]\nurl = 's3://bodies'\n",
    );
    for (overload, sections, error) in [
        ("", bucket, Some("a worker on SQS needs a parking store")),
        ("", table, Some("events.overload")),
        ("overload = 'reject'", table, None),
        ("", &format!("{table}{bucket}"), None),
    ] {
        let directory = directory_with_source(&(fleet.replace("@OVERLOAD@", overload) + sections));
        let output = run(&directory, "check --offline").await;
        assert_eq!(output.code == Some(0), error.is_none(), "{}", output.text());
        assert_contains(&output.text(), error.unwrap_or_default());
    }
}

#[tokio::test]
async fn a_minimal_file_accepts_a_github_push_that_is_too_large_for_the_queue() {
    let directory = setup::configured_directory(
        &(setup::base_config() + &setup::github_source("acme", "SECRET")),
    );
    let gateway = Gateway::serve(directory.path(), &[("SECRET", SECRET)]).await;
    let body = format!(r#"{{"text":"{}"}}"#, "x".repeat(1_200_000));
    gateway
        .assert_status(&sign::github("acme/github", SECRET, "push-1", &body), 202)
        .await;
    assert_eq!(gateway.queued_events().await.len(), 1);
}

#[tokio::test]
async fn repeat_decides_whether_equal_deliveries_are_separate_events() {
    for (repeat, events) in [("deliver", 3), ("duplicate", 2)] {
        let directory = directory_with_source(&format!("{TOKEN_SOURCE}repeat = '{repeat}'\n"));
        let gateway = Gateway::serve(directory.path(), &[("SECRET", SECRET)]).await;
        for state in ["open", "closed", "open"] {
            gateway
                .send(&Signed::post("acme/events", &[("X-Token", SECRET)], state))
                .await;
        }
        assert_eq!(gateway.queued_events().await.len(), events, "{repeat}");
    }
}

#[tokio::test]
async fn init_asks_for_each_setting_that_has_no_default() {
    for (arguments, question, answer) in [
        (
            "--provider aws-sns",
            "--option topics=",
            "--option topics=arn:aws:sns:eu-west-1:123456789012:orders",
        ),
        (
            "--provider token --option token=header:X-Token",
            "--repeat deliver",
            "--repeat deliver",
        ),
        (
            "--provider hmac --option header=X-Signature",
            "--option id=",
            "--option id=json:/id",
        ),
    ] {
        let directory = setup::directory();
        let output = run(&directory, &format!("init {arguments}")).await;
        assert_ne!(output.code, Some(0));
        assert_contains(&output.stderr, question);
        let output = run(
            &directory,
            &format!("init {arguments} {answer} --option colour=red"),
        )
        .await;
        assert_contains(&output.stderr, "has no option \"colour\"");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);

        for command in [&format!("init {arguments} {answer}"), "check --offline"] {
            let output = run(&directory, command).await;
            assert_eq!(output.code, Some(0), "{}", output.text());
        }
    }
}
