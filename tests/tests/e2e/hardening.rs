//! Tests that other users of the machine cannot extract data from a gateway: it writes no core dump, its memory cannot
//! be read, and its admin listener requires the token.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command as Plain;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Signed;

use crate::setup;

const TOKEN: &str = "a-token-of-the-tests-0123456789";

/// The id of a non-root user, for checking that only root has access.
const NOBODY_UID: u32 = 65534;

#[tokio::test]
async fn a_gateway_dumps_no_core_and_only_root_can_read_its_memory() {
    let temp_dir = setup::configured_directory(&setup::base_config());
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let (limits, _) = gateway.proc_file("limits").unwrap();
    let core_limit_line = limits
        .lines()
        .find(|line| line.starts_with("Max core file size"))
        .unwrap();
    let words: Vec<_> = core_limit_line.split_whitespace().collect();
    assert_eq!(words[4..6], ["0", "0"], "{core_limit_line}");
    // The `/proc` files of a non-dumpable process are unreadable even for its own user. Root can read them anyway, so
    // test with another user in that case.
    if rustix::process::geteuid().is_root() {
        return check_as_unprivileged_user();
    }
    let (environ, owner) = match gateway.proc_file("environ") {
        Ok(found) => found,
        // The file now belongs to root.
        Err(error) => return assert_eq!(error.kind(), std::io::ErrorKind::PermissionDenied),
    };
    panic!("environ of {} bytes belongs to {owner}", environ.len());
}

/// The variant of the test for running as root. It starts the gateway as an unprivileged user.
fn check_as_unprivileged_user() {
    let temp_dir = setup::configured_directory(&(setup::base_config() + "watch = \"0s\"\n"));
    // That user has no access to the shared plugin cache and needs its own directory.
    let text = fs::read_to_string(temp_dir.path().join("hookgate.toml")).unwrap();
    let text: Vec<_> = text
        .lines()
        .filter(|line| !line.starts_with("cache"))
        .collect();
    fs::write(temp_dir.path().join("hookgate.toml"), text.join("\n")).unwrap();
    fs::remove_dir_all(temp_dir.path().join("plugins")).unwrap();
    fs::create_dir(temp_dir.path().join("plugins")).unwrap();
    let binary = temp_dir.path().join("hookgate");
    // If this process wrote the copy, another test's child could inherit the open file, and running it would fail.
    let mut copy_command = Plain::new("cp");
    copy_command
        .arg(gateway::built_path("hookgate"))
        .arg(&binary);
    assert!(copy_command.status().unwrap().success());
    let chown =
        |path: &std::path::Path| std::os::unix::fs::chown(path, Some(NOBODY_UID), Some(NOBODY_UID));
    chown(temp_dir.path()).unwrap();
    for entry in fs::read_dir(temp_dir.path()).unwrap() {
        chown(&entry.unwrap().path()).unwrap();
    }
    let mut child = Plain::new(&binary)
        .args(["serve", "--config", "hookgate.toml"])
        .current_dir(temp_dir.path())
        .uid(NOBODY_UID)
        .gid(NOBODY_UID)
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    // The gateway prints `ready` after it has applied all protections.
    let mut output = String::new();
    let mut stdout_reader = std::io::BufReader::new(child.stdout.take().unwrap());
    std::io::BufRead::read_line(&mut stdout_reader, &mut output).unwrap();
    let environ = format!("/proc/{}/environ", child.id());
    let owner = std::os::unix::fs::MetadataExt::uid(&fs::metadata(&environ).unwrap());
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(output.starts_with("ready"), "{output:?}");
    assert_eq!(owner, 0, "it belongs to its own user, who may read it");
}

