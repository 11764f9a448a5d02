//! Tests that the forms have an input for each setting that their visitor may set, or that a message advises.

use hookgate_api::{Provider, ProviderOption, ProviderSecret};
use hookgate_config::schema::{DestinationSettings, SourceSettings};
use serde_json::Value;

use super::*;
use crate::form;
use crate::pages::destination_form::{self, Target};
use crate::pages::source_form;
use crate::view::wording::Wording;
use crate::view::wording::tests::messages;

/// The files and directories in `crates` whose messages concern a source, by the field beside which they are tested.
const SOURCE_MESSAGES: [(&str, &str); 3] = [
    ("secrets.secret", "plugin/host/src/crypto/key.rs app/config-file/src/sources/secrets.rs"),
    ("recover.api_url", "app/config-file/src/recover.rs app/service/src/api/host/recovery.rs"),
    (
        "plugin",
        "app/config-file/src/accounts.rs app/config-file/src/policy.rs app/config-file/src/senders.rs app/config-file/src/sources.rs app/config-file/src/sources
        app/config-file/src/validate/public_url.rs app/config-file/src/validate/sources.rs",
    ),
];

const DESTINATION_MESSAGES: [(&str, &str); 2] = [
    (
        "url",
        "deliver/destinations/src/http/error.rs app/config-file/src/loops.rs app/config-file/src/worker/coverage.rs app/config-file/src/worker/destination.rs
        app/config-file/src/worker/http.rs app/config-file/src/worker/http",
    ),
    ("template.path", "app/config-file/src/worker/reshape.rs"),
];

/// The starts of the texts in those files that only `hookgate check` prints.
const NOTE_PREFIXES: [&str; 1] = ["identified by its content and deduplicated"];

fn source_form(is_admin: bool) -> Vec<Section> {
    let provider = Provider {
        name: "github".into(),
        secrets: vec![ProviderSecret {
            name: "secret".into(),
            kind: "mac".into(),
            required: true,
            description: String::new(),
        }],
        options: vec![ProviderOption {
            name: "id".into(),
            required: false,
            default: None,
            description: String::new(),
        }],
        ..Provider::default()
    };
    source_form::sections(&provider, &Value::Null, is_admin, None)
}

/// Returns the sections of all forms of a destination that the visitor can open.
fn destination_forms(is_admin: bool) -> Vec<Section> {
    let targets = [Target::Http, Target::Queue, Target::Kafka];
    let allowed = targets
        .into_iter()
        .filter(|target| is_admin || *target == Target::Http);
    allowed
        .flat_map(|target| destination_form::sections(target, &Value::Null, is_admin))
        .collect()
}

/// Returns the paths of the values in a table and its nested tables.
fn keys(kind: Kind, is_admin: bool) -> Vec<String> {
    let allowed = kind
        .fields()
        .iter()
        .filter(|field| is_admin || field.access != Access::Admin);
    let paths = allowed.flat_map(|field| match field.kind {
        Kind::Table(_) => {
            let nested = keys(field.kind, is_admin).into_iter();
            nested
                .map(|key| format!("{}.{key}", field.name()))
                .collect()
        }
        _ => vec![field.name().to_owned()],
    });
    paths.collect()
}

fn keys_without_input(kind: Kind, sections: &[Section], is_admin: bool) -> Vec<String> {
    let mut missing = keys(kind, is_admin);
    missing.retain(|key| {
        !form::inputs(sections).any(|input| input.name() == *key || input.path[0] == *key)
    });
    missing
}

#[test]
fn each_setting_that_a_visitor_may_set_has_an_input() {
    // The provider is chosen before the form, and the API itself restricts the other two.
    let expected: [(bool, &[&str]); 2] = [
        (true, &["plugin"]),
        (
            false,
            &["plugin", "recover.api_url", "recover.allow_private"],
        ),
    ];
    for (is_admin, missing) in expected {
        let (source, destination) = (source_form(is_admin), destination_forms(is_admin));
        assert_eq!(
            keys_without_input(SourceSettings::KIND, &source, is_admin),
            missing
        );
        assert_eq!(
            keys_without_input(DestinationSettings::KIND, &destination, is_admin),
            [""; 0]
        );
    }
}

#[test]
fn a_tenant_has_no_input_for_a_setting_of_admins() {
    for (kind, sections) in [
        (SourceSettings::KIND, source_form(false)),
        (DestinationSettings::KIND, destination_forms(false)),
    ] {
        for input in form::inputs(&sections) {
            assert!(
                kind.field(&input.path[0]).unwrap().access == Access::Tenant,
                "{}",
                input.name()
            );
        }
    }
}

/// Returns the reworded messages that name a key of the schema, or a label that no form has without referring to an operator.
fn dead_ends(
    kind: Kind,
    sections: &[Section],
    files: &[(&str, &str)],
    labels: &[&str],
) -> Vec<String> {
    let all_keys = keys(kind, true);
    let is_key = |text: &str| {
        all_keys
            .iter()
            .any(|key| key == text || key.split('.').any(|part| part == text))
    };
    let mut found = Vec::new();
    for (field, paths) in files {
        let mut texts = messages(paths);
        texts.retain(|text| !NOTE_PREFIXES.iter().any(|start| text.starts_with(start)));
        for message in texts {
            let text = Wording { sections, field }.reword(&message);
            let names_key = text.split('`').skip(1).step_by(2).any(is_key);
            let mut named_labels = text.split(['“', '”']).skip(1).step_by(2);
            let lacks_input = named_labels.any(|label| !labels.contains(&label));
            if names_key || (lacks_input && !text.contains("ask an operator")) {
                found.push(text);
            }
        }
    }
    found
}

#[test]
fn each_setting_that_a_message_names_has_an_input_or_refers_to_an_operator() {
    for is_admin in [true, false] {
        let (source, destination) = (source_form(is_admin), destination_forms(is_admin));
        let sections = || source.iter().chain(&destination);
        let inputs = sections().flat_map(|section| &section.inputs);
        let labels: Vec<_> = inputs
            .map(|input| input.label.as_str())
            .chain(sections().filter_map(|section| section.title))
            .chain(["Generate"])
            .collect();
        let found = [
            dead_ends(SourceSettings::KIND, &source, &SOURCE_MESSAGES, &labels),
            dead_ends(
                DestinationSettings::KIND,
                &destination,
                &DESTINATION_MESSAGES,
                &labels,
            ),
        ]
        .concat();
        assert!(
            found.is_empty(),
            "admin: {is_admin}; add an input or a phrase for these: {found:#?}"
        );
    }
}
