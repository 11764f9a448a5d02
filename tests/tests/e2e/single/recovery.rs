//! Tests `hookgate restore` and `hookgate repair` with the package's layout, in which `data` contains the other stores.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::files;

use super::*;

const STORES_CONFIG: &str = "[parking]\npath = 'data/parking'\n[payloads]\ndirectory = 'data/payloads'\n\
    [history]\npath = 'data/history'\n[api]\npath = 'data/control'\nadmin_token = 'file:admin.key'\n\
    encryption_keys = ['file:encryption.key']\n";
const KEY: &str = "the key that encrypts the tenants of this test";
const PARKING_FILE: &str = "data/parking/parking.redb";
const SEGMENT_FILE: &str = "data/segments/0000000000.segment";

/// Starts a gateway that has an API tenant, and `a1` to `a3` in the backlog of a paused destination.
async fn start_with_backlog() -> (SingleSite, Application, Gateway) {
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "{STORES_CONFIG}listen = '127.0.0.1:{}'\n{}",
        setup::port(),
        application.tenant("acme", "")
    ));
    site.write("encryption.key", KEY);
    site.write("admin.key", "the-admin-token-of-this-test");
    let gateway = site.serve().await;
    site.run("tenants create shop", 0).await;
    site.run("destinations pause acme/app", 0).await;
    send_marked(&gateway, ["a1", "a2", "a3"]).await;
    gateway.until_dequeued().await;
    (site, application, gateway)
}

async fn send_marked(gateway: &Gateway, ids: [&str; 3]) -> Vec<u16> {
    let mut statuses = Vec::new();
    for id in ids {
        let order = setup::order("acme/orders", SECRET, id, "a", &format!("note-{id}"));
        statuses.push(gateway.status_of(&order).await);
    }
    statuses
}

async fn assert_delivers(
    site: &SingleSite,
    application: &Application,
    expected: &[&str],
) -> Gateway {
    let gateway = site.serve().await;
    site.expect("tenants list", 0, "shop").await;
    assert_eq!(application.mock.calls(), 0);
    site.run("destinations resume acme/app", 0).await;
    application.assert_receives(expected).await;
    until_drained(&gateway).await;
    gateway
}

/// Changes one bit in each occurrence of `text`.
fn damage(site: &SingleSite, file: &str, text: &str) {
    use std::os::unix::fs::FileExt as _;
    let path = site.path().join(file);
    let file = fs::File::options().write(true).open(&path).unwrap();
    for (offset, bytes) in (0..).zip(fs::read(path).unwrap().windows(text.len())) {
        if bytes == text.as_bytes() {
            file.write_all_at(&[bytes[0] ^ 1], offset).unwrap();
        }
    }
}

fn assert_kept(before: &BTreeMap<PathBuf, Vec<u8>>, directory: &Path) {
    let files_after = files::contents(directory);
    for (path, bytes) in before {
        assert!(
            files_after.values().any(|kept| kept == bytes),
            "{} is gone",
            path.display()
        );
    }
}

/// Runs a command, and kills it after some steps. Returns false if it finishes first.
async fn is_killed(site: &SingleSite, arguments: &str, steps: usize) -> bool {
    let mut command = site.command(arguments);
    command.env(
        "FAILPOINTS",
        format!("inside-replacement={steps}*off->return"),
    );
    let output = command.output().await.unwrap();
    assert!(matches!(output.status.code(), None | Some(0)), "{output:?}");
    !output.status.success()
}

/// Runs the commands below a heading of the manual, with the test's directory in place of the system's.
async fn follow_manual(site: &SingleSite, heading: &str) -> String {
    let manual = include_str!("../../../../docs/operations/one-machine.md");
    let section = manual.split_once(&format!("# {heading}\n")).unwrap().1;
    let mut printed = String::new();
    for line in section.split("```").nth(1).unwrap().lines().skip(1) {
        let line = line
            .replace("/etc/hookgate/", "")
            .replace("/var/backups/hookgate/", "");
        printed += &site.run(line.strip_prefix("hookgate ").unwrap(), 0).await;
    }
    printed
}

