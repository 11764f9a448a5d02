//! Tests the vector runner with an in-process plugin that returns a fixed verdict and records its inputs.

use std::collections::BTreeMap;

use hookgate_ingest::testing::FakePlugin;
use hookgate_message::Response;
use hookgate_plugin_host::PluginFault;
use hookgate_plugin_host::delivery::{Event, RejectKind, Rejection, Verdict};

use super::*;

/// Returns a plugin that produces the same result for every delivery.
fn plugin_returning(verdict: Result<Verdict, PluginFault>) -> FakePlugin {
    let json = r#"{"v":1,"name":"fixed","version":"1","schemes":["fixed"],"secrets":[
            {"name":"first","kind":"mac","form":"hex"},
            {"name":"second","kind":"mac"},
            {"name":"key","kind":"public-key"}]}"#;
    FakePlugin::with_manifest(json, verdict)
}

fn run_one(plugin: &FakePlugin, vector: &str, presets: &str) -> VectorResult {
    let vectors: Vec<Vector> = serde_json::from_str(&format!("[{vector}]")).unwrap();
    let presets = serde_json::from_str(presets).unwrap();
    run(plugin, &vectors, &presets).lines.remove(0)
}

fn accept(id: &str, signed_at: u64) -> Verdict {
    Verdict::Accept(Event {
        id: Some(id.into()),
        signed_at: Some(signed_at),
        ..Event::default()
    })
}

fn reject() -> Verdict {
    let rejection = Rejection::new(RejectKind::BadSignature, "no");
    Verdict::Reject(rejection)
}

fn respond(body: &str) -> Verdict {
    Verdict::Respond(Response {
        status: Some(200),
        headers: Vec::new(),
        body: body.to_owned().into(),
    })
}

