//! Tests reloading `hookgate.toml` in a separate worker.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;
use rustix::process::Signal;

use super::*;

async fn until_reload_count(worker: &Worker, result: &str, count: u32) {
    let line = format!("hookgate_worker_reloads_total{{result=\"{result}\"}} {count}\n");
    worker.until_page("/metrics", &line).await;
}

#[tokio::test]
async fn sighup_reloads_the_destinations_and_a_bad_change_keeps_the_old_ones() {
    let site = WorkerSite::new("").await;
    site.edit("[admin]", "[plugins]\nwatch = '0s'\n[admin]");
    site.edit("attempts = 3", "");
    let worker = site.worker("").await;
    site.destination.reject("/acme/orders a0", 503);
    site.consumed.deliver("a0", "a").await;
    site.until_logged("an attempt failed").await;

    site.edit("to = [\"effects\"]", "to = [\"efects\"]");
    worker.signal(Signal::HUP).expect("a signal");
    until_reload_count(&worker, "refused", 1).await;
    assert_contains(
        &worker.admin_page("/metrics").await,
        "hookgate_worker_reload_refused 1",
    );
    for part in ["hookgate.toml:", "did you mean `effects`?"] {
        assert_contains(&site.log(), part);
    }
    site.consumed.deliver("b0", "b").await;
    until("the old route works", async || {
        site.effects_of("b") == ["b0"]
    })
    .await;

    let new_destination = Destination::default();
    let url = format!(
        "http://{}/",
        new_destination.listen().await.expect("a destination")
    );
    site.edit("efects", "effects");
    site.edit(&site.url, &url);
    site.edit("\"3s\"", "\"4s\"");
    worker.signal(Signal::HUP).expect("a signal");
    until_reload_count(&worker, "taken", 1).await;
    site.until_drained().await;
    assert_eq!(new_destination.accepted_events(), ["/acme/orders a0"]);
    site.until_logged("changes in [worker] take effect at the next start")
        .await;
    worker.stop().await;
}

#[tokio::test]
async fn a_changed_file_or_secret_is_reloaded_without_a_signal() {
    let site = WorkerSite::new("").await;
    let write = |text| site.write("header.key", text);
    site.edit("[admin]", "[plugins]\nwatch = '50ms'\n[admin]");
    let worker = site.worker("").await;
    write("first");
    let tenant_config = format!(
        "[tenants.acme.destinations.own]\nurl = '{}'\nallow_private = true\nsecret_headers.x-key = 'file:header.key'\n\
         [[tenants.acme.routes]]\nto = ['own']\n[[routes]]\ntenant = 'other'",
        site.url
    );
    site.edit("[[routes]]", &tenant_config);
    for (count, value) in [(1, "first"), (2, "second")] {
        write(value);
        until_reload_count(&worker, "taken", count).await;
        site.consumed.deliver(value, "a").await;
        site.until_drained().await;
        assert_eq!(
            site.destination.latest_request().expect("a request").0["x-key"],
            value
        );
    }
    assert_eq!(
        run_cli(site.path(), "destinations list", 0).await,
        "acme/own  active\neffects  active\n"
    );
}
