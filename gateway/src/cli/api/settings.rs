//! Converts `KEY=VALUE` arguments to the JSON of an object's settings. The OpenAPI document has the type of each key.

use std::collections::HashSet;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use hookgate_config::problem::{io_reason, nearest_name_hint};
use hookgate_config_file::secret::{ProcessEnvironment, SecretRef};
use hookgate_message::escape;
use hookgate_plugin_host::file::json_text;
use serde_json::{Map, Value};

use crate::cli::command_error::CommandError;
use crate::cli::plan::PlanArgs;

/// The API's limit for a body.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// The arguments that change an object's settings.
#[derive(Debug, clap::Args)]
pub struct SettingsArgs {
    /// Settings with the keys of hookgate.toml. Separate a list with commas, give a secret as env:NAME or file:PATH, and omit
    /// the value to remove a key
    #[arg(value_name = "KEY=VALUE")]
    pairs: Vec<String>,
    /// A file with all settings as JSON, or - for standard input. KEY=VALUE arguments then change those
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    pub plan: PlanArgs,
}

/// Reads a secret on this machine. The error does not quote `text`, which may be the secret itself.
pub(super) fn read_secret(text: &str) -> Result<Value, String> {
    let reference = SecretRef::parse(text.trim()).filter(|reference| reference.at_aws().is_none());
    let value = reference
        .ok_or("give the secret as env:NAME or file:PATH")?
        .read(&ProcessEnvironment)?;
    let text = str::from_utf8(value.expose()).map_err(|_| "the secret is not UTF-8 text")?;
    Ok(text.trim_start_matches('\u{feff}').into())
}

fn read_file(path: &Path) -> Result<Value, String> {
    let mut bytes = Vec::new();
    let read_result = match path.to_str() {
        Some("-") => std::io::stdin()
            .take(MAX_FILE_BYTES + 1)
            .read_to_end(&mut bytes),
        _ => std::fs::File::open(path)
            .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)),
    };
    if read_result.map_err(|error| io_reason(&error))? as u64 > MAX_FILE_BYTES {
        return Err("the file is larger than 64 KiB".into());
    }
    let text = json_text(&bytes).map_err(|error| error.to_string())?;
    match serde_json::from_str(text) {
        Ok(object @ Value::Object(_)) => Ok(object),
        Ok(_) => Err("the file must contain a JSON object".into()),
        Err(error) => Err(format!("the file is not JSON: {error}")),
    }
}

/// A schema of the OpenAPI document.
#[derive(Clone, Copy)]
struct Schema<'a> {
    root: &'a Value,
    node: &'a Value,
    /// The name under which the document defines the schema, if it does.
    name: &'a str,
}

impl<'a> Schema<'a> {
    fn from_name(all: &'a Value, name: &'a str) -> Self {
        Self {
            root: all,
            node: &all[name],
            name,
        }
    }

    /// Returns a schema within this one, following a reference that may be optional.
    fn subschema(self, node: &'a Value) -> Self {
        let mut choices = node["oneOf"].as_array().into_iter().flatten().chain([node]);
        match choices.find_map(|choice| choice["$ref"].as_str()?.rsplit('/').next()) {
            Some(name) => Self::from_name(self.root, name),
            None => Self {
                node,
                name: "",
                ..self
            },
        }
    }

    fn has_type(self, name: &str) -> bool {
        let kind = &self.node["type"];
        kind == name
            || kind
                .as_array()
                .is_some_and(|kinds| kinds.contains(&name.into()))
    }

    /// Returns the path and the schema of a key such as `oauth2.client_id`. The name of a map's entry may contain dots.
    fn find(self, key: &str) -> Result<(Vec<&str>, Self), String> {
        if self.name == "TransformOptions" {
            return Ok((vec![key], self));
        }
        let Some(properties) = self.node["properties"].as_object() else {
            return match &self.node["additionalProperties"] {
                entry @ Value::Object(_) => Ok((vec![key], self.subschema(entry))),
                _ => Err("there is no such key".into()),
            };
        };
        let (first, rest) = key
            .split_once('.')
            .map_or((key, None), |(first, rest)| (first, Some(rest)));
        let unknown_key_error = || {
            format!(
                "there is no such key\nhint: {}",
                nearest_name_hint(first, "keys", properties.keys().map(String::as_str))
            )
        };
        let inner = self.subschema(properties.get(first).ok_or_else(unknown_key_error)?);
        let (path, found) = rest.map_or(Ok((Vec::new(), inner)), |rest| inner.find(rest))?;
        Ok(([&[first], &path[..]].concat(), found))
    }

    fn parse(self, text: &str) -> Result<Value, String> {
        let number = || text.trim().parse::<u64>().map(Value::from);
        match self.name {
            "Secret" => read_secret(text),
            "TransformOptions" => match serde_json::from_str::<Value>(text) {
                Ok(value) => Ok(value),
                Err(_) if !text.starts_with(['[', '{']) => Ok(text.into()),
                Err(error) => Err(format!(
                    "the value is not JSON: {error}\nhint: put a string in double quotes"
                )),
            },
            "Patterns" if text.starts_with('[') => serde_json::from_str(text).map_err(|_| "this is not a JSON list\nhint: separate the patterns with commas, without brackets".into()),
            "Patterns" if text.contains(',') => Ok(text
                .split(',')
                .map(str::trim)
                .filter(|item| !item.is_empty())
                .collect()),
            "NumberOrText" => Ok(number().unwrap_or_else(|_| text.into())),
            _ if self.has_type("array") && text.trim() == "[]" => Ok(Value::Array(Vec::new())),
            _ if self.has_type("array") => {
                let items = text
                    .split(',')
                    .map(str::trim)
                    .filter(|item| !item.is_empty());
                items
                    .map(|item| self.subschema(&self.node["items"]).parse(item))
                    .collect()
            }
            _ if self.has_type("integer") => {
                number().map_err(|_| "the value must be a whole number".into())
            }
            _ if self.has_type("boolean") => {
                let parsed_bool = text.trim().to_ascii_lowercase().parse::<bool>();
                parsed_bool
                    .map(Value::from)
                    .map_err(|_| "the value must be true or false".into())
            }
            _ if self.has_type("object") => {
                Err("this key has keys of its own\nhint: write KEY.NAME=VALUE".into())
            }
            _ => Ok(text.into()),
        }
    }
}

