//! Tests the JSON Schemas for presets and manifests, which editors use. The schemas must describe every key that the
//! project's presets and manifests use, and no key that the gateway would warn about as unknown.

use std::collections::BTreeSet;

use hookgate_plugin_host::Manifest;
use serde_json::{Map, Value};

use crate::plugins::workspace;

fn read(path: &std::path::Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn keys(json_object: &Value) -> BTreeSet<String> {
    let object = json_object.as_object().cloned().unwrap_or_default();
    object.into_iter().map(|(key, _)| key).collect()
}

/// Lists the keys in a preset's objects that the corresponding part of the schema does not describe.
fn foreign(preset: &Value, schema: &Value) -> Vec<String> {
    let parts = &schema["$defs"];
    let secrets = preset["secrets"].as_array().into_iter().flatten();
    let mut described = vec![
        (preset, &schema["properties"]),
        (&preset["sample"], &parts["sample"]["properties"]),
    ];
    described.extend(secrets.map(|secret| (secret, &parts["secret"]["properties"])));
    let unknown = described.into_iter().flat_map(|(value, properties)| {
        let known = keys(properties);
        keys(value)
            .into_iter()
            .filter(move |key| !known.contains(key))
    });
    unknown.collect()
}

#[test]
fn the_schema_knows_every_key_of_the_presets() {
    let schema = read(&workspace().join("docs/preset.schema.json"));
    let mut checked = 0;
    for directory in std::fs::read_dir(workspace().join("plugins")).unwrap() {
        let presets = directory.unwrap().path().join("presets");
        for file in std::fs::read_dir(presets).into_iter().flatten() {
            let path = file.unwrap().path();
            let unknown = foreign(&read(&path), &schema);
            assert!(unknown.is_empty(), "{}: {unknown:?}", path.display());
            checked += 1;
        }
    }
    assert!(checked >= 160, "{checked}");
}

#[test]
fn the_manifest_schema_has_every_plugin_key_and_defers_to_the_preset_schema() {
    let schema = read(&workspace().join("docs/manifest.schema.json"));
    let of_presets = read(&workspace().join("docs/preset.schema.json"));
    let mut checked = 0;
    for directory in std::fs::read_dir(workspace().join("plugins")).unwrap() {
        let path = directory.unwrap().path().join("manifest.json");
        if !path.exists() {
            continue;
        }
        let manifest = read(&path);
        let mut unknown = foreign(&manifest, &of_presets);
        unknown.retain(|key| schema["properties"][key].is_null());
        let known = keys(&schema["$defs"]["option"]["properties"]);
        for option in manifest["options"].as_array().into_iter().flatten() {
            unknown.extend(keys(option).into_iter().filter(|key| !known.contains(key)));
        }
        assert!(unknown.is_empty(), "{}: {unknown:?}", path.display());
        checked += 1;
    }
    assert!(checked >= 30, "{checked}");
    let mut shared = keys(&of_presets["properties"]);
    shared.retain(|key| !["of", "required", "guards"].contains(&key.as_str()));
    assert_eq!(keys(&schema["properties"]), shared);
    for key in shared.into_iter().filter(|key| key != "options") {
        let at = format!("preset.schema.json#/properties/{key}");
        assert_eq!(schema["properties"][&key]["$ref"], at, "{key}");
    }
}

#[test]
fn the_gateway_knows_every_key_of_the_schema() {
    let schema = read(&workspace().join("docs/preset.schema.json"));
    let of_presets = ["of", "required", "guards", "options"];
    let names = keys(&schema["properties"]).into_iter();
    let names = names.filter(|name| !of_presets.contains(&name.as_str()));
    // Test each key separately. Its value does not need to have the right type.
    for name in names {
        let mut json = Map::new();
        json.insert("v".into(), 1.into());
        json.insert("name".into(), "acme".into());
        json.insert("version".into(), "1".into());
        json.entry(&*name).or_insert(Value::Null);
        let text = Value::Object(json).to_string();
        // A known key usually fails to parse as null. Only an unknown key is listed in `unknown`.
        let unknown = Manifest::parse(&text).map(|manifest| manifest.unknown);
        assert!(unknown.is_err() || unknown.unwrap().is_empty(), "{name}");
    }
}
