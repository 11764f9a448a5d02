//! Checks the README: its configurations must load, its quick start must deliver an event to an application, and the
//! demo must print the lines that it shows.

use std::path::Path;
use std::process::{Output, Stdio};

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::worker::{Destination, Worker};
use tokio::process::Command;

use crate::world::{self, blocks, port, until};

/// The README and the introductory guides that it links to.
const README: &str = concat!(
    include_str!("../../../README.md"),
    include_str!("../../../docs/guides/getting-started.md"),
    include_str!("../../../docs/guides/providers.md"),
    include_str!("../../../docs/guides/multiple-gateways.md"),
);
const MAKEFILE: &str = include_str!("../../../Makefile");

#[tokio::test]
async fn the_configurations_are_free_of_problems() {
    let blocks = blocks(README, "toml");
    assert!(blocks.len() >= 2, "{} blocks", blocks.len());
    for config in blocks {
        let directory = world::directory();
        std::fs::write(directory.path().join("hookgate.toml"), config).expect("a file");
        let names = config
            .split("env:")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        let environment = names.map(|name| (name, "at least sixteen bytes"));
        let checked = gateway::command(directory.path())
            .args(["check", "--offline"])
            .envs(environment)
            .output()
            .await
            .expect("the gateway runs");
        let said = String::from_utf8_lossy(&checked.stdout);
        assert!(checked.status.success(), "{config}\n{said}");
        let is_fine = |line: &str| line.contains(": note: ") || line.starts_with("no problems");
        assert!(said.lines().all(is_fine), "{config}\n{said}");
    }
}

/// A shell in an empty directory that runs the README's commands one at a time.
struct Shell {
    directory: tempfile::TempDir,
}

impl Shell {
    /// Replaces the default ports that `init` wrote with free ports.
    fn free_ports(&self) {
        let file = self.directory.path().join("hookgate.toml");
        let mut config = std::fs::read_to_string(&file).expect("a file");
        for usual in [":8080", ":8081", ":9324"] {
            config = config.replace(&format!("{usual}\""), &format!(":{}\"", port()));
        }
        std::fs::write(file, config).expect("a file");
    }

    fn command(&self, line: &str) -> Command {
        let programs = gateway::built("hookgate").with_file_name("");
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Command::new("bash");
        shell
            .args(["-eu", "-c", &format!("exec {line}")])
            .env("PATH", format!("{}:{path}", programs.display()))
            .current_dir(self.directory.path())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        shell
    }

    /// Runs a command that must succeed, and returns what it printed.
    async fn run(&self, line: &str) -> String {
        let output = tokio::time::timeout(4 * world::DEADLINE, self.command(line).output()).await;
        let output = output.expect("it ends").expect("bash runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into()
    }
}

#[tokio::test]
async fn the_first_steps_bring_a_refused_event_to_the_application_after_its_repair() {
    let (_, section) = README.split_once("\n## Run it\n").expect("the section");
    let (section, _) = section.split_once("\n## ").expect("the next section");
    let shell = Shell {
        directory: world::directory(),
    };
    let application = Destination::default();
    application.object(|_| Some("not repaired yet"));
    let at = application.listen().await.expect("an application");
    let commands = blocks(section, "sh")
        .concat()
        .replace("localhost:3000", &format!("localhost:{}", at.port()));
    let (mut gateway, mut worker, mut printed) = (None, None, String::new());
    for line in commands.lines() {
        let line = line.split(" #").next().unwrap_or_default().trim_end();
        let here = shell.directory.path();
        match line.strip_suffix(" &") {
            Some(line) if line.starts_with("hookgate serve") => {
                gateway = Some(
                    Gateway::spawn(shell.command(line), here)
                        .await
                        .expect("a gateway"),
                );
            }
            Some(line) => {
                worker = Some(
                    Worker::spawn(shell.command(line), here)
                        .await
                        .expect("a worker"),
                );
                let gateway = gateway.as_ref().expect("the gateway is started first");
                until("the event has left the queue", || async {
                    gateway.events().await.expect("its events").is_empty()
                })
                .await;
            }
            None if line == "hookgate init" => {
                shell.run(line).await;
                shell.free_ports();
            }
            None => {
                if line.contains(" replay ") {
                    assert_eq!(application.calls(), 0);
                    application.heal();
                }
                printed += &shell.run(line).await;
            }
        }
    }
    assert!(
        printed.contains("422 Unprocessable Entity: not repaired yet"),
        "{printed}"
    );
    assert!(printed.ends_with("1 of 1 key unparked\n"), "{printed}");
    assert!(matches!(&application.called()[..], [event] if event.starts_with("/acme/github ")));
    assert!(
        worker
            .expect("a worker")
            .terminate()
            .await
            .expect("it ends")
            .success()
    );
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
    let directory = world::directory();
    let plugins = plugins.expect("the demo's plugins");
    let (output, printed) = demo(&gateway::built("demo"), plugins, directory.path()).await;
    assert!(output.status.success(), "{printed}");
    assert_eq!(directory.path().read_dir().expect("a directory").count(), 0);

    // Ignore counts, which depend on the timing of each kill. A line that ends in a status code is compared exactly.
    let is_digit = |c: char| c.is_ascii_digit();
    let words = |text: &str| {
        let lines = text.lines().map(|line| match line.ends_with(is_digit) {
            true => line.to_owned(),
            false => line.replace(is_digit, ""),
        });
        lines.collect::<Vec<_>>().join("\n")
    };
    let excerpt = blocks(README, "text")
        .into_iter()
        .find(|block| block.contains("\nOK: "));
    let (excerpt, printed) = (words(excerpt.expect("the demo's lines")), words(&printed));
    let mut rest = printed.lines();
    for line in excerpt.lines() {
        assert!(rest.any(|printed| printed == line), "{line}\n{printed}");
    }
    assert_eq!(rest.next(), None, "the summary is the last line");
}

#[tokio::test]
async fn a_demo_that_gets_a_wrong_answer_fails_and_keeps_its_logs() {
    let directory = world::directory();
    // The demo runs the binaries in its own directory. This wrapper gives the gateway a broken Stripe plugin, so that
    // source responds with 503.
    let prepare = r#"cp "$0/demo" . && ln -s "$0/hookgate-worker" . &&
        printf '#!/bin/sh\nmkdir -p plugins; : >plugins/stripe.wasm; exec "%s/hookgate" "$@"\n' "$0" >hookgate &&
        chmod +x hookgate"#;
    let programs = world::directory();
    let mut shell = Command::new("sh");
    shell.args(["-c", prepare]).current_dir(programs.path());
    let built = gateway::built("demo").with_file_name("");
    assert!(shell.arg(built).status().await.expect("sh runs").success());
    let program = programs.path().join("demo");
    let (output, printed) = demo(&program, "github hmac", directory.path()).await;
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("503  <-- unexpected") && printed.contains("\nFAILED: "),
        "{printed}"
    );
    let (_, kept) = printed
        .split_once("hint: logs and data are in ")
        .expect("a hint");
    let log = std::fs::read_to_string(Path::new(kept.trim_end()).join("log"));
    assert!(log.expect("the gateway's log").contains("stripe"));
}
