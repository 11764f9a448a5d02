//! Tests the `parked` and `replay` commands from the operator's point of view.

use super::*;
use crate::consume::hookgate;

/// Parks the keys `a`, `b` and `c`, with two events each.
async fn site_with_three_parked_keys() -> (WorkerSite, Worker) {
    let site = WorkerSite::new("").await;
    for id in ["a0", "b0", "c0"] {
        site.destination.reject(&format!("{SOURCE}{id}"), 422);
    }
    site.consumed
        .accept(&["a0", "a1", "b0", "b1", "c0", "c1"])
        .await;
    let worker = site.worker("").await;
    site.until_drained().await;
    (site, worker)
}

/// Runs each command and checks its exit code and that its output contains the expected text.
async fn expect(site: &WorkerSite, steps: &[(&str, i32, &str)]) {
    for (arguments, code, expected) in steps {
        let output = run_cli(site.path(), arguments, *code).await;
        assert!(output.contains(expected), "{arguments}: {output}");
    }
}

#[tokio::test]
async fn list_and_show_report_the_same_whether_the_worker_runs_or_not() {
    let (site, worker) = site_with_three_parked_keys().await;
    let steps = [
        (
            "parked list --limit 2",
            0,
            "2 keys; the next page: --after 'acme.orders.b'\n",
        ),
        (
            "parked list --after acme.orders.b",
            0,
            "acme.orders.c  parked  2  /acme/orders  hmac.event  c0  effects  422 Unprocessable Entity\n1 key\n",
        ),
        ("parked list --until 1h", 0, "0 keys"),
        ("parked list --since soon", 2, "or an age as 7d"),
        ("parked show --events 1", 0, "1 more event: see them with"),
        (
            "parked show --id b0",
            0,
            "  failed at    effects\n  error        422 Unprocessable Entity\n  attempts     1, first 20",
        ),
        ("parked show --id b1", 0, "    {\n      \"id\": \"b1\",\n"),
        ("parked show --id b1", 0, "  headers      "),
        (
            "parked drop --all --dry-run",
            0,
            "3 keys; dry run: 6 events would be removed",
        ),
        (
            "parked retry --total-rate 0 --since 1h --dry-run",
            0,
            "6 events would be retried",
        ),
        ("parked audit", 0, "0 records"),
    ];
    expect(&site, &steps).await;
    worker.kill().await.unwrap();
    expect(&site, &steps).await;
    let long_reason_command = format!("parked drop --all --reason {}", "x".repeat(1001));
    let steps = [
        ("parked retry --wait --all", 1, "no worker is running here"),
        (&long_reason_command, 2, "must not exceed 1000 bytes"),
        (
            "parked skip --key acme.orders.a --who ann --reason spam",
            0,
            "1 key, changed",
        ),
        (
            "parked skip --key acme.orders.a",
            1,
            "the first event of acme.orders.a is a1",
        ),
        ("parked stop --all", 0, "1 key, changed"),
        (
            "parked audit",
            0,
            "skip by ann\n  reason       spam\n  keys         acme.orders.a\n  removed      a0\n2 records",
        ),
    ];
    expect(&site, &steps).await;
}

#[tokio::test]
async fn replay_waits_for_its_keys_and_names_those_that_fail_again() {
    let (site, _worker) = site_with_three_parked_keys().await;
    site.destination.recover();
    site.reject("b1", 404);
    let steps = [
        ("parked retry --wait", 1, "no key is selected"),
        (
            "parked retry --wait --key acme.orders.c",
            0,
            "1 of 1 key unparked",
        ),
        (
            "parked retry --wait --source acme/orders --total-rate 20",
            1,
            "b1  effects  404 Not Found\n1 of 2 keys unparked",
        ),
    ];
    expect(&site, &steps).await;
    assert_eq!(site.destination.calls(), 5);
    let record = &site.json("parked audit").await["records"][0];
    assert_eq!(
        (&record["what"], &record["rate"]),
        (&"replay".into(), &20.into())
    );
}

#[tokio::test]
async fn replay_follows_more_than_one_page_of_keys() {
    let site = WorkerSite::new("").await;
    for id in numbered_ids("k", 230) {
        site.destination.reject(&format!("{SOURCE}{id}"), 422);
        assert_eq!(site.consumed.deliver(&id, &id).await, 202);
    }
    let _worker = site.worker("").await;
    site.until_drained().await;
    assert_eq!(
        site.json("parked list").await["keys"]
            .as_array()
            .unwrap()
            .len(),
        230
    );
    site.destination.recover();
    site.reject("k99", 422);
    let steps = [
        ("parked list", 0, "\n100 keys; the next page"),
        ("parked list --limit 150", 0, "\n150 keys; the next page"),
        ("parked retry --wait --all", 1, "229 of 230 keys unparked"),
    ];
    expect(&site, &steps).await;
    assert_eq!(site.destination.calls(), 229);
}

#[tokio::test]
async fn no_command_prints_a_senders_terminal_escape_sequences() {
    let site = WorkerSite::new("").await;
    site.edit("[[routes]]", "[[routes]]\nsource = 'another'");
    let is_harmless = |output: String| {
        assert!(output.contains(r"\u202e"), "{output:?}");
        assert!(
            output
                .bytes()
                .all(|byte| matches!(byte, b'\n' | b' '..=b'~')),
            "{output:?}"
        );
    };
    assert_eq!(
        site.consumed
            .deliver_with_note("a\u{202e}", "a", "\u{9b}2J\u{7f}")
            .await,
        202
    );
    assert_eq!(
        site.consumed
            .deliver_with_note("b", "b", "\u{1b}]0;title\u{7}\r\0")
            .await,
        202
    );
    for arguments in ["list", "list --json", "show 1"] {
        let arguments = format!("events {arguments} --admin {}", site.consumed.gateway.admin);
        is_harmless(hookgate(&site.consumed.directory, &arguments).await.1);
    }
    let _worker = site.worker("").await;
    site.until_drained().await;
    expect(
        &site,
        &[("parked show", 0, r"\u001b]0;title\u0007\u000d\u0000")],
    )
    .await;
    for arguments in [
        "list",
        "show",
        "show --json",
        "drop --all --who \u{1b}c",
        "audit",
        "audit --json",
    ] {
        is_harmless(run_cli(site.path(), &format!("parked {arguments}"), 0).await);
    }
}

#[tokio::test]
async fn a_damaged_page_is_reported_as_an_error() {
    let (site, worker) = site_with_three_parked_keys().await;
    worker.terminate().await.unwrap();
    let path = site.path().join("parking/parking.redb");
    let file_bytes = std::fs::read(&path).unwrap();
    let mut reported_count = 0;
    for start in (4096..file_bytes.len())
        .step_by(4096)
        .filter(|start| file_bytes[*start] != 0)
    {
        let mut damaged_bytes = file_bytes.clone();
        damaged_bytes[start] = 0x77;
        std::fs::write(&path, damaged_bytes).unwrap();
        let output = site
            .command("parked show --key acme.orders.a")
            .output()
            .await
            .unwrap();
        if !output.status.success() {
            assert!(
                output
                    .stderr
                    .starts_with(b"error: the parking database is damaged"),
                "{output:?}"
            );
            reported_count += 1;
        }
    }
    assert!(reported_count > 0);
}
