//! Tests `hookgate rejects`. Each rejected delivery can be looked up with its cause, and the output is escaped,
//! redacted and limited in size.

use std::fmt::Write as _;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::crypto::sha256;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use hookgate_tests::{raw, sign};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::setup;

/// This secret has no digits and no long word, so it can be recognized only by its exact value.
const SECRET: &str = "only this test knows it";
const ORDERS_PATH: &str = "/in/acme/orders";

struct Fixture {
    directory: TempDir,
    gateway: Gateway,
}

/// Starts a gateway with the sources `orders` and `broken`, and with `extra_config` added to its configuration.
async fn fixture(extra_config: &str) -> Fixture {
    let limits = "[server]\nmax_body = \"256KiB\"\nbody_timeout = \"1s\"\n";
    let config = setup::base_config().replace("[server]\n", limits)
        + &setup::orders_source("acme", "orders", "SECRET")
        + &setup::orders_source("acme", "broken", "UNSET")
        + extra_config;
    let directory = setup::configured_directory(&config);
    let token = directory.path().join("plugins/token.wasm");
    std::fs::copy(setup::plugin("token"), token).expect("the plugin");
    let gateway = Gateway::serve(directory.path(), &[("SECRET", SECRET)]).await;
    Fixture { directory, gateway }
}

impl Fixture {
    /// Sends a request that must be rejected with `status`, and returns its delivery id.
    async fn assert_rejected(&self, status: u16, request: &[u8]) -> String {
        let response = raw::exchange(self.gateway.ingress, request).await;
        let response = response.expect("a response");
        assert_eq!(response.status, status);
        response.header("hookgate-delivery").expect("an id").into()
    }

    /// Runs `hookgate rejects`, and returns its exit code and all that it prints.
    async fn run(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let mut command = gateway::command(self.directory.path());
        command.arg("rejects").args(arguments);
        command.args(["--admin", &self.gateway.admin.to_string()]);
        let output = command.output().await.expect("it runs");
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(!printed.contains(SECRET), "{printed}");
        (output.status.code(), printed)
    }

    async fn text(&self, arguments: &[&str]) -> String {
        let (code, printed) = self.run(arguments).await;
        assert_eq!(code, Some(0), "{printed}");
        printed
    }

    async fn json(&self, arguments: &[&str]) -> Value {
        let printed = self.text(&[arguments, &["--json"]].concat()).await;
        serde_json::from_str(&printed).expect("JSON")
    }
}

/// Returns a request with the body `body` and a signature that was computed over `signed_body`.
fn signed_request(target: &str, body: &str, signed_body: &str) -> Vec<u8> {
    let signature = sign::hmac_sha256_hex(SECRET, &[signed_body.as_bytes()]);
    let headers = [("X-Orders-Signature", &*signature), ("X-Event", "paid")];
    raw::request("POST", target, &headers, body.as_bytes())
}

#[tokio::test]
async fn a_rejection_is_listed_and_shown_with_its_cause() {
    let fixture = fixture("").await;
    assert_eq!(fixture.text(&["list"]).await, "0 rejections\n");
    let body = r#"{"id": "o-1", "card": "private"}"#;
    let valid_response = raw::exchange(
        fixture.gateway.ingress,
        &signed_request(ORDERS_PATH, body, body),
    )
    .await;
    assert_eq!(valid_response.unwrap().status, 202);
    let request = signed_request(ORDERS_PATH, body, &body.replace(' ', ""));
    let id = fixture.assert_rejected(401, &request).await;
    let listing = fixture.text(&["list"]).await;
    let lines: Vec<_> = listing.lines().collect();
    let row = format!(
        "Z  {id}  acme/orders  401     bad-signature  no signature matches; would fit: with the body's JSON without spaces"
    );
    assert!(lines[1].ends_with(&row), "{listing}");
    assert_eq!(lines[2..], ["1 rejection"]);
    let show_output = fixture
        .text(&["show", &format!(" {} ", id.to_uppercase())])
        .await;
    let digest = HEXLOWER.encode(&sha256(body.as_bytes()));
    for line in [
        "status       401\n",
        "would fit    with the body's JSON without spaces\n",
        "request      POST /in/acme/orders\n",
        &format!("body         32 bytes, SHA-256 {digest}\n"),
        " x-orders-signature: …\n",
        " x-event: paid\n",
    ] {
        assert!(show_output.contains(line), "{line}: {show_output}");
    }
    assert!(!show_output.contains("private"), "{show_output}");
    assert_eq!(fixture.text(&["show"]).await, show_output);
}

