//! Tests how secrets are read, and that no report or `Debug` output reveals one.

use super::*;

#[test]
fn a_variable_that_is_not_set_is_reported_by_name() {
    insta::assert_snapshot!(secret_from("env:ABSENT").report());
}

#[test]
fn invalid_keys_are_reported_with_the_reason() {
    let source = |name: &str| {
        format!(
            "[tenants.acme.sources.{name}]\nplugin = \"github\"\n\
             secrets.secret = [\"env:GOOD\", \"env:{name}\"]\n"
        )
    };
    let text = ["empty", "unexpanded", "short"].map(source).concat();
    let world = World::with_config(&text)
        .variable("empty", "")
        .variable("unexpanded", "${GITHUB_WEBHOOK_SECRET}")
        .variable("short", "hunter2");
    insta::assert_snapshot!(world.report());
}

#[test]
fn a_secret_file_that_is_missing_is_reported_with_its_path() {
    insta::assert_snapshot!(secret_from("file:secrets/github").report());
}

/// Returns a configuration with one source whose plugin accepts either a secret or a public key.
fn secret_or_key_world(lines: &str) -> World {
    let text = format!("[tenants.a.sources.s]\nplugin = \"either\"\n{lines}\n");
    World::with_config(&text)
}

#[test]
fn any_one_of_the_optional_secrets_is_required() {
    let report = secret_or_key_world("").report();
    let message =
        "tenants.a.sources.s.secrets: the plugin `either` needs at least one of `secret`, `key`";
    assert!(report.contains(message), "{report}");
    let key = "whpk_1SiA4o9hyqTCpIqC5V9HUakiiaeACeqfZTInDBbOir4=";
    let world = secret_or_key_world("secrets.key = [\"env:PUBLIC\"]").variable("PUBLIC", key);
    let tenants = world.tenants();
    let source = tenants.find("a", "s").unwrap();
    let keys = &source.state.as_ref().unwrap().setup.keys;
    assert_eq!(keys.public_keys("key").unwrap().len(), 1);
    assert_eq!(
        keys.get("secret").map(<[_]>::len),
        Some(0),
        "known, but empty"
    );
}

#[test]
fn a_public_key_that_is_invalid_is_reported_with_the_reason_and_never_shown() {
    let cases = [
        ("whpk_c2hvcnQ=", "the 5 bytes are not a public key"),
        (
            "whpk_not base64",
            "the value is not base64, which its key form requires",
        ),
        (
            "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEf83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEXH8UTNG72bfocs3+257rn0s2ldbqkLJK2KRiMohYjlrQ==",
            "the key is for ECDSA P-256, but the plugin verifies with Ed25519",
        ),
    ];
    for (value, reason) in cases {
        let world = secret_or_key_world("secrets.key = [\"env:PUBLIC\"]").variable("PUBLIC", value);
        let report = world.report();
        assert!(
            report.contains(&format!("env:PUBLIC cannot be a key: {reason}")),
            "{report}"
        );
        assert!(!report.contains(value), "{report}");
    }
}

#[test]
fn a_secret_in_the_wrong_place_is_never_echoed() {
    for lines in [
        "secrets.secret = [\"KEY\"]",
        "secrets.secret = [\"file\", \"KEY\"]",
        "secrets.secret = \"KEY\"",
        "secrets = \"KEY\"",
        "secrets = \"KEY, expected a map\"",
        "secrets = [\"KEY\"]",
        "secrets.secret = { value = \"KEY\" }",
        "key_forms.secret = \"KEY\"",
        "ordering = \"KEY\"",
        "allow_weak_key = \"KEY\"",
        "secrets.secret = KEY",
    ] {
        let text =
            format!("[tenants.a.sources.s]\nplugin = \"github\"\n{lines}\n").replace("KEY", KEY);
        let problems = World::with_config(&text).load().unwrap_err();
        let output = format!("{problems} {problems:?}");
        assert!(!output.contains("horse"), "{output}");
    }
}

#[test]
fn loaded_secrets_never_appear_in_debug_output_or_problems() {
    let world = github_world("key_forms.secret = \"hex\"");
    let loaded_config = world.load().unwrap();
    let (tenants, problems) =
        loaded_config.tenants(&Catalogue, &world, &Telemetry::default(), None);
    let reason = &tenants
        .find("acme", "gh")
        .unwrap()
        .state
        .as_ref()
        .err()
        .unwrap()
        .reason;
    let output = format!("{loaded_config:?} {problems} {problems:?} {reason}");
    assert!(
        reason.contains("not hexadecimal") && !output.contains("horse"),
        "{output}"
    );
}

#[test]
fn one_newline_at_a_secret_files_end_is_dropped() {
    // A leftover newline makes the value invalid hexadecimal, so the source works only if no newline remains.
    let source = |file: &str| {
        format!(
            "[tenants.a.sources.{file}]\nplugin = \"github\"\nkey_forms.secret = \"hex\"\n\
             secrets.secret = [\"file:{file}\"]\n"
        )
    };
    let hex_key = "00112233445566778899aabbccddeeff";
    let tenants = World::with_config(&["none", "one", "crlf", "two"].map(source).concat())
        .file("none", hex_key)
        .file("one", &format!("{hex_key}\n"))
        .file("crlf", &format!("{hex_key}\r\n"))
        .file("two", &format!("{hex_key}\n\n"))
        .tenants();
    let is_available = |source: &str| tenants.find("a", source).unwrap().state.is_ok();
    assert_eq!(
        ["none", "one", "crlf", "two"].map(is_available),
        [true, true, true, false]
    );
}

#[test]
fn every_active_value_of_a_secret_becomes_a_key() {
    let world = github_world("secrets.other = []").file("old", KEY);
    assert!(
        world.load().is_err(),
        "a secret without values is a mistake"
    );
    let world = World::with_config(
        "[tenants.a.sources.s]\nplugin = \"github\"\nsecrets.secret = [\"env:GOOD\", \"file:old\"]\n",
    )
    .file("old", KEY);
    let tenants = world.tenants();
    let ready_source = tenants.find("a", "s").unwrap().state.as_ref().ok().unwrap();
    assert_eq!(ready_source.setup.keys.get("secret").unwrap().len(), 2);
    assert_eq!(ready_source.signature_headers, ["x-hub-signature-256"]);
    assert_eq!(ready_source.setup.label, "/a/s");
}

/// The secret is given as an enum value and contains the backticks with which serde quotes names in its errors.
#[test]
fn a_misplaced_secret_is_not_printed_whatever_characters_it_contains() {
    for secret in [
        "a`hush`b`hush`",
        "`, expected one of `hush`",
        "hush`",
        "`hush",
    ] {
        for key in ["ordering", "key_forms.secret", "in_flight"] {
            let report = github_world(&format!("{key} = \"{secret}\"")).report();
            assert!(report.contains("error"), "{key} = {secret}: {report}");
            assert!(!report.contains("hush"), "{key} = {secret}: {report}");
        }
    }
}
