//! Expired and orphaned objects are removed, and no others.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use hookgate_tests::poll::until;

use super::kept::with_parked_event;
use super::*;

fn backdate(path: &Path, days: u64) {
    let file = fs::File::open(path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    file.set_modified(modified - Duration::from_hours(24 * days))
        .unwrap();
}

fn create(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, "an orphan").unwrap();
}

#[tokio::test]
async fn large_objects_and_temporary_files_are_removed_by_age() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, QUEUE_LISTENER_CONFIG]).await;
    let object_key = |digit: &str| format!("large/acme/events/{}", digit.repeat(64));
    // The queue and the dead-letter queue each keep a message for 14 days.
    let ages = [
        (object_key("0"), 40),
        (object_key("1"), 27),
        ("tmp/old".to_owned(), 1),
        ("tmp/new".to_owned(), 0),
    ];
    let [expired, retained, abandoned, in_progress] = ages.map(|(name, days)| {
        let path = site.path().join("payloads").join(name);
        create(&path);
        backdate(&path, days);
        path
    });
    let gateway = site.serve().await;
    until("the old files are removed", async || {
        !expired.exists() && !abandoned.exists()
    })
    .await;
    gateway.terminate().await.unwrap();
    assert!(retained.exists() && in_progress.exists());
}

#[tokio::test]
async fn only_old_unreferenced_copies_of_the_workers_own_store_are_removed() {
    let (site, gateway) = with_parked_event().await;
    gateway.kill().await.unwrap();
    let referenced_object = site.objects("kept").remove(0);
    backdate(&referenced_object, 400);
    let name = referenced_object.file_name().unwrap().to_str().unwrap();
    let parts: Vec<_> = name.split('.').collect();
    let backdated_name = |hours: u64| {
        let created_ms = parts[1].parse::<u64>().unwrap() - hours * 3_600_000;
        format!("{}.{created_ms}.{}", parts[0], parts[2])
    };
    let old_object = referenced_object.with_file_name(backdated_name(48));
    let recent_object = referenced_object.with_file_name(backdated_name(1));
    let other_store_object = site
        .path()
        .join("payloads/kept/another")
        .join(backdated_name(48));
    for path in [&old_object, &recent_object, &other_store_object] {
        create(path);
    }
    let gateway = site.serve().await;
    until("the orphan is removed", async || !old_object.exists()).await;
    gateway.terminate().await.unwrap();
    for path in [&referenced_object, &recent_object, &other_store_object] {
        assert!(path.exists(), "{}", path.display());
    }
}

#[tokio::test]
async fn a_large_body_stays_until_its_message_is_gone() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    let queued = site.objects("large").remove(0);
    let [orphan, foreign] = ["0", "1"].map(|digit| queued.with_file_name(digit.repeat(64)));
    create(&foreign);
    create(&orphan);
    // A consumer has fetched the orphan.
    fs::set_permissions(&orphan, fs::Permissions::from_mode(0o400)).unwrap();
    until("the orphan is removed", async || !orphan.exists()).await;
    let _gateway = site
        .restart(
            gateway,
            &[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, DESTINATION_CONFIG],
        )
        .await;
    site.until_received(&large_event("a1"), 1).await;
    until("the body is removed", async || !queued.exists()).await;
    assert!(foreign.exists());
}

#[tokio::test]
async fn with_other_consumers_only_a_fetched_body_is_removed_early() {
    let routes = DESTINATION_CONFIG.replace(
        "{ to =",
        "{ source = 'github', to = [] }, { source = 'events', to =",
    );
    let assert_remaining_objects = async |listener, count| {
        let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, listener, &routes]).await;
        let gateway = site.serve().await;
        accept(&gateway, &github("dropped", 50_000)).await;
        accept(&gateway, &large_event("a1")).await;
        site.until_objects("large/acme/events", 0).await;
        site.until_objects("large/acme/github", count).await;
    };
    tokio::join!(
        assert_remaining_objects("", 0),
        assert_remaining_objects(QUEUE_LISTENER_CONFIG, 1)
    );
}