#[tokio::test]
async fn every_kind_of_rejection_is_kept_with_the_status_that_its_sender_got() {
    let strict_source =
        setup::orders_source("acme", "strict", "SECRET") + "no_event_id = \"reject\"\n";
    let fixture =
        fixture(&(strict_source + "[queue]\nkind = \"memory\"\nmax_message = \"64KiB\"\n")).await;
    let head = |length: usize| {
        format!("POST {ORDERS_PATH} HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\nabc")
    };
    let large = format!(r#"{{"id":"{}"}}"#, "x".repeat(100 << 10));
    let bodyless = |method, target| raw::request(method, target, &[], b"");
    let cases = [
        (
            bodyless("POST", ORDERS_PATH),
            401,
            "missing-signature",
            "absent",
        ),
        (
            signed_request("/in/acme/strict", "{}", "{}"),
            400,
            "no-event-id",
            "no event id",
        ),
        (
            bodyless("POST", "/prod/in/acme/orders"),
            404,
            "unknown-source",
            "no such",
        ),
        (
            bodyless("DELETE", ORDERS_PATH),
            405,
            "method",
            "the method DELETE",
        ),
        (head(10).into(), 408, "too-slow", "only 3 bytes"),
        (
            head(300_000).into(),
            413,
            "too-large",
            "at least 300000 bytes, but `server.max_body` allows 262144",
        ),
        (
            signed_request(ORDERS_PATH, &large, &large),
            413,
            "too-large",
            "`queue.max_message`",
        ),
        (
            bodyless("POST", "/in/acme/broken"),
            503,
            "source-unavailable",
            "UNSET",
        ),
    ];
    let mut ids = Vec::new();
    for (request, status, kind, reason) in &cases {
        let id = fixture.assert_rejected(*status, request).await;
        let reject = fixture.json(&["show", &id]).await;
        assert_eq!(
            (&reject["status"], &reject["kind"]),
            (&json!(status), &json!(kind))
        );
        assert!(
            reject["reason"].as_str().unwrap().contains(reason),
            "{reject}"
        );
        ids.insert(0, id);
    }
    let page = fixture.json(&["list"]).await;
    let entries = page["rejects"].as_array().unwrap().iter();
    let listed_ids: Vec<_> = entries.map(|entry| &entry["delivery"]).collect();
    assert_eq!(json!(listed_ids), json!(ids));
    assert_listing_filters(&fixture).await;
    let unread_body_output = fixture.text(&["show", &ids[2]]).await;
    assert_contains(&unread_body_output, " 300000 bytes, no digest\n");
    // A large body is hashed only after the response has been sent.
    let digest = HEXLOWER.encode(&sha256(large.as_bytes()));
    until("the digest", async || {
        fixture.json(&["show", &ids[1]]).await["request"]["body_sha256"] == *digest
    })
    .await;
}

/// Checks `rejects list` with filters, once the test above has caused each kind of rejection.
async fn assert_listing_filters(fixture: &Fixture) {
    let not_found_listing = fixture.text(&["list", "--status", "404"]).await;
    let expected_ending =
        "no such source: /prod/in/acme/orders; near: /in/acme/orders\n1 rejection\n";
    assert!(
        not_found_listing.ends_with(expected_ending),
        "{not_found_listing}"
    );
    let truncated_listing = fixture
        .text(&["list", "--source", "/acme/orders", "--limit", "2"])
        .await;
    assert!(
        truncated_listing.ends_with("the newest 2 of 5 rejections; to see all, use `--limit 5`\n"),
        "{truncated_listing}"
    );
}

#[tokio::test]
async fn no_credential_is_stored_from_any_part_of_a_request() {
    let token = "[tenants.acme.sources.token]\nplugin = \"token\"\nsecrets.secret = [\"env:SECRET\"]\n\
                 options.token = \"header:X-Code\"\nrepeat = \"duplicate\"\n";
    let fixture = fixture(token).await;
    let after_word = format!("Token  {SECRET}");
    let headers = [
        ("X-Worded", after_word.as_str()),
        ("Authorization", "hush"),
        ("Cookie", "a=hush"),
        ("Verif-Hash", "hush"),
        ("X-Password", "hush"),
        ("X-Code", "hush"),
        ("X-Renamed", SECRET),
        ("X-Moved", "Bearer hush"),
        ("X-Outdated", "Token hush"),
        ("X-Listed", "user=a; password=hush"),
        ("X-Opaque", "t=1,v1=hush0123456789abcdef"),
        ("X-Original-Uri", "/hooks?code=hush"),
        ("Referer", "https://user:hush@h.test/a"),
        ("User-Agent", "Provider/1.0"),
        ("X-Request-Id", "0123456789abcdef0123"),
    ];
    for (path, status, id) in [
        ("/in/acme/token", 401, "0123456789abcdef0123"),
        ("/in/acme/broken", 503, "…"),
        ("/in/acme/none", 404, "…"),
    ] {
        let request = raw::request("POST", &format!("{path}?hush&a=hush"), &headers, b"hush");
        let delivery = fixture.assert_rejected(status, &request).await;
        let show_output = fixture.text(&["show", &delivery]).await;
        assert_contains(&show_output, &format!("POST {path}?…\n"));
        assert_contains(&show_output, " user-agent: Provider/1.0\n");
        assert_contains(&show_output, &format!(" x-request-id: {id}\n"));
        for (name, _) in headers {
            assert_contains(&show_output, &format!(" {}: ", name.to_lowercase()));
        }
    }
    let listing = fixture.json(&["list"]).await.to_string();
    assert!(
        !listing.contains("hush") && !listing.contains(SECRET),
        "{listing}"
    );
}

#[tokio::test]
async fn text_of_an_unauthenticated_request_is_shown_escaped_and_truncated() {
    // A terminal treats U+009B as the start of a control sequence, and U+202E reverses the text direction.
    const TERMINAL_ESCAPES: &str = "\u{9b}2J\u{202e}";
    let fixture = fixture("").await;
    let long_value = format!("{TERMINAL_ESCAPES}\t{}", "x".repeat(280));
    let names: Vec<_> = (0..90).map(|n| format!("X-Note-{n}")).collect();
    let mut headers = vec![("User-Agent", TERMINAL_ESCAPES)];
    headers.extend(names.iter().map(|name| (&**name, &*long_value)));
    for (path, status) in [(ORDERS_PATH, 401), ("", 404)] {
        let target = format!("{path}/{TERMINAL_ESCAPES}{}", "x".repeat(2000));
        let request = raw::request("POST", &target, &headers, b"{}");
        let id = fixture.assert_rejected(status, &request).await;
        for arguments in [
            &["show", &id][..],
            &["show", &id, "--json"],
            &["list", "--json"],
        ] {
            let printed = fixture.text(arguments).await;
            assert_contains(&printed, r"\u009b2J\u202e");
            assert!(!printed.contains(['\u{9b}', '\u{202e}', '\t']), "{printed}");
        }
        let reject = fixture.json(&["show", &id]).await;
        assert!(reject.to_string().len() < 6000, "{reject}");
        let omitted_headers = &reject["request"]["headers_left_out"];
        assert!(omitted_headers.as_u64().unwrap() > 40, "{reject}");
        let show_output = fixture.text(&["show", &id]).await;
        assert!(
            show_output.ends_with(&format!(" and {omitted_headers} more\n")),
            "{show_output}"
        );
    }
    let listing = fixture.text(&["list"]).await;
    assert_contains(&listing, r"no such source: /\u009b2J\u202e");
}

#[tokio::test]
async fn a_flood_keeps_its_newest_rejections_and_evicts_no_others() {
    let fixture = fixture("").await;
    let rare_rejection = fixture
        .assert_rejected(405, &raw::request("DELETE", ORDERS_PATH, &[], b""))
        .await;
    for round in 0..10 {
        let mut flood = String::new();
        for n in 0..1000 {
            let _ = write!(flood, "GET /in/no-{round}/{n} HTTP/1.1\r\nhost: x\r\n\r\n");
        }
        flood.push_str("GET /last HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        fixture.assert_rejected(404, flood.as_bytes()).await;
    }
    let mut last_id = String::new();
    for _ in 0..200 {
        last_id = fixture
            .assert_rejected(401, &signed_request(ORDERS_PATH, "{ }", "{}"))
            .await;
    }
    let unknown = fixture.json(&["list", "--status", "404"]).await;
    assert_eq!(unknown["total"], 50);
    assert_eq!(unknown["rejects"][1]["request"]["path"], "/in/no-9/999");
    let source_rejects = fixture
        .json(&["list", "--source", "acme/orders", "--limit", "1000"])
        .await;
    let source_rejects = source_rejects["rejects"].as_array().unwrap();
    assert_eq!(source_rejects.len(), 50);
    assert_eq!(
        (
            &source_rejects[0]["delivery"],
            &source_rejects[49]["delivery"]
        ),
        (&json!(last_id), &json!(rare_rejection))
    );
    let diagnosed_entries = source_rejects
        .iter()
        .filter(|entry| entry["explanation"]["would_fit"].is_string());
    assert!(diagnosed_entries.count() >= 10);
    let undiagnosed_entry = source_rejects
        .iter()
        .find(|entry| entry["explanation"].is_null())
        .unwrap();
    let show_output = fixture
        .text(&["show", undiagnosed_entry["delivery"].as_str().unwrap()])
        .await;
    assert_contains(&show_output, "explanation  not diagnosed");
}

#[tokio::test]
async fn rejections_survive_a_reload_and_missing_ones_are_reported() {
    let fixture = fixture("").await;
    let id = fixture
        .assert_rejected(401, &signed_request(ORDERS_PATH, "{}", "[]"))
        .await;
    let config = fixture.directory.path().join("hookgate.toml");
    let renamed_config = std::fs::read_to_string(&config)
        .unwrap()
        .replace(".orders]", ".later]");
    std::fs::write(config, renamed_config).unwrap();
    until("the reload", async || {
        fixture.run(&["list", "--source", "acme/later"]).await == (Some(0), "0 rejections\n".into())
    })
    .await;
    let newest_rejection = fixture.json(&["show", "--source", "acme/orders"]).await;
    assert_eq!(newest_rejection["delivery"], *id);
    assert_eq!(
        fixture.json(&["show", "--source", "orders"]).await,
        newest_rejection
    );
    let unknown_id = "00000000-0000-7000-8000-000000000000";
    for (arguments, code, message) in [
        (
            &["show", unknown_id][..],
            1,
            "no rejection is recorded for that delivery",
        ),
        (&["show", "17"], 2, "not a delivery id"),
        (
            &["show", "--status", "404"],
            1,
            "no record of a matching rejection",
        ),
        (
            &["list", "--source", "acme/missing"],
            1,
            "write the source as TENANT/SOURCE",
        ),
    ] {
        let (exit_code, printed) = fixture.run(arguments).await;
        assert!(
            exit_code == Some(code) && printed.contains(message),
            "{exit_code:?}: {printed}"
        );
    }
}