fn vector(expect: &str, extra: &str) -> String {
    format!(r#"{{"provider":"p","scheme":"fixed","expect":"{expect}"{extra}}}"#)
}

/// Runs one vector, and returns whether it passed and the description of the result.
fn outcome(verdict: Verdict, expect: &str, extra: &str) -> (bool, String) {
    outcome_of(Ok(verdict), expect, extra)
}

fn outcome_of(verdict: Result<Verdict, PluginFault>, expect: &str, extra: &str) -> (bool, String) {
    let line = run_one(&plugin_returning(verdict), &vector(expect, extra), "{}");
    (line.passed, line.description)
}

fn passed(description: &str) -> (bool, String) {
    (true, description.into())
}

fn failed(description: &str) -> (bool, String) {
    (false, description.into())
}

#[test]
fn a_valid_delivery_passes_when_it_is_accepted_with_its_id() {
    let id = r#","event_id":"e1""#;
    assert_eq!(outcome(accept("e1", 0), "valid", id), passed("accepted e1"));
    assert_eq!(
        outcome(accept("e2", 0), "valid", id),
        failed("accepted e2; the id should have been e1")
    );
    assert_eq!(
        outcome(reject(), "valid", ""),
        failed("rejected as bad-signature: no; the request should have been accepted")
    );
}

#[test]
fn an_invalid_vector_passes_on_a_rejection_but_not_on_a_plugin_fault() {
    assert_eq!(
        outcome(reject(), "invalid", ""),
        passed("rejected as bad-signature: no")
    );
    assert_eq!(
        outcome(accept("e1", 0), "invalid", ""),
        failed("accepted e1; the request should have been rejected")
    );
    let fault = PluginFault::OutOfFuel { limit: 1 };
    assert_eq!(
        outcome_of(Err(fault), "invalid", ""),
        failed("the plugin used up its fuel of 1 units")
    );
}

#[test]
fn signed_times_are_checked_only_against_the_vector_clock() {
    let outcome_at = |signed_at| {
        outcome(
            accept("e1", signed_at),
            "invalid",
            r#","timestamp_now":1000"#,
        )
    };
    assert!(!outcome_at(700_000).0);
    assert_eq!(
        outcome_at(699_999),
        passed("rejected as stale: signed 300 s ago")
    );
    assert!(!outcome_at(1_300_000).0);
    assert_eq!(
        outcome_at(1_300_001),
        passed("rejected as stale: signed 300 s ahead")
    );
    assert_eq!(outcome(accept("e1", 0), "valid", ""), passed("accepted e1"));
}

#[test]
fn a_handshake_passes_when_the_response_matches_exactly() {
    let handshake = r#","kind":"handshake","expected_response":"yes""#;
    assert_eq!(
        outcome(respond("yes"), "valid", handshake),
        passed("responded with 3 bytes")
    );
    assert_eq!(
        outcome(respond("no"), "valid", handshake),
        failed("responded with 2 bytes; the response should have been yes")
    );
    assert!(!outcome(accept("e1", 0), "valid", handshake).0);
    assert!(outcome(respond("hello"), "valid", "").0);
    assert!(!outcome(respond("hello"), "valid", r#","event_id":"e1""#).0);
}

#[test]
fn the_source_setup_combines_the_vector_with_the_most_specific_preset() {
    let plugin = plugin_returning(Ok(accept("e1", 0)));
    let extra_fields = r#","method":"GET","url":"https://h.example/a/b?c=d?e","timestamp_now":7,
        "headers":{"X-A":"1","x-a":"2"},"sig_header":"X-Sig","body":"{}",
        "secrets":["first key of the source","second key of the source"],"public_key":"PUBLIC"}"#;
    let extra_fields = extra_fields.replace("PUBLIC", "an Ed25519 key that is 32 bytes!");
    let presets = r#"{"fixed/p":{"options":{"id":"json:/id","depth":2},"key_forms":{"first":"raw"}},
        "fixed":{"options":{"id":"wrong"}}}"#;
    let line = run_one(
        &plugin,
        &vector("valid", extra_fields.trim_end_matches('}')),
        presets,
    );
    assert!(line.passed, "{line}");
    let (delivery, setup) = plugin.calls().pop().unwrap();
    assert_eq!(setup.public_url.as_deref(), Some("https://h.example/a/b"));
    assert_eq!(
        delivery.external_url("https://h.example/a/b"),
        "https://h.example/a/b?c=d?e"
    );
    assert_eq!(delivery.target, "/a/b?c=d?e");
    assert_eq!(
        (&*delivery.body, delivery.received_at),
        (b"{}".as_slice(), 7_000)
    );
    let values: Vec<_> = delivery.headers.get_all("x-a").iter().collect();
    assert_eq!(values, ["1", "2"]);
    let options: Vec<_> = setup
        .options
        .iter()
        .map(|(n, v)| format!("{n}={v}"))
        .collect();
    assert_eq!(options, ["depth=2", "header=X-Sig", "id=json:/id"]);
    assert_eq!(setup.keys.get("first").unwrap().len(), 2);
    assert_eq!(setup.keys.public_keys("key").unwrap().len(), 1);
    assert_eq!(setup.keys.get("second").map(<[_]>::len), Some(0));
}

#[test]
fn weak_and_empty_keys_are_noted_and_a_secret_that_is_not_a_key_fails() {
    let weak_key_outcome = outcome(reject(), "invalid", r#","secrets":["00ff"]"#);
    assert_eq!(
        weak_key_outcome,
        passed("rejected as bad-signature: no; the key is weak (2 bytes)")
    );
    let empty_key_outcome = outcome(reject(), "invalid", r#","secrets":[""]"#);
    let expected_note =
        "rejected as bad-signature: no; the empty key was replaced with another key";
    assert_eq!(empty_key_outcome, passed(expected_note));
    let no_key = outcome(reject(), "invalid", r#","secrets":["not hexadecimal"]"#);
    let reason = "the vector's secret is not a valid key: the value is not hexadecimal, which its key form requires";
    assert_eq!(no_key, failed(reason));
}

#[test]
fn an_invalid_vector_does_not_pass_if_it_is_rejected_for_a_missing_option() {
    let mut plugin = plugin_returning(Ok(reject()));
    let option_json = r#"{"name":"header","required":true}"#;
    plugin.manifest.options = vec![serde_json::from_str(option_json).unwrap()];
    let line = run_one(&plugin, &vector("invalid", ""), "{}");
    assert!(!line.passed);
    let reason = "the vector's source has no option \"header\", which the manifest requires";
    assert_eq!(line.description, reason);
    assert!(
        run_one(
            &plugin,
            &vector("invalid", r#","sig_header":"X-Sig""#),
            "{}"
        )
        .passed
    );
}

#[test]
fn a_vector_body_can_be_text_base64_or_repeated_text() {
    let body = |extra: &str| {
        let vector = serde_json::from_str::<Vector>(&vector("valid", extra));
        vector
            .map(|vector| vector.body)
            .map_err(|error| error.to_string())
    };
    assert_eq!(body("").unwrap(), "");
    assert_eq!(body(r#","body":"\u00e9""#).unwrap(), "é");
    assert_eq!(
        body(r#","body_base64":"/wA=""#).unwrap(),
        b"\xff\0".as_slice()
    );
    assert_eq!(
        body(r#","body_repeat":{"text":"ab","times":3}"#).unwrap(),
        "ababab"
    );
    assert!(
        body(r#","body":"","body_base64":"""#)
            .unwrap_err()
            .contains("more than one")
    );
    assert!(
        body(r#","body_base64":"/""#)
            .unwrap_err()
            .contains("`body_base64`")
    );
}

#[test]
fn vectors_of_other_schemes_are_counted_and_an_empty_run_fails() {
    let other_scheme_vector = r#"{"provider":"p","scheme":"other","expect":"valid"}"#;
    let vectors: Vec<Vector> =
        serde_json::from_str(&format!("[{other_scheme_vector},{other_scheme_vector}]")).unwrap();
    let report = run(
        &plugin_returning(Ok(reject())),
        &vectors,
        &OptionsFile::default(),
    );
    assert_eq!(report.skipped, BTreeMap::from([("other".to_owned(), 2)]));
    assert!(report.lines.is_empty() && !report.is_success());
}
