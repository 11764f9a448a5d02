//! Checks the README and the introductory guides: their configurations must load, their commands must deliver events to
//! an application, and the demo must print the lines that they show.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Output, Stdio};

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::site::Site;
use hookgate_tests::worker::{Destination, Worker, listener_config};
use tokio::process::Command;

use crate::setup::{self, code_blocks, port};

const README: &str = include_str!("../../../README.md");
const GETTING_STARTED: &str = include_str!("../../../docs/guides/getting-started.md");
const MANAGEMENT_API: &str = include_str!("../../../docs/guides/management-api.md");
const ACCOUNTS_GUIDE: &str = include_str!("../../../docs/guides/accounts.md");
const UPGRADING: &str = include_str!("../../../docs/operations/upgrading.md");
const MAKEFILE: &str = include_str!("../../../Makefile");

/// The pages in which every TOML block is a complete configuration.
const PAGES_WITH_CONFIG: [&str; 5] = [
    README,
    GETTING_STARTED,
    include_str!("../../../docs/guides/destinations.md"),
    include_str!("../../../docs/guides/sources.md"),
    include_str!("../../../docs/operations/several-machines.md"),
];

/// The commands that lead from an empty directory to an event in the application.
const QUICK_START: [&str; 3] = [
    "hookgate init --provider stripe --to http://localhost:3000/hooks",
    "hookgate serve &",
    "hookgate send acme/stripe",
];

/// The secret in the environment variable `ORDERS_SECRET` of every [`Shell`].
const SECRET: &str = "at least sixteen bytes";

#[tokio::test]
async fn the_documented_configurations_pass_check() {
    let pages = PAGES_WITH_CONFIG.concat();
    let blocks = code_blocks(&pages, "toml");
    assert!(blocks.len() >= 2, "{} blocks", blocks.len());
    for config in blocks {
        let directory = setup::directory();
        std::fs::write(directory.path().join("hookgate.toml"), config).expect("a file");
        let names = config
            .split("env:")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        let environment = names.map(|name| (name, SECRET));
        let check_output = gateway::command(directory.path())
            .args(["check", "--offline"])
            .envs(environment)
            .output()
            .await
            .expect("the gateway runs");
        let output = String::from_utf8_lossy(&check_output.stdout);
        assert!(check_output.status.success(), "{config}\n{output}");
        let is_harmless = |line: &str| line.contains(": note: ") || line.starts_with("no problems");
        assert!(output.lines().all(is_harmless), "{config}\n{output}");
    }
}

/// Returns the part of `page` between the heading `title` and the next heading of the same level.
fn section<'a>(page: &'a str, title: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("\n## {title}\n")).expect(title);
    rest.split("\n## ").next().unwrap_or(rest)
}

/// Returns the commands in the shell blocks of `text`, without their comments.
fn commands(text: &str) -> Vec<&str> {
    let lines = code_blocks(text, "sh").into_iter().flat_map(str::lines);
    lines
        .map(|line| line.split(" #").next().unwrap_or_default().trim_end())
        .collect()
}

/// Returns the tables of a TOML file for whose header line `should_keep` returns true.
fn filter_tables(text: &str, should_keep: impl Fn(&str) -> bool) -> String {
    let mut kept_tables = String::new();
    let mut is_in_kept_table = false;
    for line in text.split_inclusive('\n') {
        if line.starts_with('[') {
            is_in_kept_table = should_keep(line.trim_end());
        }
        if is_in_kept_table {
            kept_tables.push_str(line);
        }
    }
    kept_tables
}

/// A shell in an empty directory that runs a page's commands one at a time, and the application that they deliver to.
struct Shell {
    site: Site,
    application: Destination,
    /// The application's address, which replaces `localhost:3000`.
    address: SocketAddr,
    gateway: Option<Gateway>,
    worker: Option<Worker>,
}

impl Shell {
    async fn new() -> Self {
        let application = Destination::default();
        let address = application.listen().await.expect("an application");
        Self {
            site: Site::for_gateway(setup::directory(), &[]),
            application,
            address,
            gateway: None,
            worker: None,
        }
    }

    /// Creates a shell whose application rejects every event until a command replays the parked events.
    async fn with_broken_application() -> Self {
        let shell = Self::new().await;
        shell.application.reject_if(|_| Some("not repaired yet"));
        shell
    }

    fn with_application(&self, text: &str) -> String {
        let address = format!("localhost:{}/", self.address.port());
        text.replace("localhost:3000/", &address)
    }

    /// Replaces the default ports that `init` wrote to `file` with free ports and with the application's port.
    fn replace_ports(&self, file: &str) {
        let mut config = self.with_application(&self.site.read(file));
        for usual in [":8080", ":8081", ":8082", ":9324"] {
            config = config.replace(&format!("{usual}\""), &format!(":{}\"", port()));
        }
        self.site.write(file, &config);
    }

