//! Tests that messages name the fields of forms, and nothing of the file or the command line.

use std::fs;
use std::path::Path;

use super::*;
use crate::form::{Input, InputKind};

/// The files and directories in `crates` whose messages can reach a form.
const MESSAGE_SOURCE_PATHS: &str = "
    control/src/operations control/src/problem.rs control/src/time.rs control/src/api/route_change.rs
    template/src/validation.rs destinations/src/http/error.rs plugin-host/src/crypto/key.rs plugin-host/src/sandbox.rs providers/src/uploads.rs
    service/src/api/host settings/src/limits.rs settings/src/loops.rs settings/src/policy.rs settings/src/senders.rs
    settings/src/sources.rs settings/src/sources settings/src/validate/public_url.rs settings/src/validate/sources.rs
    worker/src/config/coverage.rs worker/src/config/destination.rs worker/src/config/http.rs worker/src/config/http
    worker/src/config/kafka.rs worker/src/config/pattern_lint.rs worker/src/config/reshape.rs worker/src/config/routes.rs";

/// The starts of the texts in those files that concern only the file, or are only the end of a message.
const EXEMPT_PREFIXES: [&str; 6] = [
    "move it to [limits]",
    "name the workers' table",
    "waiting and parked events count against no",
    "omit `--role`",
    "secrets.{} = ",
    "options.{} = ",
];

/// Returns the string literals of a file, or of all files in a directory, without those of tests.
fn literals(path: &Path) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        return entries
            .flat_map(|entry| literals(&entry.unwrap().path()))
            .collect();
    }
    let text = fs::read_to_string(path).unwrap();
    let lines = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap()
        .lines()
        .map(str::trim);
    let code: Vec<_> = lines.filter(|line| !line.starts_with("//")).collect();
    let code = code
        .join("\n")
        .replace("\\\n", "")
        .replace("'\"'", "")
        .replace("\\\"", "\0");
    let literals = code.split('"').skip(1).step_by(2);
    literals
        .map(|literal| literal.replace('\0', "\""))
        .collect()
}

fn has_foreign_syntax(text: &str) -> bool {
    let has_section = text
        .split('[')
        .skip(1)
        .any(|rest| rest.starts_with(char::is_lowercase));
    let syntax_markers = [
        " = ",
        "`--",
        " --",
        "`hookgate ",
        "env:NAME",
        "TOML",
        ".toml",
        "this key",
        "?force",
    ];
    has_section || syntax_markers.iter().any(|mark| text.contains(mark))
}

#[test]
fn messages_shown_in_forms_contain_no_toml_syntax_or_command_line_flags() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let paths = MESSAGE_SOURCE_PATHS
        .split_whitespace()
        .map(|path| crates.join(path));
    let all_literals: Vec<_> = paths.flat_map(|path| literals(&path)).collect();
    let wording = Wording {
        sections: &[],
        field: "any",
    };
    let unreworded_messages: Vec<_> = all_literals
        .iter()
        .flat_map(|literal| literal.split("\\nhint: "))
        .filter(|text| {
            text.contains(' ') && !EXEMPT_PREFIXES.iter().any(|start| text.starts_with(start))
        })
        .map(|text| {
            wording
                .show(text)
                .0
                .replace("<code>", "`")
                .replace("This key", "this key")
        })
        .filter(|text| has_foreign_syntax(text))
        .collect();
    assert!(
        all_literals
            .iter()
            .any(|text| text.contains("--allow-private"))
    );
    assert!(
        unreworded_messages.is_empty(),
        "add these to PHRASES: {unreworded_messages:#?}"
    );
}

#[test]
fn keys_become_labels_and_values_become_code() {
    let input = |path: &[&str], label: &str| Input::new(path, label, InputKind::Text);
    let sections = [Section::open([
        input(&["refetch", "allow_private"], "Private"),
        input(&["options", "token"], "Token"),
        input(&["max_age"], "Maximum age"),
    ])];
    let wording = Wording {
        sections: &sections,
        field: "refetch.url",
    };
    for (message, expected) in [
        (
            "set `allow_private = true`, or add `--allow-private` to `--to`",
            "Turn on “Private”.",
        ),
        (
            "set `max_age = \"5m\"`",
            "Set “Maximum age” to <code>5m</code>.",
        ),
        (
            "set `keep_signature = true`",
            "Turn on the setting <code>keep_signature</code>.",
        ),
        ("this key requires `token`", "This field requires “Token”."),
        (
            "there is no plugin `token`",
            "There is no plugin <code>token</code>.",
        ),
        (
            "it is in the dashboard.\nwrite it as secrets.a = [\"env:NAME\"]",
            "It is in the dashboard.",
        ),
        ("write it as options.a = \"…\"", ""),
        (
            "unexpected `<b>` or ` here",
            "Unexpected <code>&lt;b&gt;</code> or ` here.",
        ),
    ] {
        assert_eq!(wording.show(message).0, expected);
    }
}

#[test]
fn a_field_without_an_input_is_named_in_words() {
    let label_for_field = |field: &str| {
        Wording {
            sections: &[],
            field,
        }
        .field_label()
    };
    assert_eq!(
        ["to[1]", "options.ordering_key", "Event type", "If-Match"].map(label_for_field),
        ["Destinations", "Ordering key", "Event type", ""]
    );
}