#[tokio::test]
async fn commands_send_the_token_and_are_denied_without_it() {
    let head = setup::base_config().replacen("[admin]\n", "[admin]\ntoken = \"file:token\"\n", 1);
    let temp_dir = setup::configured_directory(&head);
    fs::write(temp_dir.path().join("token"), format!("{TOKEN}\n")).unwrap();
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let admin = gateway.admin.to_string();
    let run_cli = async |arguments: &[&str]| {
        let mut command = gateway::command(temp_dir.path());
        let output = command.args(arguments).output().await.unwrap();
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text).into_owned();
        assert!(!text.contains(TOKEN), "{text}");
        (output.status.code(), text)
    };
    let (code, printed) = run_cli(&["events", "list", "--admin", &admin]).await;
    assert_eq!(code, Some(1), "{printed}");
    assert_contains(&printed, "401");
    assert_contains(&printed, "`admin.token`");
    let token_args = ["--admin", &admin, "--admin-token", "file:token"];
    let (code, printed) = run_cli(&[&["events", "list"], &token_args[..]].concat()).await;
    assert_eq!(
        (code, printed.contains("\n0 events\n")),
        (Some(0), true),
        "{printed}"
    );
    assert_contains(&printed, "`hookgate history search`");
    let (code, printed) = run_cli(&[&["health"], &token_args[..]].concat()).await;
    assert_eq!(code, Some(0), "{printed}");
    let (code, printed) =
        run_cli(&["events", "list", "--admin", &admin, "--admin-token", TOKEN]).await;
    assert_eq!(code, Some(1), "{printed}");
    assert_contains(&printed, "is neither env:NAME nor file:PATH");
    // A command can also take both the admin address and the token from the configuration.
    let text = fs::read_to_string(temp_dir.path().join("hookgate.toml")).unwrap();
    let fixed_port_config = format!("token = \"file:token\"\nlisten = \"{admin}\"");
    let text = text.replacen(
        "token = \"file:token\"\nlisten = \"127.0.0.1:0\"",
        &fixed_port_config,
        1,
    );
    fs::write(temp_dir.path().join("other.toml"), text).unwrap();
    let (code, printed) =
        run_cli(&["claims", "show", "--config", "other.toml", "acme/shop/1"]).await;
    assert_eq!(code, Some(1), "{printed}");
    assert_contains(&printed, "nothing is known about this event");
    fs::write(temp_dir.path().join("token"), "short").unwrap();
    let (code, printed) = run_cli(&["health", "--config", "other.toml"]).await;
    assert_ne!(code, Some(0), "{printed}");
    assert_contains(&printed, "admin.token");
    assert_contains(&printed, "5 characters");
}

/// An attacker can send a handshake with a secret of their choice. If an operator copied that secret from the log, the
/// attacker could forge deliveries.
#[tokio::test]
async fn a_handshake_secret_is_logged_only_if_the_url_authenticates_the_request() {
    const URL_PROOF_SECRET: &str = "4f9c1e7a2b6d8350";
    let source = |name: &str| {
        format!(
            "\n[tenants.acme.sources.{name}]\nplugin = \"{name}\"\nsecrets.secret = [\"file:secret\"]\n\
             options.log_new_secret = \"{URL_PROOF_SECRET}\"\n"
        )
    };
    let old_source = source("notion")
        .replace(URL_PROOF_SECRET, "true")
        .replace("sources.notion", "sources.old");
    let config = setup::base_config() + &source("asana") + &source("notion") + &old_source;
    let temp_dir = setup::configured_directory(&config);
    fs::write(temp_dir.path().join("secret"), TOKEN).unwrap();
    for name in ["asana", "notion"] {
        let link = temp_dir
            .path()
            .join("plugins")
            .join(name)
            .with_extension("wasm");
        std::os::unix::fs::symlink(setup::plugin(name), link).unwrap();
    }
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let send = async |path: &str, secret: &str| {
        let body = format!(r#"{{"verification_token":"{secret}"}}"#);
        let headers = [("x-hook-secret", secret)];
        let headers = if path.starts_with("acme/asana") {
            &headers[..]
        } else {
            &[]
        };
        let signed = Signed::post(path, headers, body);
        assert_eq!(gateway.status_of(&signed).await, 200, "{path}");
    };
    for (n, path) in ["asana", "notion", "old"].iter().enumerate() {
        send(&format!("acme/{path}"), &format!("evil-{n}-a")).await;
        send(&format!("acme/{path}?proof="), &format!("evil-{n}-b")).await;
        send(&format!("acme/{path}?proof=true"), &format!("evil-{n}-c")).await;
        send(
            &format!("acme/{path}?proof={}", &URL_PROOF_SECRET[1..]),
            &format!("evil-{n}-d"),
        )
        .await;
    }
    send(
        &format!("acme/asana?proof={URL_PROOF_SECRET}"),
        "the-new-one-of-asana",
    )
    .await;
    send(
        &format!("acme/notion?proof={URL_PROOF_SECRET}"),
        "the-new-one-of-notion",
    )
    .await;
    gateway.stop().await;
    let log = fs::read_to_string(temp_dir.path().join("log")).unwrap();
    assert!(!log.contains("evil-"), "{log}");
    for name in ["asana", "notion"] {
        let expected_line = format!("the new secret of this source is the-new-one-of-{name}");
        assert_contains(&log, &expected_line);
    }
    assert_contains(&log, "from an unverified sender");
}
