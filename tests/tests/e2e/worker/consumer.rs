//! Tests the commands with which users of the Rust `Consumer` manage its parked keys.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use hookgate_consumer::aws::AccessKey;
use hookgate_consumer::worker::ParkingSettings;
use hookgate_consumer::{Consumer, DatabaseSettings, Failure, Webhook};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;
use tokio::sync::oneshot;

use super::*;

fn consumer(queue: &QueueSite, parking: ParkingSettings) -> Consumer {
    let mut consumer = Consumer::new(&queue.consumer().url);
    consumer.key = Some(AccessKey {
        id: "worker".into(),
        secret: ACCESS_SECRET.to_owned().into(),
    });
    consumer.parking = parking;
    consumer
}

/// Runs a consumer whose handler fails for `a0` and `b0`, until a command has retried one key. The other stays parked.
async fn park_and_retry(site: &Site, queue: &QueueSite, consumer: Consumer) {
    let is_broken = Arc::new(AtomicBool::new(true));
    let handled = Arc::new(Mutex::new(Vec::new()));
    let state = (Arc::clone(&is_broken), Arc::clone(&handled));
    let handler = move |event: Webhook| {
        let result = if state.0.load(Relaxed) {
            Err(Failure::Permanent("not repaired yet".into()))
        } else {
            state.1.lock().expect("no panic").push(event.id);
            Ok(())
        };
        std::future::ready(result)
    };
    let (stop, stopped) = oneshot::channel::<()>();
    let running = tokio::spawn(consumer.run_until(handler, async { drop(stopped.await) }));
    queue.accept(&["a0", "a1", "b0"]).await;
    queue.gateway.until_dequeued().await;
    site.expect("parked list", 0, "not repaired yet").await;
    is_broken.store(false, Relaxed);
    let output = site.run("parked retry --key a --wait", 0).await;
    assert_contains(&output, "1 of 1 key unparked");
    assert!(!output.contains("warning"), "{output}");
    assert_eq!(*handled.lock().expect("no panic"), ["a0", "a1"]);
    drop(stop);
    running.await.expect("no panic").expect("no error");
    let output = site.run("parked drop --key b", 0).await;
    assert!(!output.contains("warning"), "{output}");
    site.expect("parked list", 0, "0 keys").await;
}

#[tokio::test]
async fn the_commands_need_no_configuration_in_the_directory_of_a_consumer() {
    let queue = QueueSite::start("").await;
    // The variables are for another installation, whose events the commands must not change.
    let api = [
        ("HOOKGATE_API_URL", "http://127.0.0.1:1"),
        ("HOOKGATE_API_TOKEN", ACCESS_SECRET),
    ];
    let site = Site::for_worker(setup::directory(), &api);
    std::fs::create_dir(site.path().join("parking")).unwrap();
    // Other commands still use that installation.
    site.expect("history search", 1, "127.0.0.1:1").await;
    let mut consumer = consumer(&queue, ParkingSettings::File(site.path().join("parking")));
    consumer.admin = Some(([127, 0, 0, 1], 0).into());
    let pause_and_resume = async {
        let is_listed =
            async || cli::run(&mut site.command("destinations list")).await.code == Some(0);
        until("the consumer listens", is_listed).await;
        site.expect("destinations list --json", 1, "omit `--json`")
            .await;
        assert_eq!(
            site.run("destinations pause handler", 0).await,
            "handler  paused\n"
        );
        assert_eq!(
            site.run("destinations resume handler", 0).await,
            "handler  active\n"
        );
    };
    let idle = consumer
        .clone()
        .run_until(|_| async { Ok(()) }, pause_and_resume);
    Box::pin(idle).await.unwrap();
    let queue = QueueSite::start("").await;
    consumer.url = queue.consumer().url;
    park_and_retry(&site, &queue, consumer.clone()).await;

    std::fs::remove_file(site.path().join("parking/parking.redb")).unwrap();
    let lost = consumer.run_until(|_| async { Ok(()) }, std::future::pending());
    let message = Box::pin(lost).await.unwrap_err().to_string();
    assert_contains(&message, "by emptying its directory");
}

#[tokio::test]
async fn a_file_with_only_the_parking_store_is_enough_for_a_consumer_on_postgres() {
    let queue = QueueSite::start("").await;
    let site = Site::for_worker(setup::directory(), &[]);
    let url = Postgres::shared().database().await.unwrap().url;
    site.write(
        "hookgate.toml",
        format!("parking.database = 'main'\ndatabases.main.url = '{url}'\n"),
    );
    site.run("migrate", 0).await;
    let parking = ParkingSettings::Database(DatabaseSettings::from_url(&url).unwrap());
    park_and_retry(&site, &queue, consumer(&queue, parking)).await;
}