    fn command(&self, line: &str) -> Command {
        let programs = gateway::built_path("hookgate").with_file_name("");
        let path = std::env::var("PATH").unwrap_or_default();
        let line = self.with_application(line);
        let mut shell = Command::new("bash");
        shell
            .args(["-eu", "-c", &format!("exec {line}")])
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("ORDERS_SECRET", SECRET)
            .current_dir(self.site.path())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        shell
    }

    /// Runs a command that must succeed, and returns what it printed.
    async fn run(&self, line: &str) -> String {
        let output = tokio::time::timeout(4 * DEADLINE, self.command(line).output()).await;
        let output = output.expect("it ends").expect("bash runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into()
    }

    /// Runs the commands in order, and returns what those in the foreground printed.
    async fn run_lines(&mut self, lines: &[&str]) -> String {
        let mut printed = String::new();
        for line in lines {
            if let Some(line) = line.strip_suffix(" &") {
                self.start(line).await;
                continue;
            }
            if line.contains(" parked ") {
                self.until_drained().await;
            }
            if line.contains(" retry ") {
                assert_eq!(self.application.calls(), 0);
                self.application.recover();
            }
            printed += &self.run(line).await;
            if line.starts_with("hookgate init") {
                self.replace_ports("hookgate.toml");
            }
        }
        printed
    }

    /// Starts a program in the background, and waits until it is ready.
    async fn start(&mut self, line: &str) {
        let command = self.command(line);
        let work_dir = self.site.path();
        if line.contains("--role worker") {
            self.worker = Some(Worker::spawn(command, work_dir).await.expect("a worker"));
        } else {
            self.gateway = Some(Gateway::launch(command, work_dir).await);
        }
    }

    /// Waits until every event has been delivered or parked.
    async fn until_drained(&self) {
        let gateway = self.gateway.as_ref().expect("a running gateway");
        gateway.until_dequeued().await;
    }

    /// Stops the separate worker, if there is one, and then the gateway.
    async fn stop(&mut self) {
        if let Some(worker) = self.worker.take() {
            worker.stop().await;
        }
        let gateway = self.gateway.take().expect("a running gateway");
        gateway.stop().await;
    }

    /// Asserts that the application has accepted exactly one event, and that it came from `source`.
    fn assert_one_event_from(&self, source: &str) {
        let received_events = self.application.accepted_events();
        let start = format!("/{source} ");
        assert!(
            matches!(&received_events[..], [event] if event.starts_with(&start)),
            "{received_events:?}"
        );
    }
}

#[tokio::test]
async fn the_quick_start_delivers_an_event_to_the_application() {
    let (_, installed) = section(README, "Install, run and test")
        .split_once("in an empty directory")
        .expect("the quick start");
    for text in [installed, section(GETTING_STARTED, "Run it")] {
        let lines = commands(text);
        assert_eq!(lines, QUICK_START);
        let mut shell = Shell::new().await;
        shell.run_lines(&lines).await;
        shell.until_drained().await;
        shell.assert_one_event_from("acme/stripe");
        shell.stop().await;
    }
}

/// Runs commands that send one event of `source`, show it after the application has rejected it, and replay it.
async fn park_and_replay(lines: &[&str], source: &str) {
    let mut shell = Shell::with_broken_application().await;
    let printed = shell.run_lines(lines).await;
    assert_contains(&printed, "422 Unprocessable Entity: not repaired yet");
    assert!(printed.ends_with("1 of 1 key unparked\n"), "{printed}");
    shell.assert_one_event_from(source);
    shell.stop().await;
}

#[tokio::test]
async fn the_getting_started_guide_delivers_a_rejected_event_once_the_application_is_fixed() {
    park_and_replay(&commands(GETTING_STARTED), "acme/stripe").await;
}

#[tokio::test]
async fn events_that_a_separate_worker_parked_are_replayed_in_order_after_the_move() {
    let mut shell = Shell::with_broken_application().await;
    shell.run_lines(&["hookgate init"]).await;
    let old_config =
        shell.site.read("hookgate.toml") + &setup::orders_source("acme", "orders", "ORDERS_SECRET");
    shell.site.write("hookgate.toml", &old_config);
    shell.run_lines(&["hookgate serve &"]).await;
    let queue = shell.gateway.as_ref().and_then(|gateway| gateway.queue);
    let delivery = "[destinations.app]\nurl = 'http://localhost:3000/hooks'\nallow_private = true\n[[routes]]\nto = ['app']\n";
    let worker_settings = shell.with_application(delivery);
    let listener = listener_config(queue.expect("a listener"), "file:worker.key");
    shell
        .site
        .write("separate.toml", listener + &worker_settings);
    shell
        .run_lines(&["hookgate serve --role worker --config separate.toml &"])
        .await;
    let ingress = shell.gateway.as_ref().expect("a gateway").ingress;
    let ids = ["e1", "e2", "e3"];
    for id in ids {
        let order = setup::order("acme/orders", SECRET, id, "ann", "");
        assert_eq!(Connection::to(ingress).send(&order).await.status, 202);
    }
    shell.until_drained().await;
    shell.stop().await;

    let guide = section(UPGRADING, "Moving to the single program");
    assert!(guide.contains("remove `[queue.listen]`"));
    let gateway_settings = filter_tables(&old_config, |header| header != "[queue.listen]");
    shell
        .site
        .write("hookgate.toml", &(gateway_settings + &worker_settings));
    for file in ["separate.toml", "worker.key"] {
        std::fs::remove_file(shell.site.path().join(file)).expect("a file");
    }

    let printed = shell.run_lines(&commands(guide)).await;
    assert_contains(&printed, "acme.orders.ann");
    assert!(printed.ends_with("1 of 1 key unparked\n"), "{printed}");
    let expected = ids.map(|id| format!("/acme/orders {id}"));
    assert_eq!(shell.application.accepted_events(), expected);
    shell.stop().await;
}

#[tokio::test]
async fn the_onboarding_guide_brings_an_event_of_a_new_tenant_to_the_application() {
    let mut shell = Shell::new().await;
    shell.run_lines(&QUICK_START[..2]).await;
    let gateway = shell.gateway.as_ref().expect("a gateway");
    let script = code_blocks(section(MANAGEMENT_API, "Onboard a tenant"), "sh")
        .concat()
        .replace("127.0.0.1:8080", &gateway.ingress.to_string())
        .replace("127.0.0.1:8082", &gateway.api.expect("the API").to_string());
    shell
        .site
        .write("onboard.sh", shell.with_application(&script));
    let output = shell
        .command("bash -eu onboard.sh")
        .env("NO_PROXY", "*")
        .output()
        .await
        .expect("bash runs");
    assert!(output.status.success(), "{output:?}");
    until("the event arrives", async || shell.application.calls() > 0).await;
    shell.assert_one_event_from("globex/github");

    let function = script.lines().next().expect("the function `api`");
    let operations = code_blocks(section(MANAGEMENT_API, "Operate a tenant"), "sh");
    shell
        .site
        .write("operate.sh", format!("{function}\n{}", operations.concat()));
    let mut command = shell.command("bash -eu operate.sh");
    let output = command
        .env("NO_PROXY", "*")
        .output()
        .await
        .expect("bash runs");
    assert!(output.status.success(), "{output:?}");
    shell.stop().await;
}

/// Opens a portal link as a browser would, and returns the page at `path` below the tenant's.
pub(crate) async fn portal_page(api: SocketAddr, tenant: &str, link: &str, path: &str) -> String {
    let link: serde_json::Value = serde_json::from_str(link).expect("a link");
    let (_, ticket) = link["url"]
        .as_str()
        .and_then(|url| url.split_once('#'))
        .expect("a ticket");
    let origin = format!("http://{api}");
    let headers = [
        ("origin", &*origin),
        ("content-type", "application/x-www-form-urlencoded"),
    ];
    let mut portal_request = Signed::post("", &headers, ticket.to_owned());
    portal_request.target = format!("/console/tenants/{tenant}/portal");
    let sign_in_response = Connection::to(api).send(&portal_request).await;
    let cookie = sign_in_response.headers["set-cookie"]
        .to_str()
        .expect("a session");
    let mut page_request = Signed::get(
        "",
        &[("cookie", cookie.split(';').next().unwrap_or_default())],
    );
    page_request.target = format!("/console/tenants/{tenant}{path}");
    String::from_utf8_lossy(&Connection::to(api).send(&page_request).await.body).into()
}

#[tokio::test]
async fn the_guide_to_shared_sources_ends_with_two_customers_in_separate_portals() {
    let guide = section(ACCOUNTS_GUIDE, "From nothing to two customers");
    let mut shell = Shell::new().await;
    let mut links = Vec::new();
    for line in commands(guide) {
        if line.starts_with("hookgate init") {
            shell.run_lines(&[line]).await;
            let added_config = code_blocks(guide, "toml")[0];
            let header = added_config.lines().next().expect("the source's header");
            let config = shell
                .site
                .read("hookgate.toml")
                .replace(header, added_config);
            shell.site.write("hookgate.toml", config);
        } else if line.ends_with(" &") {
            shell.run_lines(&[line]).await;
        } else if line.ends_with(" unbound") {
            until("the account is listed", async || {
                shell.run(line).await.contains("4711")
            })
            .await;
        } else if line.starts_with("curl") {
            let api = shell
                .gateway
                .as_ref()
                .and_then(|gateway| gateway.api)
                .expect("the API");
            let line = line.replace("127.0.0.1:8082", &api.to_string()) + " --noproxy '*'";
            links.push((api, shell.run(&line).await));
        } else {
            shell.run(line).await;
        }
    }
    shell.application.until_calls(3).await;
    let mut sources = shell.application.accepted_events();
    for event in &mut sources {
        event.truncate(event.find(' ').unwrap_or(0));
    }
    sources.sort();
    assert_eq!(
        sources,
        [
            "/acme/platform_github",
            "/globex/platform_github",
            "/platform/github"
        ]
    );
    assert_contains(
        &shell.run("hookgate accounts unbound").await,
        "0 unbound accounts",
    );
    until("the last event is in the history", async || {
        shell
            .run("hookgate history search --tenant globex")
            .await
            .contains("4712")
    })
    .await;
    for ((api, link), (tenant, own, other)) in links
        .iter()
        .zip([("acme", ">4711<", ">4712<"), ("globex", ">4712<", ">4711<")])
    {
        let page = portal_page(*api, tenant, link, "/events").await;
        assert!(page.contains(own) && !page.contains(other), "{page}");
    }
    shell.stop().await;
}

/// Runs the demo with `directory` as its temporary directory.
async fn demo(program: &Path, plugins: &str, directory: &Path) -> (Output, String) {
    let mut demo = Command::new(program);
    demo.args(plugins.split(' '))
        .env("TMPDIR", directory)
        .kill_on_drop(true);
    let output = demo.output().await.expect("the demo runs");
    let printed = String::from_utf8_lossy(&output.stdout).into();
    (output, printed)
}

#[tokio::test]
async fn the_demo_prints_the_lines_that_are_quoted_and_leaves_nothing_behind() {
    let plugins = MAKEFILE
        .lines()
        .find_map(|line| line.strip_prefix("DEMO := "));
    let directory = setup::directory();
    let plugins = plugins.expect("the demo's plugins");
    let (output, printed) = demo(&gateway::built_path("demo"), plugins, directory.path()).await;
    assert!(output.status.success(), "{printed}");
    assert_eq!(directory.path().read_dir().expect("a directory").count(), 0);

    // Ignore counts, which depend on the timing of each kill. A line that ends in a status code is compared exactly.
    let is_digit = |c: char| c.is_ascii_digit();
    let normalize_lines = |text: &str| {
        let lines = text.lines().map(|line| {
            if line.ends_with(is_digit) {
                line.to_owned()
            } else {
                line.replace(is_digit, "")
            }
        });
        lines.collect::<Vec<_>>().join("\n")
    };
    let excerpt = code_blocks(GETTING_STARTED, "text")
        .into_iter()
        .find(|block| block.contains("\nOK: "));
    let excerpt = normalize_lines(excerpt.expect("the demo's lines"));
    let printed = normalize_lines(&printed);
    let mut remaining_lines = printed.lines();
    for line in excerpt.lines() {
        assert!(
            remaining_lines.any(|printed| printed == line),
            "{line}\n{printed}"
        );
    }
    assert_eq!(remaining_lines.next(), None, "the summary is the last line");
}

#[tokio::test]
async fn a_demo_that_gets_a_wrong_response_fails_and_keeps_its_logs() {
    let directory = setup::directory();
    // The demo runs the binaries in its own directory. This wrapper gives the gateway a broken Stripe plugin, so that
    // source responds with 503.
    let setup_script = r#"cp "$0/demo" . &&
        printf '#!/bin/sh\nmkdir -p plugins; : >plugins/stripe.wasm; exec "%s/hookgate" "$@"\n' "$0" >hookgate &&
        chmod +x hookgate"#;
    let programs = setup::directory();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", setup_script])
        .current_dir(programs.path());
    let build_directory = gateway::built_path("demo").with_file_name("");
    assert!(
        shell
            .arg(build_directory)
            .status()
            .await
            .expect("sh runs")
            .success()
    );
    let program = programs.path().join("demo");
    let (output, printed) = demo(&program, "github hmac", directory.path()).await;
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert_contains(&printed, "503  <-- unexpected");
    assert_contains(&printed, "\nFAILED: ");
    let (_, kept) = printed
        .split_once("hint: logs and data are in ")
        .expect("a hint");
    let log = std::fs::read_to_string(Path::new(kept.trim_end()).join("log"));
    assert!(log.expect("the gateway's log").contains("stripe"));
}
