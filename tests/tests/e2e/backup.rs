//! Takes backups of running, stopped and killed gateways, and starts new gateways on them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::files;
use hookgate_tests::gateway::{self, Gateway, provider_id};
use hookgate_tests::http_server::MockServer;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Response;
use hookgate_tests::site::Site;
use serde_json::Value;

use crate::setup;

const SECRET: &str = "the secret of the backup tests";
const TOKEN: &str = "0123456789abcdef0123456789abcdef";
const ENVIRONMENT: [(&str, &str); 2] = [("ORDERS_SECRET", SECRET), ("ADMIN_TOKEN", TOKEN)];

/// A gateway's directory and its destination. The destination rejects the events of the customer `poison`, never
/// responds to those of `held`, and accepts all others.
struct Machine {
    site: Site,
    application: MockServer,
}

impl Machine {
    /// Creates the configuration. `admin` contains additional lines for the `[admin]` section.
    async fn new(admin: &str) -> Self {
        let application = MockServer::start(|request| {
            let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
            match body["customer"].as_str() {
                Some("poison") => Some((400, String::new())),
                Some("held") => None,
                _ => Some((200, String::new())),
            }
        });
        let application = application.await.expect("a destination");
        let head = setup::base_config().replace(
            "[admin]\nlisten = \"127.0.0.1:0\"\n",
            &format!("[admin]\nlisten = \"127.0.0.1:{}\"\n{admin}", setup::port()),
        );
        let config = format!(
            "{head}{}\n[tenants.acme.destinations.app]\nurl = \"http://{}/\"\nallow_private = true\n\n\
             [[tenants.acme.routes]]\nto = [\"app\"]\n",
            setup::orders_source("acme", "orders", "ORDERS_SECRET"),
            application.address
        );

        let directory = setup::configured_directory(&config);
        Self {
            site: Site::for_gateway(directory, &ENVIRONMENT),
            application,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.site.path().join(name)
    }

    /// Runs `hookgate backup`, checks its exit code and returns its output.
    async fn backup(&self, arguments: &[&str], code: i32) -> String {
        let mut command = self.site.command("backup");
        cli::expect(command.args(arguments), code).await.text()
    }

    /// Moves the stores of the backup in `copy` to a new machine, and starts a gateway there.
    async fn restore(&self) -> (Self, Gateway) {
        let machine = Self::new("").await;
        for (store, path) in [
            ("data", "data"),
            ("payloads", "data/payloads"),
            ("parking", "parking"),
        ] {
            fs::rename(self.path("copy").join(store), machine.path(path)).expect("a store");
        }
        let remaining_files = fs::read_dir(self.path("copy")).expect("the backup");
        assert_eq!(remaining_files.count(), 1, "only the digests are left");
        let gateway = machine.site.serve().await;
        (machine, gateway)
    }

    /// Returns the contents of all files of both stores.
    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut contents = files::contents(&self.path("data"));
        contents.extend(files::contents(&self.path("parking")));
        contents
    }
}

async fn send(gateway: &Gateway, id: &str, customer: &str) -> Response {
    let signed = setup::order("acme/orders", SECRET, id, customer, &"x".repeat(4000));
    let response = gateway.send(&signed).await;
    assert!(response.is_success(), "{response:?}");
    response
}

async fn until_two_are_parked(gateway: &Gateway) {
    until("two events are parked", async || {
        let status = gateway.json("/status").await;
        status["worker"]["parked"]["events"] == 2
    })
    .await;
}

async fn park_two(gateway: &Gateway) {
    for id in ["poison-1", "poison-2"] {
        send(gateway, id, "poison").await;
    }
    until_two_are_parked(gateway).await;
}

async fn queued_ids(gateway: &Gateway) -> BTreeSet<String> {
    let events = gateway.queued_events().await;
    let ids = events.iter().map(|event| provider_id(&event["attributes"]));
    ids.collect()
}

fn file_mode(path: &Path) -> u32 {
    fs::metadata(path).expect("a path").permissions().mode() & 0o777
}

