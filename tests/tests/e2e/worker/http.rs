//! Tests delivery to HTTP applications. This file contains the shared setup.

mod credentials;
mod forwarding;
mod transport;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::http_server::{MockServer, RecordedRequest};
use hookgate_tests::poll::until;

use super::*;

impl WorkerSite {
    /// Sends the site's events to `/hooks` of `application`, with `settings` added to the destination.
    fn deliver_to(&self, application: &MockServer, settings: &str) {
        let url = format!("http://{}/hooks\"\n{settings}", application.address);
        self.edit(&format!("{}\"", self.url), &url);
    }
}

/// A directory for a worker configuration with one destination, which `destinations test` calls.
struct DestinationTest {
    site: Site,
}

impl DestinationTest {
    fn new() -> Self {
        Self {
            site: Site::for_worker(setup::directory(), &[]),
        }
    }

    /// Runs a command with this destination, and returns all that it printed, starting with its exit code.
    async fn run(
        &self,
        arguments: &str,
        destination: &str,
        environment: &[(&str, &str)],
    ) -> String {
        self.site.write(
            "hookgate.toml",
            format!("[[routes]]\nto = ['app']\n[destinations.app]\n{destination}\n"),
        );
        let mut command = self.site.command(arguments);
        command.envs(environment.iter().copied());
        let output = cli::run(&mut command).await;
        format!("exit {}\n{}", output.code.unwrap(), output.text())
    }

    /// Tests a destination that allows private addresses, and expects this exit code and text.
    async fn expect(&self, url: &str, settings: &str, code: i32, text: &str) -> String {
        let destination = format!("url = '{url}'\nallow_private = true\n{settings}");
        let printed = self.run("destinations test app", &destination, &[]).await;
        assert!(
            printed.starts_with(&format!("exit {code}\n")) && printed.contains(text),
            "{text}: {printed}"
        );
        printed
    }
}

#[tokio::test]
async fn the_test_command_sends_a_signed_sample_and_explains_each_failure() {
    let destination_test = DestinationTest::new();
    let application = MockServer::with_status(204).await.unwrap();
    destination_test
        .site
        .write("app.key", "whsec_MDEyMzQ1Njc4OWFiY2RlZg==\r\n");
    let url = format!("http://{}/hooks?code=hidden", application.address);
    let printed = destination_test
        .expect(&url, "secrets = ['file:app.key']", 0, "ok: 204 No Content")
        .await;
    assert!(!printed.contains("hidden"), "{printed}");
    let sample = &application.requests()[0];
    assert_eq!(sample.header("ce-type"), "hookgate.test");
    assert!(sample.header("webhook-signature").starts_with("v1,"));

    for (status, expected) in [
        (401, "authentication failed: 401"),
        (301, "redirects are not followed"),
        (404, "check the path"),
        (410, "would park the event's key"),
        (422, "would park the event's key"),
        (503, "would retry the event"),
    ] {
        let address = MockServer::with_status(status).await.unwrap().address;
        destination_test
            .expect(&format!("http://{address}/"), "", 1, expected)
            .await;
    }
    let unresponsive_address = MockServer::start(|_| None).await.unwrap().address;
    for (url, expected) in [
        (
            format!("http://{unresponsive_address}/"),
            "the request timed out",
        ),
        (
            format!("http://127.0.0.1:{}/", port()),
            "the connection failed",
        ),
        (format!("https://{}/", application.address), "TLS failed"),
        // The resolver rejects a label of this length without asking a server.
        (
            format!("http://{}.invalid/", "a".repeat(64)),
            "the DNS lookup failed",
        ),
    ] {
        let timeout = if url.contains(&unresponsive_address.to_string()) {
            "timeout = '100ms'"
        } else {
            ""
        };
        destination_test.expect(&url, timeout, 1, expected).await;
    }
    let unknown_name_output = destination_test
        .run(
            "destinations test apq",
            &format!("url = '{url}'\nallow_private = true"),
            &[],
        )
        .await;
    assert_contains(&unknown_name_output, "did you mean `app`?");
}

#[tokio::test]
async fn a_deployment_that_responds_with_404_parks_nothing() {
    let site = WorkerSite::new("").await;
    let ids = ["a0", "b0", "a1"];
    site.edit("attempts = 3", "");
    for id in ids {
        site.destination.reject(&format!("{SOURCE}{id}"), 404);
    }
    site.consumed.accept(&ids).await;
    let worker = site.worker("").await;
    until("the circuit is probed", async || {
        site.log().matches("an attempt failed").count() >= 12
    })
    .await;
    site.destination.recover();
    site.until_drained().await;
    assert_eq!(
        (site.effects_of("a"), site.effects_of("b")),
        (numbered_ids("a", 2), numbered_ids("b", 1))
    );
    assert!(!site.log().contains("\"attempts\":1"), "{}", site.log());
    let metrics = worker.admin_page("/metrics").await;
    assert_contains(
        &metrics,
        "http_failures_total{destination=\"effects\",cause=\"status\"}",
    );
}

#[tokio::test]
async fn the_age_of_a_failing_event_survives_a_crash_in_each_store() {
    for parking in [Parking::File, Parking::Table, Parking::Database] {
        let site = WorkerSite::with_parking(parking, "").await;
        site.edit("attempts = 3", "max_age = '2m'");
        site.edit("allow_private", "breaker_failures = 1000\nallow_private");
        site.reject("a0", 503);
        site.consumed.accept(&["a0"]).await;
        let worker = site.worker("").await;
        let failures = || site.log().matches("an attempt failed").count();
        until("two attempts fail", async || failures() >= 2).await;
        // The age is stored once the event has moved to the backlog.
        tokio::time::sleep(std::time::Duration::from_millis(1500)).await;
        let failures_before = failures();
        until("the age is stored", async || {
            failures() >= failures_before + 3
        })
        .await;
        worker.kill().await.unwrap();
        let failed_before = failures();
        site.edit("'2m'", "'1s'");
        let _worker = site.worker("").await;
        site.until_drained().await;
        let listing = site.json("parked list").await.to_string();
        assert_contains(&listing, "still failing after 1s");
        assert_eq!(failures(), failed_before + 1, "{parking:?}");
    }
}
