//! Tests the migration of the embedded database from format 1: with a kill at every step, on a full disk, and from a
//! backup.

use std::error::Error;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, UNIX_EPOCH};

use aws_sdk_sqs::types::Message;
use hookgate_interfaces::failpoint::{BEFORE_CHECKPOINT, INSIDE_LONG_TASK, INSIDE_MIGRATION};
use hookgate_interfaces::queue::consume::{QueueId, ReceiptHandle};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{Gateway, StartError, command};
use hookgate_tests::provider::Connection;
use redb::{
    ReadableDatabase as _, ReadableTable as _, ReadableTableMetadata as _, TableDefinition,
};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::deployment::{
    ORDERS_SECRET, QUEUE_SECRET, SECRETS, Stores, read_json, release_directory,
};
use super::{
    RELEASE_DIRECTORY, assert_intact, copy, copy_release_fixtures, has_fields, output_text, read,
    run,
};
use crate::consume::client::{Consumer, error_code, ids, system_attribute};
use crate::setup;
use crate::tmpfs::Tmpfs;

const DATABASE_FILE: &str = "hookgate.redb";
const MESSAGES_TABLE: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("messages");
const DEAD_LETTERS_TABLE: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("dead-messages");
const RECEIVED_TABLE: TableDefinition<'_, u64, (u64, u32, u64, u64, u64, u64)> =
    TableDefinition::new("received");

/// The fail points of a migration, and how often it passes each at least.
const FAIL_POINTS: [(&str, u32); 2] = [(INSIDE_MIGRATION, 6), (BEFORE_CHECKPOINT, 1)];

/// The directory of the fixtures of 0.2.0.
const SECOND_RELEASE: &str = "af32e6d";

/// The handle of `queued-1` in those fixtures, once it is in flight.
const IN_FLIGHT_HANDLE: ReceiptHandle = ReceiptHandle {
    queue: QueueId::Events,
    sequence: 6,
    nonce: 0x0123_4567_89ab_cdef,
};

/// The sequence number of `parked-3` in those fixtures.
const DEAD_LETTER_SEQUENCE: u64 = 7;

