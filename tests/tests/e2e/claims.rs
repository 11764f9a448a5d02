//! Tests `hookgate claims` against a gateway with the embedded store.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::sign;
use tempfile::TempDir;

use crate::setup::{self, SECRET};

/// A gateway with the source `acme/github`.
struct GithubGateway {
    gateway: Gateway,
    directory: TempDir,
}

impl GithubGateway {
    async fn start() -> Self {
        let config = setup::base_config() + &setup::github_source("acme", "SECRET");
        let directory = setup::configured_directory(&config);
        let gateway = setup::serve(directory.path()).await;
        // The command reads the admin listener's port from its configuration.
        let admin = format!("[admin]\nlisten = \"{}\"", gateway.admin);
        let config = config.replace("[admin]\nlisten = \"127.0.0.1:0\"", &admin);
        std::fs::write(directory.path().join("command.toml"), config).expect("a file");
        Self { gateway, directory }
    }

    async fn accept(&self, id: &str, body: &str) {
        let delivery = sign::github("acme/github", SECRET, id, body);
        let response = self.gateway.send(&delivery).await;
        assert_eq!(response.status, 202, "{id}");
    }

    /// Returns the exit code, standard output and standard error of a `claims` subcommand.
    async fn claims(&self, arguments: &[&str]) -> (Option<i32>, String, String) {
        let mut command = gateway::command(self.directory.path());
        command.arg("claims").args(arguments).env("SECRET", SECRET);
        command.args(["--config", "command.toml"]);
        let output = cli::run_within(DEADLINE, &mut command).await;
        (output.code, output.stdout, output.stderr)
    }
}

#[tokio::test]
async fn a_claim_is_found_by_the_delivery_id_of_github() {
    let fixture = GithubGateway::start().await;
    fixture.accept("d-1", r#"{"n":1}"#).await;
    let (code, out, err) = fixture.claims(&["show", "acme/github/d-1"]).await;
    assert_eq!(code, Some(0), "{err}");
    assert_contains(&out, "its message was sent to the queue");
    let (_, _, err) = fixture.claims(&["show", "acme/github/d-2"]).await;
    assert_contains(&err, "nothing is known");

    fixture.accept("d-1", r#"{"n":2}"#).await;
    let (code, _, err) = fixture.claims(&["forget", "acme/github/d-1"]).await;
    assert_eq!((code, err.matches("d-1~").count()), (Some(1), 2), "{err}");
}

#[tokio::test]
async fn many_claims_are_forgotten_even_if_one_is_unknown() {
    const FORGET_OUTPUT: &str =
        "forgotten: the next delivery of the event is sent as generation 1\n";
    let fixture = GithubGateway::start().await;
    for id in ["a", "b", "c"] {
        fixture.accept(id, "{}").await;
    }
    let (code, out, err) = fixture.claims(&["forget", "acme/github/a", "acme"]).await;
    assert_eq!((code, out.as_str()), (Some(1), ""), "{err}");
    let (code, out, err) = fixture.claims(&["forget", "acme/github/a"]).await;
    assert_eq!((code, out.as_str()), (Some(0), FORGET_OUTPUT), "{err}");

    let forget_arguments = ["forget", "acme/github/b", "acme/github/x", "acme/github/c"];
    let (code, out, err) = fixture.claims(&forget_arguments).await;
    assert_eq!(code, Some(1));
    assert_eq!(
        out,
        format!("acme/github/b: {FORGET_OUTPUT}acme/github/c: {FORGET_OUTPUT}")
    );
    assert!(err.starts_with("error: acme/github/x: nothing"), "{err}");
    for id in ["a", "b", "c"] {
        fixture.accept(id, "{}").await;
    }
}
