//! Runs the `plugin` commands on temporary files and checks their output.

use std::fs;

use hookgate_test_guests::{ACCEPT, Guest};

use super::*;

const MANIFEST: &str = r#"{"v":1,"name":"acme","version":"1.2.0","documentation":"https://acme.example/hooks",
    "schemes":["acme","acme-v2"],"signature_header":"X-Acme-Signature","timeout_ms":5000,
    "first_retry_ms":1000,"retry_window_s":3600,"max_attempts":9,"retries_on":["5xx","429"],
    "accepted_status":200,"id_stable":true,"every_delivery_has_id":true,"signed_time":"attempt",
    "key_hosts":["keys.acme.example"],"needs_public_url":true,
    "secrets":[{"name":"secret","kind":"mac","form":"hex","description":"From the console."},
        {"name":"key","kind":"public-key","required":false}],
    "options":[{"name":"header","required":true,"description":"Which header."},
        {"name":"unit","default":"s"},{"name":"id"}],
    "later":true,"sooner":[]}"#;

/// Runs a command and returns its result, standard output and standard error.
fn run_command(command: PluginCommand) -> (Result<CommandOutcome, String>, String, String) {
    let mut out = Vec::new();
    let mut err = Vec::new();
    let outcome =
        run(command, &mut json!({}), &mut out, &mut err).map_err(|error| error.to_string());
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (outcome, text(out), text(err))
}

/// Returns a directory with a plugin that accepts everything, and a file of vectors.
fn plugin_directory(vectors: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let plugin = Guest::new(ACCEPT).manifest(MANIFEST).wasm();
    fs::write(directory.path().join("acme.wasm"), plugin).unwrap();
    fs::write(directory.path().join("vectors.json"), vectors).unwrap();
    directory
}

fn test_with(vectors: &str) -> (Result<CommandOutcome, String>, String) {
    let directory = plugin_directory(vectors);
    let (finding, out, _) = run_command(PluginCommand::Test {
        json: false,
        config: ConfigFile {
            config: "hookgate.toml".into(),
        },
        file: directory.path().join("acme.wasm"),
        upon: BasePluginArgs::default(),
        vectors: Some(directory.path().join("vectors.json")),
        examples: None,
        options: None,
        explain: false,
        limits: RuntimeLimits::default(),
    });
    let prefix = format!("{}/", directory.path().display());
    (finding.map_err(|error| error.replace(&prefix, "")), out)
}