#[tokio::test]
async fn the_manuals_procedure_restores_a_lost_disk() {
    let (site, application, gateway) = start_with_backlog().await;
    until("the history has the events", async || {
        site.run("history search", 0).await.contains("a3")
    })
    .await;
    follow_manual(&site, "Backup").await;
    for command in ["restore monday --force", "repair"] {
        site.expect(command, 1, "stop Hookgate").await;
    }
    gateway.kill().await.unwrap();
    fs::remove_dir_all(site.path().join("data")).unwrap();
    let backup = files::contents(&site.path().join("monday"));

    site.write("encryption.key", KEY.to_uppercase());
    site.expect("restore monday", 1, "encryption.key").await;
    assert!(files::contents(&site.path().join("data")).is_empty());
    site.write("encryption.key", KEY);
    assert_contains(
        &follow_manual(&site, "Restore").await,
        "encryption.key (present)",
    );
    assert!(files::contents(&site.path().join("monday")).eq(&backup));
    let report = site.run("check", 0).await;
    assert!(!report.contains("missing or empty"), "{report}");
    let gateway = assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a3"]).await;
    site.expect("history search", 0, "a3").await;
    assert_eq!(
        send_marked(&gateway, ["a1", "a3", "a4"]).await,
        [200, 200, 202]
    );
}