/// Copies a data directory from release 0.1.0, and adds messages dated 2020 in that release's format until the queue
/// has `count` messages.
pub fn create_old_directory(data: &Path, count: u64) -> Result<(), Box<dyn Error>> {
    copy(&Path::new(RELEASE_DIRECTORY).join("drained/data"), data);
    let database = redb::Database::open(data.join(DATABASE_FILE))?;
    let transaction = database.begin_write()?;
    let mut messages = transaction.open_table(MESSAGES_TABLE)?;
    let last = messages.last()?.ok_or("no message")?.0.value();
    for sequence in last + 1..=count {
        let message =
            format!(r#"{{"deduplication_id":"{sequence}","group_id":"old","attributes":[]}}"#);
        let head = format!(
            r#"{{"sequence":{sequence},"sent_at":1600000000000,"receives":0,"visible_at":0,"message":{message}}}"#
        );
        let length = u32::try_from(head.len())?.to_be_bytes();
        messages.insert(sequence, &*[&length, head.as_bytes(), b"{}"].concat())?;
    }
    drop(messages);
    let numbers = TableDefinition::<&str, u64>::new("numbers");
    transaction
        .open_table(numbers)?
        .insert("next-sequence", count + 1)?;
    transaction.commit()?;
    Ok(fs::write(data.join("SEQUENCE"), (count + 1).to_be_bytes())?)
}

/// Copies a data directory from release 0.2.0, and makes one message a dead letter and another in flight, in that
/// release's format. Returns when the visibility timeout expires.
fn create_consumed_directory(data: &Path) -> Result<u64, Box<dyn Error>> {
    let fixtures = Stores::File.fixtures(SECOND_RELEASE);
    copy(&fixtures.join("data"), data);
    let now = UNIX_EPOCH.elapsed()?.as_secs() * 1000;
    let hidden_until = now + 3_600_000;
    let database = redb::Database::open(data.join(DATABASE_FILE))?;
    let transaction = database.begin_write()?;
    let mut messages = transaction.open_table(MESSAGES_TABLE)?;
    let row = messages
        .remove(DEAD_LETTER_SEQUENCE)?
        .ok_or("no message")?
        .value()
        .to_vec();
    transaction
        .open_table(DEAD_LETTERS_TABLE)?
        .insert(DEAD_LETTER_SEQUENCE, row.as_slice())?;
    let mut received = transaction.open_table(RECEIVED_TABLE)?;
    received.insert(DEAD_LETTER_SEQUENCE, (now, 30, now, now, 1, 0))?;
    received.insert(
        IN_FLIGHT_HANDLE.sequence,
        (0, 2, now, now, IN_FLIGHT_HANDLE.nonce, hidden_until),
    )?;
    drop((messages, received));
    transaction.commit()?;
    Ok(hidden_until)
}

fn count_old_messages(data: &Path) -> Result<u64, Box<dyn Error>> {
    let database = redb::Database::open(data.join(DATABASE_FILE))?;
    let transaction = database.begin_read()?;
    let messages = transaction.open_table(MESSAGES_TABLE)?;
    Ok(messages.len()?)
}

/// Returns a copy of the fixtures of 0.1.0, whose gateway compiles each plugin only once for all tests.
fn first_release() -> (TempDir, PathBuf) {
    let (directory, release) = copy_release_fixtures();
    let file = release.join("hookgate.toml");
    let config = fs::read_to_string(&file).expect("a configuration");
    let cache = setup::PLUGIN_CACHE;
    fs::write(file, format!("{config}\n[plugins]\ncache = \"{cache}\"\n")).expect("a file");
    (directory, release)
}

#[track_caller]
fn assert_format(data: &Path, version: u8) {
    assert_eq!(
        fs::read_to_string(data.join("FORMAT")).expect("the marker"),
        format!("Hookgate embedded store and queue, format {version}\n")
    );
    assert_eq!(data.join(DATABASE_FILE).exists(), version == 1);
    assert_eq!(data.join("segments/CHECKPOINT").exists(), version == 2);
}

/// Starts a gateway, and checks that it has completed the migration.
async fn start_and_assert_migrated(directory: &Path) -> Gateway {
    let gateway = Gateway::serve(directory, &SECRETS).await;
    assert_format(&directory.join("data"), 2);
    assert!(!directory.join("data/MIGRATING").exists());
    gateway
}

/// Kills a gateway at each occurrence of each fail point, each time on a new copy of `original`, and then calls `check`
/// with a restarted gateway.
async fn kill_at_every_step(directory: &Path, original: &Path, check: impl AsyncFn(&Gateway)) {
    let data = directory.join("data");
    for (point, minimum) in FAIL_POINTS {
        let mut kill_count = 0;
        let mut was_killed = true;
        while was_killed {
            copy(original, &data);
            let action = format!("{point}={kill_count}*off->return");
            let mut environment = vec![("FAILPOINTS", action.as_str())];
            environment.extend(SECRETS);
            match Gateway::start(directory, &environment).await {
                Err(StartError::Exited { status, .. }) if status.signal() == Some(9) => {
                    kill_count += 1;
                }
                Err(error) => panic!("{action}: {error}"),
                Ok(gateway) => {
                    gateway.kill().await.expect("it is killed");
                    was_killed = false;
                }
            }
            let gateway = start_and_assert_migrated(directory).await;
            check(&gateway).await;
            gateway.kill().await.expect("it is killed");
            fs::remove_dir_all(&data).expect("the data is removed");
        }
        assert!(kill_count >= minimum, "only {kill_count} kills at {point}");
    }
}

#[tokio::test]
async fn a_kill_at_any_step_keeps_the_messages_and_claims_of_the_first_release() {
    let (_directory, release) = first_release();
    let fixtures = release.join("killed");
    kill_at_every_step(
        &release,
        &fixtures.join("data"),
        async |gateway: &Gateway| {
            assert_intact(gateway, &fixtures, 0).await;
        },
    )
    .await;
}

/// Checks that a gateway has everything that [`create_consumed_directory`] left.
async fn assert_consumed_state(gateway: &Gateway, hidden_until: u64) {
    let state = read_json(&Stores::File.fixtures(SECOND_RELEASE).join("state.json"));
    let mut provider = Connection::to(gateway.ingress);
    for (id, first_response) in state["answers"].as_object().expect("answers") {
        let (customer, _) = id.split_once('-').expect("a customer");
        let order = setup::order("acme/orders", ORDERS_SECRET, id, customer, "12 € für Zoë");
        let response = provider.send(&order).await;
        assert_eq!((response.status, response.duplicate), (200, true), "{id}");
        assert_eq!(
            response.body,
            first_response.as_str().expect("text"),
            "{id}"
        );
    }
    let events = gateway.queued_events().await;
    let queued_before = &state["queued"];
    let in_flight = json!({"receives": 2, "visible_at": hidden_until});
    assert_eq!(events.len(), 2);
    assert!(
        has_fields(&events[0], &queued_before[0]) && has_fields(&events[0], &in_flight),
        "{events:?}"
    );
    assert!(has_fields(&events[1], &queued_before[2]), "{events:?}");

    let queue = Consumer::new(gateway.queue.expect("a listener"), "worker", QUEUE_SECRET);
    assert_eq!(queue.depth().await, (1, 1));
    let received = Message::builder()
        .receipt_handle(IN_FLIGHT_HANDLE.text())
        .build();
    assert_eq!(error_code(queue.delete(&received).await), "ok");
    assert_eq!(queue.drain().await, ["queued-2"]);
    let dead_letters = queue.dead_letter_consumer().receive(10).await;
    assert_eq!(ids(&dead_letters), ["parked-3"]);
    assert_eq!(dead_letters[0].body(), queued_before[1]["body"].as_str());
    assert_eq!(
        system_attribute(&dead_letters[0], "ApproximateReceiveCount"),
        "31"
    );
}

#[tokio::test]
async fn a_kill_at_any_step_keeps_dead_letters_and_messages_in_flight() {
    let directory = setup::directory();
    let config = release_directory(SECOND_RELEASE).join("hookgate.toml");
    let config = fs::read_to_string(config).unwrap();
    let config = config.replace("@PLUGIN_CACHE@", setup::PLUGIN_CACHE);
    fs::write(directory.path().join("hookgate.toml"), config).unwrap();
    let original = directory.path().join("original");
    let hidden_until = create_consumed_directory(&original).unwrap();
    kill_at_every_step(directory.path(), &original, async |gateway: &Gateway| {
        assert_consumed_state(gateway, hidden_until).await;
    })
    .await;
}

#[tokio::test]
async fn a_migration_without_space_keeps_the_old_file_and_succeeds_once_there_is_space() {
    const MESSAGE_COUNT: u64 = 10_000;
    const DISK_KIB: usize = 32 << 10;
    /// Enough bytes to open the old database, but not to copy its messages.
    const FREE_BYTES: u64 = 192 << 10;
    let (_directory, release) = first_release();
    let Some(disk) = Tmpfs::mount(release.join("data"), DISK_KIB).await else {
        eprintln!("skipped, because mounting is not permitted");
        return;
    };
    create_old_directory(disk.path(), MESSAGE_COUNT).unwrap();
    let filler_file = disk.path().join("other");
    assert!(fs::write(&filler_file, vec![1; DISK_KIB << 10]).is_err());
    let file = fs::File::options().write(true).open(&filler_file).unwrap();
    file.set_len(file.metadata().unwrap().len() - FREE_BYTES)
        .unwrap();

    let Err(StartError::Exited { status, stderr }) = Gateway::start(&release, &[]).await else {
        panic!("the gateway did not exit");
    };
    let expected = "error: there is not enough space to migrate data/hookgate.redb to format 2\n\
        hint: free some disk space";
    assert!(
        status.code() == Some(1) && stderr.contains(expected),
        "{status}: {stderr}"
    );
    assert_format(disk.path(), 1);
    assert_eq!(
        fs::read_dir(disk.path().join("segments")).unwrap().count(),
        0
    );
    assert_eq!(count_old_messages(disk.path()).unwrap(), MESSAGE_COUNT);

    file.set_len(0).unwrap();
    let gateway = start_and_assert_migrated(&release).await;
    let fixtures = release.join("drained");
    let added_count =
        usize::try_from(MESSAGE_COUNT).unwrap() - read(&fixtures.join("events.json")).len();
    assert_intact(&gateway, &fixtures, added_count).await;
    gateway.kill().await.unwrap();
}

#[tokio::test]
async fn a_damaged_old_file_is_rejected_and_kept() {
    let (_directory, release) = first_release();
    let data = release.join("data");
    copy(&release.join("drained/data"), &data);
    let mut damaged_bytes = fs::read(data.join(DATABASE_FILE)).unwrap();
    let body = br#"{"action":"opened","number":1}"#;
    // Freed pages may contain older copies of the message, so damage every copy.
    for at in 0..damaged_bytes.len() {
        if damaged_bytes[at..].starts_with(body) {
            damaged_bytes[at + 2] ^= 1;
        }
    }
    fs::write(data.join(DATABASE_FILE), &damaged_bytes).unwrap();
    let Err(StartError::Exited { stderr, .. }) = Gateway::start(&release, &[]).await else {
        panic!("the gateway did not exit");
    };
    assert_contains(&stderr, "data/hookgate.redb is damaged");
    assert_format(&data, 1);
    // Any attempt to open the file changes the flags in byte 9.
    let bytes_after = fs::read(data.join(DATABASE_FILE)).unwrap();
    assert!(
        bytes_after[10..].eq(&damaged_bytes[10..]),
        "the file has changed"
    );
}

#[tokio::test]
async fn a_backup_of_format_1_is_migrated_only_after_it_is_restored() {
    let (_directory, release) = first_release();
    let data = release.join("data");
    let fixtures = release.join("killed");
    copy(&fixtures.join("data"), &data);
    let bytes_before = fs::read(data.join(DATABASE_FILE)).unwrap();
    let output = run(&release, &["backup", "copy"]).await;
    assert!(output.status.success(), "{}", output_text(&output));
    assert!(
        fs::read(data.join(DATABASE_FILE))
            .unwrap()
            .eq(&bytes_before),
        "the file has changed"
    );
    assert_format(&data, 1);

    fs::remove_dir_all(&data).unwrap();
    fs::rename(release.join("copy/data"), &data).unwrap();
    assert_format(&data, 1);
    assert_intact(&start_and_assert_migrated(&release).await, &fixtures, 0).await;
}

/// Starts a gateway whose tasks are delayed by the fail point action `delay`, and kills it once it has logged `text`.
async fn assert_logs_during_start(directory: &Path, delay: &str, text: &str) {
    let mut gateway = command(directory)
        .arg("serve")
        .envs(SECRETS)
        .env("RUST_LOG", "info")
        .env("FAILPOINTS", format!("{INSIDE_LONG_TASK}={delay}"))
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("a process");
    let mut stderr = BufReader::new(gateway.stderr.take().expect("a pipe"));
    let mut log = String::new();
    let read_log = async {
        while !log.contains(text) && stderr.read_line(&mut log).await.expect("text") > 0 {}
    };
    let _ = tokio::time::timeout(Duration::from_mins(1), read_log).await;
    gateway.kill().await.expect("it is killed");
    assert!(log.contains(text), "`{text}` is not in the log:\n{log}");
}

#[tokio::test]
async fn a_slow_check_migration_and_recovery_log_their_progress() {
    let (_directory, release) = first_release();
    copy(&release.join("drained/data"), &release.join("data"));
    assert_logs_during_start(&release, "pause", "checking the database elapsed_seconds=").await;
    assert_logs_during_start(
        &release,
        "1*off->sleep(2000)",
        "migrating the claims percent=",
    )
    .await;
    start_and_assert_migrated(&release)
        .await
        .kill()
        .await
        .unwrap();
    assert_logs_during_start(&release, "sleep(2000)", "reading the database percent=").await;
}
