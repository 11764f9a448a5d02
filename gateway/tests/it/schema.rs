//! Tests the JSON Schemas for presets and manifests, which editors use. The schemas must describe every key that the
//! project's presets and manifests use, and no key that the gateway would warn about as unknown.

use std::collections::BTreeSet;

use hookgate_plugin_host::Manifest;
use serde_json::{Map, Value};

use crate::plugins::workspace;

fn read_json(path: &std::path::Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn keys(json_object: &Value) -> BTreeSet<String> {
    let object = json_object.as_object().cloned().unwrap_or_default();
    object.into_iter().map(|(key, _)| key).collect()
}

/// Lists the keys in a preset's objects that the corresponding part of the schema does not describe.
fn keys_missing_from_schema(preset: &Value, schema: &Value) -> Vec<String> {
    let parts = &schema["$defs"];
    let secrets = preset["secrets"].as_array().into_iter().flatten();
    let mut objects_with_schemas = vec![
        (preset, &schema["properties"]),
        (&preset["sample"], &parts["sample"]["properties"]),
    ];
    objects_with_schemas.extend(secrets.map(|secret| (secret, &parts["secret"]["properties"])));
    let unknown_keys = objects_with_schemas
        .into_iter()
        .flat_map(|(value, properties)| {
            let schema_keys = keys(properties);
            keys(value)
                .into_iter()
                .filter(move |key| !schema_keys.contains(key))
        });
    unknown_keys.collect()
}

#[test]
fn the_schema_knows_every_key_of_the_presets() {
    let schema = read_json(&workspace().join("docs/preset.schema.json"));
    let mut checked_count = 0;
    for directory in std::fs::read_dir(workspace().join("plugins")).unwrap() {
        let presets = directory.unwrap().path().join("presets");
        for file in std::fs::read_dir(presets).into_iter().flatten() {
            let path = file.unwrap().path();
            let unknown = keys_missing_from_schema(&read_json(&path), &schema);
            assert!(unknown.is_empty(), "{}: {unknown:?}", path.display());
            checked_count += 1;
        }
    }
    assert!(checked_count >= 160, "{checked_count}");
}

#[test]
fn the_manifest_schema_has_every_plugin_key_and_defers_to_the_preset_schema() {
    let schema = read_json(&workspace().join("docs/manifest.schema.json"));
    let preset_schema = read_json(&workspace().join("docs/preset.schema.json"));
    let mut checked_count = 0;
    for directory in std::fs::read_dir(workspace().join("plugins")).unwrap() {
        let path = directory.unwrap().path().join("manifest.json");
        if !path.exists() {
            continue;
        }
        let manifest = read_json(&path);
        let mut unknown = keys_missing_from_schema(&manifest, &preset_schema);
        unknown.retain(|key| schema["properties"][key].is_null());
        let schema_keys = keys(&schema["$defs"]["option"]["properties"]);
        for option in manifest["options"].as_array().into_iter().flatten() {
            unknown.extend(
                keys(option)
                    .into_iter()
                    .filter(|key| !schema_keys.contains(key)),
            );
        }
        assert!(unknown.is_empty(), "{}: {unknown:?}", path.display());
        checked_count += 1;
    }
    assert!(checked_count >= 30, "{checked_count}");
    let mut shared_keys = keys(&preset_schema["properties"]);
    shared_keys.retain(|key| !["of", "required", "guards"].contains(&key.as_str()));
    assert_eq!(keys(&schema["properties"]), shared_keys);
    for key in shared_keys.into_iter().filter(|key| key != "options") {
        let expected_ref = format!("preset.schema.json#/properties/{key}");
        assert_eq!(schema["properties"][&key]["$ref"], expected_ref, "{key}");
    }
}

#[test]
fn the_gateway_knows_every_key_of_the_schema() {
    let schema = read_json(&workspace().join("docs/preset.schema.json"));
    let preset_only_keys = ["of", "required", "guards", "options"];
    let names = keys(&schema["properties"]).into_iter();
    let names = names.filter(|name| !preset_only_keys.contains(&name.as_str()));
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
