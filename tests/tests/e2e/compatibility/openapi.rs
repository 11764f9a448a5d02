//! Finds the changes between two OpenAPI documents that would break a client.

use std::collections::BTreeSet;
use std::fs::File;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use super::deployment::release_directory;

const FILE: &str = "openapi.json.gz";

pub fn save(release: &str, document: &Value) {
    let file = File::create(release_directory(release).join(FILE)).unwrap();
    let mut encoder = GzEncoder::new(file, Compression::best());
    serde_json::to_writer(&mut encoder, document).unwrap();
    encoder.finish().unwrap();
}

pub fn load(release: &str) -> Value {
    let file = File::open(release_directory(release).join(FILE)).unwrap();
    serde_json::from_str(&std::io::read_to_string(GzDecoder::new(file)).unwrap()).unwrap()
}

/// A document as flat sets. References are resolved, so schemas may be renamed.
#[derive(Default)]
struct Contract {
    /// The locations of all operations, parameters, responses and fields, with their types and values.
    guarantees: BTreeSet<String>,
    /// The inputs that a request must have, each with the location of its parent.
    requirements: BTreeSet<(String, String)>,
}

impl Contract {
    fn from_document(document: &Value) -> Self {
        let mut contract = Self::default();
        contract.add(document, "", &document["paths"]);
        contract
    }

    fn add(&mut self, document: &Value, location: &str, node: &Value) {
        self.guarantees.insert(location.to_owned());
        for (key, member) in node.as_object().into_iter().flatten() {
            let values = member
                .as_array()
                .map_or(std::slice::from_ref(member), Vec::as_slice);
            for value in values {
                self.add_member(document, location, key, value);
            }
        }
    }

    fn add_member(&mut self, document: &Value, location: &str, key: &str, value: &Value) {
        match (key, value) {
            ("$ref", Value::String(target)) => {
                self.add(document, location, document.pointer(&target[1..]).unwrap());
            }
            ("allOf" | "anyOf" | "oneOf", _) => self.add(document, location, value),
            ("example" | "examples", _) => {}
            (_, Value::Object(_)) => {
                let name = match value["in"].as_str() {
                    Some(kind) => format!("{kind} {}", value["name"]),
                    None => key.to_owned(),
                };
                self.add(document, &format!("{location} {name}"), value);
                if value["required"] == true {
                    self.requirements.insert((location.to_owned(), name));
                }
            }
            ("required", Value::String(field)) if location.contains(" requestBody ") => {
                self.requirements
                    .insert((location.to_owned(), field.clone()));
            }
            ("enum" | "operationId" | "required" | "type", Value::String(text)) => {
                self.guarantees.insert(format!("{location} {key}={text}"));
            }
            _ => {}
        }
    }
}

pub fn breaking_changes(released: &Value, current: &Value) -> Vec<String> {
    let [released, current] = [released, current].map(Contract::from_document);
    let removed = released
        .guarantees
        .difference(&current.guarantees)
        .map(|guarantee| format!("removed:{guarantee}"));
    let newly_required = current
        .requirements
        .difference(&released.requirements)
        .filter(|(parent, _)| released.guarantees.contains(parent))
        .map(|(parent, input)| format!("now required:{parent} {input}"));
    removed.chain(newly_required).collect()
}

#[test]
fn removals_and_new_requirements_are_breaking_but_additions_are_not() {
    let mut released_document = load("75e5b73");
    let paths = released_document["paths"].as_object_mut().unwrap();
    paths.retain(|path, _| {
        ["/api/v1/backlogs", "/api/v1/tenants/{tenant}/parked"].contains(&path.as_str())
    });
    for (schema, key, value, is_breaking) in [
        ("Backlog", "required", json!(["name"]), true),
        ("Backlog/properties/events", "type", json!("string"), true),
        (
            "Backlog/properties",
            "new",
            json!({"type": "string"}),
            false,
        ),
        ("ParkedAction", "enum", json!(["retry"]), true),
        ("ParkedChange", "required", json!(["reason"]), true),
        ("ParkedChange", "required", json!([]), false),
    ] {
        let mut current_document = released_document.clone();
        current_document
            .pointer_mut(&format!("/components/schemas/{schema}"))
            .unwrap()[key] = value;
        let changes = breaking_changes(&released_document, &current_document);
        assert_eq!(!changes.is_empty(), is_breaking, "{schema} {key}");
    }
}
