//! Tests that messages name the fields of forms, and nothing of the file or the command line.

use std::fs;
use std::path::Path;

use super::*;
use crate::form::{Input, InputKind};

/// The files and directories in `crates` whose messages can reach a form.
const MESSAGE_SOURCE_PATHS: &str = "
    manage/api/src/operations manage/api/src/problem.rs manage/api/src/time.rs manage/api/src/api/effects.rs
    manage/api/src/api/effects plugin/template/src/validation.rs deliver/destinations/src/http/error.rs
    plugin/host/src/crypto/key.rs plugin/host/src/sandbox.rs plugin/providers/src/uploads.rs app/service/src/api/host
    app/config-file/src/limits.rs app/config-file/src/loops.rs app/config-file/src/policy.rs app/config-file/src/senders.rs
    app/config-file/src/accounts.rs app/config-file/src/recover.rs app/config-file/src/sources.rs app/config-file/src/sources
    app/config-file/src/validate/public_url.rs app/config-file/src/validate/sources.rs app/config-file/src/worker/coverage.rs
    app/config-file/src/worker/destination.rs app/config-file/src/worker/http.rs app/config-file/src/worker/http
    app/config-file/src/worker/kafka.rs app/config-file/src/worker/pattern_lint.rs app/config-file/src/worker/reshape.rs
    app/config-file/src/worker/routes.rs";

/// The starts of the texts in those files that concern only the file, or are only the end of a message.
const EXEMPT_PREFIXES: [&str; 5] = [
    "move it to [limits]",
    "name the workers' table",
    "waiting and parked events count against no",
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

/// Returns the messages and hints in files and directories of `crates`, whose paths are separated by blanks.
pub(crate) fn messages(paths: &str) -> Vec<String> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let all_literals = paths
        .split_whitespace()
        .flat_map(|path| literals(&crates.join(path)));
    let mut messages = Vec::new();
    for literal in all_literals {
        messages.extend(literal.split("\\nhint: ").map(str::to_owned));
    }
    messages.retain(|text| {
        text.contains(' ') && !EXEMPT_PREFIXES.iter().any(|start| text.starts_with(start))
    });
    messages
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
        "`echo ",
    ];
    let tables = "api history parking payloads plugins queue retry server store worker";
    let has_path = tables
        .split(' ')
        .any(|table| text.contains(&format!("`{table}.")));
    has_section || has_path || syntax_markers.iter().any(|mark| text.contains(mark))
}

#[test]
fn messages_shown_in_forms_contain_no_toml_syntax_or_command_line_flags() {
    let all_messages = messages(MESSAGE_SOURCE_PATHS);
    let wording = Wording {
        sections: &[],
        field: "any",
    };
    let unreworded_messages: Vec<_> = all_messages
        .iter()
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
        all_messages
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
            "set `is_fast = true`",
            "Turn on the setting <code>is_fast</code>.",
        ),
        (
            "set `content_ttl` to a day",
            "Ask an operator to set “Content TTL” to a day.",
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

#[test]
fn a_field_of_another_object_is_named_in_words() {
    let wording = Wording {
        sections: &[],
        field: "tenants.acme.sources.shop.options.id",
    };
    assert_eq!(wording.field_label(), "Source acme/shop, “Id”");
}

#[test]
fn a_finding_about_a_key_that_the_visitor_may_not_set_refers_to_an_operator() {
    let finding = Finding {
        field: "claim_ttl".into(),
        message: "the time is too short".into(),
        hint: Some("use a longer time".into()),
    };
    for (key, hint) in [
        ("claim_ttl", "use a longer time"),
        ("max_age", "ask an operator to change this setting"),
    ] {
        let sections = [Section::open([Input::new(&[key], "", InputKind::Text)])];
        let reworded = with_labels(&sections, std::slice::from_ref(&finding));
        assert_eq!(reworded[0].hint.as_deref(), Some(hint));
    }
}