/// Sets or removes the value at a path.
fn set(object: &mut Value, path: &[&str], value: Option<Value>) {
    if !object.is_object() {
        *object = Map::new().into();
    }
    match (path, value) {
        ([key], None) => drop(object.as_object_mut().map(|fields| fields.remove(*key))),
        ([key], Some(value)) => object[key] = value,
        ([key, rest @ ..], value) if value.is_some() || object.get(key).is_some() => {
            set(&mut object[key], rest, value);
        }
        _ => {}
    }
}

impl SettingsArgs {
    pub(super) fn is_empty(&self) -> bool {
        self.pairs.is_empty() && self.file.is_none()
    }

    /// Returns the settings after the change. `schema` is the name of their schema.
    pub(super) fn apply(&self, schema: &str, current: Value) -> Result<Value, CommandError> {
        let setting_error = |location: &str, message| {
            CommandError::Absent(format!("{}: {message}", escape::line(location)))
        };
        let mut settings = match &self.file {
            Some(path) => read_file(path)
                .map_err(|message| setting_error(&path.display().to_string(), message))?,
            None => current,
        };
        let document = hookgate_api::openapi();
        let mut seen_keys = HashSet::new();
        let schema = Schema::from_name(&document["components"]["schemas"], schema);
        for (position, pair) in (1..).zip(&self.pairs) {
            // The error does not quote the argument, which may be a secret.
            let malformed_error = || {
                setting_error(
                    &format!("setting {position}"),
                    "write it as KEY=VALUE".into(),
                )
            };
            let (key, text) = pair.split_once('=').ok_or_else(malformed_error)?;
            if !seen_keys.insert(key) {
                return Err(setting_error(
                    key,
                    "the key is given twice\nhint: separate the values of a list with commas"
                        .into(),
                ));
            }
            let (path, schema) = schema
                .find(key.trim())
                .map_err(|message| setting_error(key, message))?;
            let value = (!text.is_empty()).then(|| schema.parse(text)).transpose();
            set(
                &mut settings,
                &path,
                value.map_err(|message| setting_error(key, message))?,
            );
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn apply(schema: &str, current: Value, pairs: &[&str]) -> Result<Value, String> {
        let arguments = SettingsArgs {
            pairs: pairs.iter().map(ToString::to_string).collect(),
            file: None,
            plan: PlanArgs::default(),
        };
        arguments
            .apply(schema, current)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn each_setting_is_parsed_with_the_type_that_the_schema_gives_its_key() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("key");
        std::fs::write(&file, "\u{feff}hush\r\n").unwrap();
        let secrets =
            ["secrets", "oauth2.client_secret"].map(|key| format!("{key}=file:{}", file.display()));
        let pairs = [
            "url=https://a/?b=c,d",
            "allow_private=True",
            "max_per_second=5",
            "retry_statuses=409, 4xx",
            "headers.x.y=1",
            "timeout=",
            "basic_auth.user=",
            &secrets[0],
            &secrets[1],
        ];
        assert_eq!(
            apply(
                "DestinationSettings",
                json!({ "timeout": "1s", "request": "original" }),
                &pairs
            )
            .unwrap(),
            json!({
                "url": "https://a/?b=c,d", "allow_private": true, "max_per_second": 5, "retry_statuses": [409, "4xx"],
                "headers": { "x.y": "1" }, "request": "original", "secrets": ["hush"], "oauth2": { "client_secret": "hush" },
            })
        );
        for pair in ["to=,", "to=[]"] {
            assert_eq!(
                apply("RouteSettings", json!({}), &[pair]).unwrap(),
                json!({ "to": [] })
            );
        }
    }

    #[test]
    fn a_transforms_option_is_json_or_else_text() {
        let pairs = [
            "transform_options.fields=[\"a\"]",
            "transform_options.id=/id",
            "template.body={}",
        ];
        assert_eq!(
            apply("DestinationSettings", json!({}), &pairs).unwrap(),
            json!({ "transform_options": { "fields": ["a"], "id": "/id" }, "template": { "body": "{}" } })
        );
    }

    #[test]
    fn an_error_names_the_key_and_quotes_no_secret() {
        for (pairs, expected) in [
            (
                &["plugn=hush"][..],
                "plugn: there is no such key\nhint: did you mean",
            ),
            (
                &["secrets.secret=hush"],
                "secrets.secret: give the secret as env:NAME or file:PATH",
            ),
            (&["secrets=hush"], "secrets: this key has keys of its own"),
            (&["plugin.a=hush"], "plugin.a: there is no such key"),
            (
                &["store_bodies=hush"],
                "store_bodies: the value must be true or false",
            ),
            (
                &["search=/a", "search=hush"],
                "search: the key is given twice",
            ),
            (&["hush"], "setting 1: write it as KEY=VALUE"),
        ] {
            let error = apply("SourceSettings", json!({}), pairs).unwrap_err();
            assert!(
                error.starts_with(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
