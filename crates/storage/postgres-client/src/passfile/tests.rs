//! Tests the password file.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use hookgate_backends::postgres::Postgres;
use tempfile::TempDir;

use crate::DatabaseSettings;

fn directory_with(text: &str, mode: u32) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pgpass");
    std::fs::write(&path, text).unwrap();
    std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    directory
}

#[test]
fn each_host_gets_the_password_of_its_first_matching_line() {
    let lines = [
        "#c:*:*:*:comment",
        "a:5432:d:u",
        r"\*:*:*:*:star",
        r"a:5432:d:u:x\:y\\z:rest",
        "a:*:u:u:own",
        "a:*:*:u:any",
        r"\:\:1:*:*:*:six",
        "localhost:*:*:*:socket",
    ];
    let directory = directory_with(&lines.join("\r\n"), 0o600);
    for (start, expected) in [
        ("u@a/d", r"x:y\z"),
        ("u@a", "own"),
        ("u@a:7,[::1],b/d", "any six -"),
        ("v@a/d", "-"),
        ("u@%23c/d", "-"),
        ("u@/d", "socket"),
        ("u:given@a/d", "given"),
    ] {
        let url = format!("postgres://{start}?passfile=pgpass");
        let hosts = DatabaseSettings::from_url_relative_to(&url, directory.path())
            .unwrap()
            .hosts;
        let passwords: Vec<_> = hosts
            .iter()
            .map(|host| str::from_utf8(host.get_password().unwrap_or(b"-")).unwrap())
            .collect();
        assert_eq!(passwords.join(" "), expected, "{url}");
    }
}

#[test]
fn a_password_file_that_others_can_read_is_rejected() {
    let directory = directory_with("*:*:*:*:hunter2", 0o640);
    let error = DatabaseSettings::from_url_relative_to(
        "postgres://u@h/d?passfile=pgpass",
        directory.path(),
    );
    let message = error.unwrap_err().to_string();
    assert!(
        message.contains("group or world access") && !message.contains("hunter2"),
        "{message}"
    );
}

#[tokio::test]
async fn the_password_from_the_file_logs_in() {
    let server = Postgres::start("", &[]).unwrap();
    let sql = server.connect("postgres").await.unwrap();
    sql.query("CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 'hunter2'")
        .await;
    let port = server.port();
    let directory = directory_with(&format!("127.0.0.1:{port}:*:guarded:hunter2\n"), 0o600);
    let url = format!("postgres://guarded@127.0.0.1:{port}/postgres?passfile=pgpass");
    let settings = DatabaseSettings::from_url_relative_to(&url, directory.path()).unwrap();
    // A configuration file may contain this URL.
    assert!(!settings.has_password());
    settings.migrate().await.unwrap();
}