#[tokio::test]
async fn a_rejected_restore_changes_nothing_and_one_store_can_be_restored_alone() {
    let (site, application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    site.run("backup copy", 0).await;
    fs::remove_file(site.path().join(PARKING_FILE)).unwrap();
    let files_before = files::contents(&site.path().join("data"));
    site.expect("repair", 1, "--only parking").await;
    site.expect("restore copy", 1, "--only parking").await;
    damage(&site, &format!("copy/{SEGMENT_FILE}"), "note-a1");
    site.expect("restore copy --force", 1, "its digest").await;
    // The backups of earlier releases have no digests.
    fs::remove_file(site.path().join("copy/SHA256SUMS")).unwrap();
    site.expect("restore copy --force", 1, "wrong checksum")
        .await;
    assert!(files::contents(&site.path().join("data")).eq(&files_before));
    site.run("restore copy --only parking", 0).await;
    assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a3"]).await;
}

#[tokio::test]
async fn a_restore_loses_only_the_damaged_object_of_a_backup() {
    let (site, _application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    let kept_directory = site.path().join("data/payloads/kept");
    fs::create_dir_all(&kept_directory).unwrap();
    for name in ["first", "second"] {
        fs::write(kept_directory.join(name), "body").unwrap();
    }
    site.run("backup copy", 0).await;
    fs::remove_dir_all(site.path().join("data")).unwrap();
    damage(&site, "copy/payloads/kept/first", "body");
    site.expect("restore copy", 1, "`--only`").await;
    let report = site.run("restore copy --only data,parking", 0).await;
    assert_contains(&report, "left out kept/first");
    assert!(!kept_directory.join("first").exists());
    assert!(kept_directory.join("second").exists());
}

#[tokio::test]
async fn a_replaced_queue_keeps_its_large_bodies() {
    let (site, _application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    site.run("backup copy", 0).await;
    let payloads = site.path().join("data/payloads");
    let large = payloads.join("large");
    fs::create_dir_all(&large).unwrap();
    fs::write(large.join("later"), "body").unwrap();
    let files_before = files::contents(&large);
    site.run("restore copy --force", 0).await;
    fs::remove_file(large.join("later")).unwrap();
    assert_kept(&files_before, &payloads);
}

#[tokio::test]
async fn a_killed_restore_prevents_a_start_until_it_is_run_again() {
    let (site, application, gateway) = start_with_backlog().await;
    site.run("backup copy", 0).await;
    send(&gateway, "acme", "a4").await;
    gateway.kill().await.unwrap();
    let files_before = files::contents(&site.path().join("data"));
    let restore = "restore copy --force";
    // The first kill precedes the commit. After the second, each run gets one step further.
    for steps in [2, 10] {
        assert!(is_killed(&site, restore, steps).await);
        site.expect("serve", 1, "has not finished").await;
    }
    while is_killed(&site, restore, 1).await {
        site.expect("backup other", 1, "has not finished").await;
    }
    assert_kept(&files_before, &site.path().join("data"));
    assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a3"]).await;
    assert_eq!(application.mock.calls(), 3);
}

#[tokio::test]
async fn a_repair_keeps_the_intact_events_of_all_stores_even_if_it_is_killed() {
    let (site, application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    let mut command = gateway::command(site.path());
    command
        .args(["serve", "--role", "gateway"])
        .envs(ENVIRONMENT);
    let gateway = Gateway::launch(command, site.path()).await;
    send_marked(&gateway, ["a4", "a5", "a6"]).await;
    damage(&site, SEGMENT_FILE, "note-a5");
    for (command, code) in [("events list", 1), ("backup copy", 1), ("check", 0)] {
        site.expect(command, code, "`hookgate repair`").await;
    }
    gateway.terminate().await.unwrap();
    damage(&site, PARKING_FILE, "note-a1");
    let data = site.path().join("data");
    fs::remove_file(
        files::contents(&data.join("history"))
            .keys()
            .next()
            .unwrap(),
    )
    .unwrap();
    for command in ["serve", "history search"] {
        site.expect(command, 1, "`hookgate repair`").await;
    }
    let report = site.run("check", 0).await;
    assert_eq!(report.matches("`hookgate repair`").count(), 3, "{report}");

    let files_before = files::contents(&data);
    let report = site.run("repair --dry-run", 0).await;
    for loss in [
        "acme/orders/a1",
        "acme/orders/a5",
        "keeps 2 of its 3",
        "history: lost all",
    ] {
        assert_contains(&report, loss);
    }
    assert!(files::contents(&data).eq(&files_before));
    assert!(is_killed(&site, "repair", 8).await);
    site.expect("serve", 1, "`hookgate repair` has not finished")
        .await;
    site.run("repair", 0).await;
    assert_kept(&files_before, &data);
    site.expect("repair", 0, "No damage").await;
    let gateway = assert_delivers(
        &site,
        &application,
        &["acme a2", "acme a3", "acme a4", "acme a6"],
    )
    .await;
    assert_eq!(
        send_marked(&gateway, ["a4", "a5", "a6"]).await,
        [200, 202, 200]
    );
    assert_eq!(
        send_marked(&gateway, ["a1", "a2", "a3"]).await,
        [202, 200, 200]
    );
    site.run("backup copy", 0).await;
}

#[tokio::test]
async fn a_parking_file_without_its_header_still_yields_its_events() {
    let (site, application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    let mut bytes = fs::read(site.path().join(PARKING_FILE)).unwrap();
    bytes[..4096].fill(0);
    fs::write(site.path().join(PARKING_FILE), bytes).unwrap();
    site.expect("serve", 1, "`hookgate repair`").await;
    // An earlier repair of another store may have run in the same second.
    for seconds in 0..60 {
        let modified_at = fs::metadata(site.path().join(PARKING_FILE))
            .unwrap()
            .modified();
        let modified_at = humantime::format_rfc3339_seconds(
            modified_at.unwrap() + std::time::Duration::from_secs(seconds),
        );
        let modified_at = modified_at.to_string().replace(['-', ':'], "");
        fs::create_dir(site.path().join(format!("data/damaged-{modified_at}"))).unwrap();
    }
    let output = site.run("repair", 0).await;
    assert!(output.contains("`hookgate parked retry`"), "{output}");
    assert_eq!(output.matches("moved the previous").count(), 1, "{output}");
    let _gateway = site.serve().await;
    site.run("parked retry --key acme.orders.a", 0).await;
    application
        .assert_receives(&["acme a1", "acme a2", "acme a3"])
        .await;
}

#[tokio::test]
async fn only_a_successful_restore_ends_an_interrupted_one() {
    let (site, _application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    site.run("backup copy", 0).await;
    fs::remove_dir_all(site.path().join("data")).unwrap();
    assert!(is_killed(&site, "restore copy", 2).await);
    site.expect("repair", 1, "was interrupted").await;
    site.write("encryption.key", KEY.to_uppercase());
    site.run("restore copy", 1).await;
    site.write("encryption.key", KEY);
    site.expect("serve", 1, "has not finished").await;
    site.run("restore copy", 0).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_store_can_be_on_another_file_system_but_cannot_span_two() {
    use std::os::unix::fs::{MetadataExt as _, symlink};
    let (site, application, gateway) = start_with_backlog().await;
    gateway.terminate().await.unwrap();
    let payloads = site.path().join("data/payloads");
    let kept_directory = payloads.join("kept");
    fs::create_dir_all(&kept_directory).unwrap();
    fs::write(kept_directory.join("object"), "body").unwrap();
    site.run("backup copy", 0).await;
    let device = kept_directory.metadata().unwrap().dev();
    let other_file_system = ["/dev/shm", env!("CARGO_TARGET_TMPDIR")]
        .into_iter()
        .find(|path| fs::metadata(path).unwrap().dev() != device);
    let volume = tempfile::tempdir_in(other_file_system.unwrap()).unwrap();
    let restore = "restore copy --force";

    fs::remove_dir_all(&kept_directory).unwrap();
    symlink(volume.path(), &kept_directory).unwrap();
    site.expect(restore, 1, "another file system").await;
    assert!(!payloads.join("UNFINISHED").exists());

    fs::remove_dir_all(&payloads).unwrap();
    let target = volume.path().join("payloads");
    symlink(&target, &payloads).unwrap();
    site.expect(restore, 1, "link to a missing directory").await;
    fs::create_dir(&target).unwrap();
    site.run(restore, 0).await;
    assert!(target.join("kept/object").exists());
    assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a3"]).await;
}