fn vector_json(scheme: &str, expect: &str) -> String {
    let id = r#""headers":{"X-Id":"evt_1"},"event_id":"evt_1","sig_header":"X-Sig""#;
    format!(r#"{{"provider":"acme","scheme":"{scheme}",{id},"expect":"{expect}"}}"#)
}

#[test]
fn inspect_shows_the_manifest_and_warns_of_keys_that_are_not_known() {
    let directory = plugin_directory("[]");
    let file = directory.path().join("acme.wasm");
    let (finding, out, err) = run_command(PluginCommand::Inspect {
        json: false,
        file,
        upon: BasePluginArgs::default(),
        limits: RuntimeLimits::default(),
    });
    assert_eq!(finding, Ok(CommandOutcome::Good));
    assert_eq!(
        err,
        "warning: this gateway does not recognize these manifest keys: later, sooner\n"
    );
    insta::assert_snapshot!(out);
}

#[test]
fn plugin_test_prints_a_line_for_each_vector_and_then_the_totals() {
    let vectors = [
        vector_json("acme", "valid"),
        vector_json("other", "valid"),
        vector_json("acme-v2", "invalid"),
    ];
    let (finding, out) = test_with(&format!("[{}]", vectors.join(",")));
    assert_eq!(finding, Ok(CommandOutcome::Bad));
    assert_eq!(
        out,
        "ok     #1 acme/acme: accepted evt_1\n\
         FAILED #3 acme-v2/acme: accepted evt_1; the request should have been rejected\n\
         1 skipped, for schemes that the manifest does not list: other (1)\n\
         1 passed, 1 failed\n"
    );
}

#[test]
fn plugin_test_fails_if_no_vector_was_run() {
    let (finding, out) = test_with(&format!("[{}]", vector_json("acme", "valid")));
    assert_eq!(finding.map(CommandOutcome::exit_code), Ok(0));
    assert!(out.ends_with("\n0 skipped\n1 passed, 0 failed\n"), "{out}");
    let (finding, out) = test_with(&format!("[{}]", vector_json("other", "valid")));
    assert_eq!(finding.map(CommandOutcome::exit_code), Ok(1));
    let expected = "nothing was run; 1 skipped, for schemes that the manifest does not list: other (1)\n\
        0 passed, 0 failed\n";
    assert_eq!(out, expected);
}

#[test]
fn vectors_that_cannot_be_read_are_reported_with_the_location() {
    let (finding, _) = test_with("[{\n\"provider\":1}]");
    let error = finding.unwrap_err();
    assert!(
        error.starts_with("reading vectors.json: the file is not an array of vectors: "),
        "{error}"
    );
    assert!(
        error.contains("line 2") && error.contains("\nhint: "),
        "{error}"
    );
}

#[test]
fn a_file_that_is_not_a_plugin_is_reported_with_the_reason() {
    let directory = plugin_directory("[]");
    let inspect = |name: &str| {
        let file = directory.path().join(name);
        let (finding, ..) = run_command(PluginCommand::Inspect {
            json: false,
            file: file.clone(),
            upon: BasePluginArgs::default(),
            limits: RuntimeLimits::default(),
        });
        let error_prefix = format!("loading {}: ", file.display());
        finding.unwrap_err().replace(&error_prefix, "")
    };
    fs::write(directory.path().join("acme.txt"), "[]").unwrap();
    let expected = "the file is not WebAssembly\nhint: build it with `hookgate plugin build DIR`";
    assert_eq!(inspect("acme.txt"), expected);
    let error_message = inspect("vectors.json");
    assert!(
        error_message.starts_with("the file is not a valid preset: "),
        "{error_message}"
    );
    assert!(
        error_message.contains("\nhint: a preset needs `v`"),
        "{error_message}"
    );
}

#[test]
fn a_file_that_is_not_there_is_reported_with_a_hint() {
    let file = "no-such.wasm".into();
    let (finding, ..) = run_command(PluginCommand::Inspect {
        json: false,
        file,
        upon: BasePluginArgs::default(),
        limits: RuntimeLimits::default(),
    });
    let error = finding.unwrap_err();
    assert!(error.starts_with("reading no-such.wasm: "), "{error}");
    assert!(error.contains("\nhint: "), "{error}");
}

#[test]
fn a_directory_without_a_crate_builds_nothing() {
    let directory = plugin_directory("[]");
    let (finding, out, _) = run_command(PluginCommand::Build {
        json: false,
        directory: directory.path().into(),
        out: Some(directory.path().join("out")),
    });
    assert!(
        finding
            .unwrap_err()
            .contains("the directory has no Cargo.toml\nhint: ")
    );
    assert!(out.is_empty() && !directory.path().join("out").exists());
}

/// A preset that defines a new provider based on the plugin that `directory` writes.
const PRESET: &str =
    r#"{"v":1,"name":"lighthouse","version":"2","of":"acme","options":{"header":"X-Light"}}"#;

#[test]
fn a_preset_is_inspected_and_tested_like_a_plugin() {
    let preset_vector =
        vector_json("acme", "valid").replace(r#""provider":"acme""#, r#""provider":"lighthouse""#);
    let directory = plugin_directory(&format!(
        "[{preset_vector},{}]",
        vector_json("acme", "invalid")
    ));
    let file = directory.path().join("lighthouse.json");
    fs::write(&file, PRESET).unwrap();
    let limits = RuntimeLimits::default();
    let (finding, out, _) = run_command(PluginCommand::Inspect {
        json: false,
        file: file.clone(),
        upon: BasePluginArgs::default(),
        limits,
    });
    assert_eq!(finding, Ok(CommandOutcome::Good));
    assert!(out.starts_with("name              lighthouse\n"), "{out}");
    assert!(out.contains("header (default \"X-Light\")"), "{out}");
    let test = |file, plugins| {
        run_command(PluginCommand::Test {
            json: false,
            config: ConfigFile {
                config: "hookgate.toml".into(),
            },
            file,
            upon: BasePluginArgs { plugins },
            vectors: Some(directory.path().join("vectors.json")),
            examples: None,
            options: None,
            explain: false,
            limits,
        })
    };
    let (finding, out, _) = test(file.clone(), None);
    assert_eq!(finding, Ok(CommandOutcome::Good), "{out}");
    let end = "1 skipped, for providers other than `lighthouse`\n0 skipped\n1 passed, 0 failed\n";
    assert!(out.ends_with(end), "{out}");
    // A preset in a different directory from its plugin needs `--plugins`.
    let other_directory = tempfile::tempdir().unwrap();
    let moved_file = other_directory.path().join("lighthouse.json");
    fs::rename(&file, &moved_file).unwrap();
    let (refused, ..) = test(moved_file.clone(), None);
    let refused = refused.unwrap_err();
    assert!(
        refused.contains(
            "the preset is based on the plugin `acme`, which does not exist\nhint: `--plugins"
        ),
        "{refused}"
    );
    let (finding, ..) = test(moved_file.clone(), Some(directory.path().into()));
    assert_eq!(finding, Ok(CommandOutcome::Good));
    fs::write(&moved_file, PRESET.replace("acme", "../acme")).unwrap();
    let (refused, ..) = test(moved_file, Some(directory.path().join("vectors")));
    assert!(
        refused
            .unwrap_err()
            .contains("the plugin `../acme`, which does not exist")
    );
}

#[test]
fn an_invalid_secret_creates_no_preset_and_is_not_echoed() {
    let directory = tempfile::tempdir().unwrap();
    let path_of = |name: &str| directory.path().join(name);
    let request = "POST /hooks HTTP/1.1\nX-Signature: 00\n\n{}";
    fs::write(path_of("request.http"), request).unwrap();
    fs::write(path_of("empty.key"), "\n").unwrap();
    fs::write(path_of("other.key"), "another secret of the tests").unwrap();
    let make_preset = |secret: String| {
        let (finding, out, err) = run_command(PluginCommand::New {
            transform: false,
            name: "acme".into(),
            repeat: None,
            like: None,
            preset: true,
            request: Some(path_of("request.http")),
            secret: Some(secret),
            out: Some(path_of("acme.json")),
            upon: BasePluginArgs::default(),
        });
        assert!(!path_of("acme.json").exists() && out.is_empty() && err.is_empty());
        finding.unwrap_err()
    };
    let file = |name: &str| format!("file:{}", path_of(name).display());
    assert!(make_preset(file("empty.key")).ends_with("empty.key is empty"));
    assert!(make_preset(file("none.key")).contains("cannot read the file"));
    assert!(make_preset(file("other.key")).starts_with("no known signature scheme matches"));
    let output = make_preset("hunter2-hunter2-hunter2".into());
    assert!(
        output.contains("neither `env:NAME` nor `file:PATH`"),
        "{output}"
    );
    assert!(!output.contains("hunter2"), "{output}");
}

#[test]
fn bench_measures_presets_that_use_a_signature_or_a_token() {
    for name in ["calendly", "telegram"] {
        let (finding, out, _) = run_command(PluginCommand::Bench {
            json: false,
            file: name.into(),
            upon: BasePluginArgs::default(),
            vectors: None,
            options: None,
            limits: RuntimeLimits::default(),
        });
        assert_eq!(finding, Ok(CommandOutcome::Good), "{name}");
        assert!(out.starts_with("preset     "), "{out}");
        assert!(out.contains("its sample, signed"), "{out}");
    }
}

#[test]
fn inspect_prints_the_manifest_as_json() {
    let directory = plugin_directory("[]");
    let command = AnyPluginCommand::Local(PluginCommand::Inspect {
        file: directory.path().join("acme.wasm"),
        upon: BasePluginArgs::default(),
        limits: RuntimeLimits::default(),
        json: true,
    });
    let mut out = Vec::new();
    assert_eq!(command.run(&mut out, &mut io::sink()), 0);
    let report: Value = serde_json::from_slice(&out).unwrap();
    assert_eq!(report["plugin"]["version"], "1.2.0");
    assert_eq!(report["plugin"]["options"][1]["default"], "s");
}