#[tokio::test]
async fn a_backup_under_load_has_every_undelivered_event_and_every_claim() {
    let machine = Machine::new("").await;
    let gateway = machine.site.serve().await;
    park_two(&gateway).await;
    let accepted_events = RefCell::new(Vec::new());
    let is_done = Cell::new(false);
    let load = async |customer: &'static str| {
        let mut count = 0_u32;
        while !is_done.get() {
            count += 1;
            let id = format!("{customer}-{count}");
            send(&gateway, &id, customer).await;
            accepted_events.borrow_mut().push((id, customer));
        }
    };
    let backup = async {
        until("events are queued and in flight", async || {
            let requests = machine.application.requests();
            let mut bodies = requests
                .iter()
                .map(|request| String::from_utf8_lossy(&request.body));
            bodies.any(|body| body.contains("held-1")) && accepted_events.borrow().len() >= 200
        })
        .await;
        let accepted_before = accepted_events.borrow().clone();
        let output = machine.backup(&["copy"], 0).await;
        is_done.set(true);
        (accepted_before, output)
    };
    let ((before, output), (), (), ()) =
        tokio::join!(backup, load("held"), load("anna"), load("ben"));
    assert_contains(&output, "2 waiting or parked events, 1 key");
    assert_eq!(file_mode(&machine.path("copy")), 0o700);
    let sent = gateway.metric("hookgate_backups_total{result=\"sent\"}");
    assert_eq!(sent.await.expect("a metric"), 1);

    let (_machine, restored) = machine.restore().await;
    until_two_are_parked(&restored).await;
    let queued = queued_ids(&restored).await;
    for (id, customer) in before {
        assert!(customer != "held" || queued.contains(&id), "{id} is lost");
        assert!(send(&restored, &id, customer).await.duplicate, "{id}");
    }
    assert!(!send(&restored, "new", "anna").await.duplicate);
}

#[tokio::test]
async fn a_stopped_gateway_is_backed_up_without_changing_its_files() {
    let machine = Machine::new("").await;
    let gateway = machine.site.serve().await;
    park_two(&gateway).await;
    gateway.stop().await;
    let files_before = machine.files();
    machine.backup(&["copy"], 0).await;
    assert!(machine.files().eq(&files_before), "the files have changed");
    let (_machine, restored) = machine.restore().await;
    until_two_are_parked(&restored).await;
    assert!(send(&restored, "poison-1", "poison").await.duplicate);
}

#[tokio::test]
async fn a_killed_gateway_is_backed_up_without_changing_its_files() {
    let machine = Machine::new("").await;
    let gateway = machine.site.serve().await;
    park_two(&gateway).await;
    send(&gateway, "held-1", "held").await;
    gateway.kill().await.expect("an exit");
    let files_before = machine.files();
    machine.backup(&["copy"], 0).await;
    assert!(machine.files().eq(&files_before), "the files have changed");
    let (_machine, restored) = machine.restore().await;
    until_two_are_parked(&restored).await;
    assert!(queued_ids(&restored).await.contains("held-1"));
}

#[tokio::test]
async fn a_directory_that_is_not_empty_is_rejected_and_left_as_it_is() {
    let machine = Machine::new("").await;
    fs::create_dir(machine.path("copy")).expect("a directory");
    fs::write(machine.path("copy/notes"), "mine").expect("a file");
    let output = machine.backup(&["copy"], 1).await;
    assert_contains(&output, "copy is not empty");
    let entries = fs::read_dir(machine.path("copy")).expect("the directory");
    assert_eq!(entries.count(), 1);
}

#[tokio::test]
async fn a_backup_without_embedded_data_explains_why_and_creates_nothing() {
    let machine = Machine::new("").await;
    let output = machine.backup(&["copy"], 1).await;
    assert_contains(&output, "there is no embedded data");
    for name in ["copy", "data", "parking"] {
        assert!(!machine.path(name).exists(), "{name}");
    }
}

#[tokio::test]
async fn a_backup_needs_the_admin_token() {
    let machine = Machine::new("token = \"env:ADMIN_TOKEN\"\n").await;
    let gateway = machine.site.serve().await;
    let admin = gateway.admin.to_string();
    let output = machine.backup(&["copy", "--admin", &admin], 1).await;
    assert_contains(&output, "401");
    assert!(!machine.path("copy").exists());
    let token = "--admin-token=env:ADMIN_TOKEN";
    machine.backup(&["copy", "--admin", &admin, token], 0).await;
    machine.backup(&["second"], 0).await;
}

#[tokio::test]
async fn a_parking_file_locked_by_another_process_is_never_skipped() {
    let machine = Machine::new("").await;
    let exit_status = machine.site.serve().await.terminate().await;
    assert!(exit_status.expect("an exit").success());
    let mut command = gateway::command(machine.site.path());
    command
        .args(["serve", "--role", "gateway"])
        .envs(ENVIRONMENT);
    let gateway = Gateway::launch(command, machine.site.path()).await;
    let output = machine.backup(&["unlocked"], 0).await;
    assert_contains(&output, "0 waiting or parked events");

    let _guard = redb::Database::open(machine.path("parking/parking.redb")).expect("the file");
    let output = machine.backup(&["copy"], 1).await;
    assert_contains(&output, "is open in another process");
    until("the abandoned backup has ended", async || {
        let mut finished_backups = 0;
        for result in ["sent", "failed"] {
            let name = format!("hookgate_backups_total{{result=\"{result}\"}}");
            finished_backups += gateway.metric(&name).await.unwrap_or(0);
        }
        finished_backups == 2
    })
    .await;
    let admin = gateway.admin.to_string();
    let output = machine.backup(&["copy", "--admin", &admin], 1).await;
    assert_contains(&output, "would be incomplete");
    assert!(!machine.path("copy").exists());
}
