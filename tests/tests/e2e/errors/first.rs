//! Tests the first commands in an empty directory. The files that `init` writes must work, and anything that prevents
//! `init` from writing them must be reported.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::files;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use insta::assert_snapshot;
use tokio::process::Command;

use super::{SECRET, output_of, start_gateway, transcript};
use crate::setup::{self, port};

/// Runs `hookgate` as a user who is subject to file permissions, and returns its output.
async fn run_unprivileged(at: &Path, arguments: &[&str]) -> String {
    // Run the binary through a file descriptor, because another user may not have access to the build directory.
    let binary = fs::File::open(gateway::built_path("hookgate")).expect("it is built");
    let mut command = std::process::Command::new("/proc/self/fd/0");
    command.args(arguments).current_dir(at).stdin(binary);
    if rustix::process::geteuid().is_root() {
        command.uid(65534).gid(65534);
    }
    output_of(Command::from(command), at).await
}

fn read(directory: &Path, name: &str) -> String {
    fs::read_to_string(directory.join(name)).expect("a file")
}

#[tokio::test]
async fn init_writes_valid_files_and_never_overwrites_them() {
    let directory = setup::directory();
    let work_dir = directory.path();
    let mut text = transcript(work_dir, &["serve"]).await + &transcript(work_dir, &["init"]).await;
    let files = files::names(work_dir);
    let files_before: Vec<_> = files.iter().map(|name| read(work_dir, name)).collect();
    text += &transcript(work_dir, &["init"]).await;
    text += &transcript(work_dir, &["init", "--config", "second.toml"]).await;
    text += &transcript(work_dir, &["init", "--config", "env:CONFIG"]).await;
    text += &transcript(work_dir, &["check", "--offline"]).await;
    let files_after: Vec<_> = files.iter().map(|name| read(work_dir, name)).collect();
    assert_eq!(files_before, files_after);
    assert_snapshot!(text);
}

#[tokio::test]
async fn secrets_are_unique_readable_only_by_their_owner_and_never_printed() {
    let mut secrets = std::collections::BTreeSet::new();
    for directory in [setup::directory(), setup::directory()] {
        let work_dir = directory.path();
        let with_application = [
            "init",
            "--config",
            "second.toml",
            "--to",
            "http://localhost:1/",
        ];
        let text =
            transcript(work_dir, &["init"]).await + &transcript(work_dir, &with_application).await;
        let text = text + &read(work_dir, "hookgate.toml") + &read(work_dir, "second.toml");
        for name in [
            "github.key",
            "worker.key",
            "app.key",
            "admin.key",
            "encryption.key",
        ] {
            let mode = fs::metadata(work_dir.join(name))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
            let secret = read(work_dir, name).trim_end().to_owned();
            assert!(secret.len() >= 40 && !text.contains(&secret), "{name}");
            assert!(secrets.insert(secret), "{name}");
        }
    }
}

#[tokio::test]
async fn an_unwritable_directory_is_reported_in_one_line() {
    let directory = setup::directory();
    let work_dir = directory.path();
    fs::set_permissions(work_dir, fs::Permissions::from_mode(0o555)).unwrap();
    let text = run_unprivileged(work_dir, &["init"]).await;
    assert_eq!(files::names(work_dir), [""; 0]);
    assert_snapshot!(text);
}

#[tokio::test]
async fn commands_before_the_workers_first_start_leave_no_conflicting_file() {
    let directory = setup::directory();
    let work_dir = directory.path();
    transcript(work_dir, &["init", "--to", "http://localhost:1/"]).await;
    let files_before = files::names(work_dir);
    for (line, words) in [
        ("parked list", "0 keys"),
        ("parked audit", "0 records"),
        ("parked drop --all", "0 keys"),
        ("parked retry --all --wait", "no worker is running here"),
    ] {
        let text = transcript(work_dir, &line.split(' ').collect::<Vec<_>>()).await;
        assert_contains(&text, words);
        assert_eq!(files::names(work_dir), files_before, "{line}");
    }
}

