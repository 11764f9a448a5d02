//! Tests that no filter or body template of the guides fails when fields are null, blank or missing.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use proptest::sample::{Index, select};

use super::*;

fn read_all(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../..")
            .join(directory),
    )
    .unwrap();
    let mut paths: Vec<_> = entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
        .collect();
    paths.sort();
    paths
        .iter()
        .map(|path| fs::read_to_string(path).unwrap())
        .collect()
}

fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start)
        .skip(1)
        .filter_map(move |rest| rest.split(end).next())
}

/// The guides' filters and templates, the expressions in their prose, and the presets that they use.
static TEMPLATES: LazyLock<Vec<(String, Template)>> = LazyLock::new(|| {
    let guides = read_all("docs/guides").concat();
    let mut sources: Vec<_> = read_all("crates/app/config-file/src/worker/presets")
        .into_iter()
        .map(|source| (source, Format::Json))
        .collect();
    for (start, end, prefix, format) in [
        ("when = \"", "\"", "", Format::Condition),
        ("`body.", "`", "body.", Format::Condition),
        ("template.body = '''", "'''", "", Format::Json),
        ("template.body = \"", "\"", "", Format::Json),
    ] {
        assert!(guides.contains(start), "{start}");
        sources.extend(
            between(&guides, start, end).map(|source| (format!("{prefix}{source}"), format)),
        );
    }
    sources
        .into_iter()
        .map(|(source, format)| (source.clone(), Template::compile(&source, format).unwrap()))
        .collect()
});

/// The guides' JSON, and the payloads that their prose describes.
fn payloads() -> Vec<Value> {
    let guides = read_all("docs/guides").concat();
    let shown_payloads =
        between(&guides, "```json", "```").map(|text| serde_json::from_str(text).unwrap());
    let described_payloads = [
        json!({
            "ref": "refs/heads/main",
            "pusher": { "name": "ann" },
            "repository": { "full_name": "acme/shop" },
            "head_commit": { "message": "Fix \"total\" <!channel>" },
        }),
        json!({ "amount": "120", "created": 1_769_860_800, "context": "acct_1" }),
        json!({ "incident": "i1", "summary": "A key is parked", "error": "422", "source": "github" }),
    ];
    shown_payloads.chain(described_payloads).collect()
}

/// Returns the JSON pointers of all fields of objects.
fn fields(value: &Value, parent: &str) -> Vec<String> {
    let items = value.as_array().into_iter().flatten().enumerate();
    let mut pointers: Vec<_> = items
        .flat_map(|(index, item)| fields(item, &format!("{parent}/{index}")))
        .collect();
    for (name, field) in value.as_object().into_iter().flatten() {
        let pointer = format!("{parent}/{}", name.replace('/', "~1"));
        pointers.extend(fields(field, &pointer));
        pointers.push(pointer);
    }
    pointers
}

fn replace(payload: &mut Value, field: Index, replacement: Option<Value>) {
    let fields = fields(payload, "");
    if fields.is_empty() {
        return;
    }
    let (parent, name) = field.get(&fields).rsplit_once('/').unwrap();
    let name = name.replace("~1", "/");
    let object = payload
        .pointer_mut(parent)
        .unwrap()
        .as_object_mut()
        .unwrap();
    object.remove(&name);
    object.extend(replacement.map(|value| (name, value)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_absent_field_makes_an_example_fail(
        mut payload in select(payloads()),
        changes in prop::collection::vec((any::<Index>(), select(&["null", "\"\"", "\" \"", "missing"][..])), 1..4),
    ) {
        for (field, replacement) in changes {
            replace(&mut payload, field, serde_json::from_str(replacement).ok());
        }
        let input = input("application/json", &payload.to_string());
        for (source, template) in &*TEMPLATES {
            prop_assert_eq!(template.render(&input).err(), None, "{} with {}", source, payload);
        }
    }
}