#[tokio::test]
async fn an_unwritable_parking_store_is_not_reported_as_a_disk_problem() {
    let directory = setup::directory();
    let work_dir = directory.path();
    fs::create_dir(work_dir.join("parking")).unwrap();
    fs::write(work_dir.join("parking/parking.redb"), "not empty").unwrap();
    for (path, mode) in [
        ("", 0o755),
        ("parking", 0o755),
        ("parking/parking.redb", 0o444),
    ] {
        fs::set_permissions(work_dir.join(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    let text = run_unprivileged(work_dir, &["parked", "drop", "--all"]).await;
    let expected_error = "cannot use parking/parking.redb: Permission denied (os error 13)\n\
        hint: check `parking.path`, and that this user may write there";
    assert_contains(&text, expected_error);
}

#[tokio::test]
async fn an_init_that_fails_half_way_leaves_no_secret_behind() {
    let directory = setup::directory();
    let too_long = "a".repeat(300);
    let text = transcript(directory.path(), &["init", "--config", &too_long]).await;
    assert!(text.contains("exit code 1\n") && text.contains("error: cannot write aaa"));
    assert_eq!(files::names(directory.path()), [""; 0]);
}

#[tokio::test]
async fn the_only_source_need_not_be_named_and_a_directory_of_plugins_may_come_later() {
    let directory = setup::directory();
    let work_dir = directory.path();
    transcript(work_dir, &["init"]).await;
    let mut config = read(work_dir, "hookgate.toml");
    for usual in [":8080", ":8081", ":8082", ":9324"] {
        config = config.replace(&format!("{usual}\""), &format!(":{}\"", port()));
    }
    fs::write(work_dir.join("hookgate.toml"), &config).unwrap();
    let gateway = Gateway::serve(work_dir, &[]).await;
    let send_output = transcript(work_dir, &["send"]).await;
    assert_contains(&send_output, "\n202 Accepted\n");

    fs::create_dir(work_dir.join("plugins")).unwrap();
    let preset = r#"{"v":1,"name":"forge","version":"1","of":"github","options":{}}"#;
    fs::write(work_dir.join("plugins/forge.json"), preset).unwrap();
    for (name, plugin) in [("own", "forge"), ("shop", "shopify")] {
        config += "\n[tenants.acme.sources.";
        config.extend([
            name,
            "]\nplugin = '",
            plugin,
            "'\nsecrets.secret = ['file:github.key']\n",
        ]);
    }
    fs::write(work_dir.join("hookgate.toml"), &config).unwrap();
    for source in ["acme/own", "acme/shop"] {
        until("the gateway has taken the source", || async {
            transcript(work_dir, &["send", source])
                .await
                .contains("202 Accepted")
        })
        .await;
    }
    assert_eq!(gateway.queued_events().await.len(), 3);
    assert_snapshot!(transcript(work_dir, &["send"]).await);
}

#[tokio::test]
async fn a_shipped_provider_takes_over_from_a_file_that_is_removed_and_this_is_logged() {
    let directory = setup::configured_directory(
        &(setup::base_config() + &setup::orders_source("acme", "orders", "SECRET")),
    );
    let work_dir = directory.path();
    let gateway = start_gateway(work_dir).await;
    fs::remove_file(work_dir.join("plugins/hmac.wasm")).unwrap();
    until("the log tells", || async {
        read(work_dir, "log")
            .contains("the built-in plugin `hmac` is now used instead of plugins/hmac.wasm")
    })
    .await;
    let order = setup::order("acme/orders", SECRET, "o-1", "c-1", "");
    gateway.assert_status(&order, 202).await;
}

#[tokio::test]
async fn an_invalid_limit_does_not_hide_the_error_for_a_misspelled_provider() {
    let directory = setup::directory();
    let source = setup::github_source("acme", "SECRET").replace("\"github\"", "\"githb\"");
    let config = format!("plugins.fuel = 'much'\n{source}");
    fs::write(directory.path().join("hookgate.toml"), config).unwrap();
    let text = transcript(directory.path(), &["check"]).await;
    assert_contains(&text, "error: plugins.fuel");
    assert_contains(&text, "did you mean `github`?");
}

#[tokio::test]
async fn a_dangling_default_plugin_directory_is_an_error() {
    let directory = setup::directory();
    transcript(directory.path(), &["init"]).await;
    symlink("not-mounted", directory.path().join("plugins")).unwrap();
    assert_snapshot!(transcript(directory.path(), &["check", "--offline"]).await);
}

#[tokio::test]
async fn shipped_providers_are_listed_shown_and_written_without_any_file() {
    let directory = setup::directory();
    let work_dir = directory.path();
    let listing = transcript(work_dir, &["providers"]).await;
    let rows = listing
        .lines()
        .skip_while(|line| !line.starts_with("PROVIDER"));
    assert_eq!(rows.count(), 1 + hookgate_providers::shipped::all().count());
    assert_contains(&listing, "\ngithub ");
    let show_output = transcript(work_dir, &["plugin", "inspect", "whatsapp"]).await;
    assert_contains(&show_output, "\nname              whatsapp\n");
    let mut text = String::new();
    for name in ["whatsapp", "whatsapp", "watsapp"] {
        text += &transcript(work_dir, &["plugin", "export", name, "--out", "plugins"]).await;
    }
    let file_output = transcript(work_dir, &["plugin", "inspect", "plugins/whatsapp.json"]).await;
    assert!(file_output.lines().skip(1).eq(show_output.lines().skip(1)));
    fs::write(work_dir.join("plugins/whatsapp.json"), "changed").unwrap();
    text += &transcript(work_dir, &["plugin", "export", "--out", "plugins"]).await;
    assert_eq!(files::names(&work_dir.join("plugins")), ["whatsapp.json"]);
    assert_eq!(read(work_dir, "plugins/whatsapp.json"), "changed");
    assert_snapshot!(text);
}
