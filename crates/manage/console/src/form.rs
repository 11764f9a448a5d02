//! Describes the inputs of a form, and applies their values to the settings of an object.
//!
//! A form changes only the settings whose inputs the visitor has changed, so it keeps whatever else the API has set.

use hookgate_config::schema::api::Kind;
use serde_json::{Map, Value, json};

use crate::client::{Problem, Result};
use crate::fields::Fields;

pub(crate) enum InputKind {
    Text,
    /// A text that is written as a JSON string if it is empty, has a control character, or starts or ends with a blank.
    Exact,
    /// A text that may have several lines.
    Multiline,
    /// A JSON object.
    Json,
    Number,
    /// A whole number, or a text such as `30/m`, which the API validates.
    Rate,
    /// A setting that is off by default.
    Switch,
    /// One of these values, or the default. `true` and `false` are booleans.
    Select(&'static [&'static str]),
    /// Texts that are separated by commas.
    List,
    /// Like `List`, but digits are numbers.
    Statuses,
    /// Any number of these values.
    Choices(Vec<String>),
    /// Lines of the form `Name: value`.
    Headers,
    /// Like `Headers`, but the values are secrets and are added to the existing ones.
    SecretHeaders,
    Secret(SecretInput),
    /// A file to upload, which is not a setting.
    File,
}

impl From<Kind> for InputKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Text => Self::Text,
            Kind::Number => Self::Number,
            Kind::NumberOrText => Self::Rate,
            Kind::Boolean => Self::Switch,
            Kind::Secret | Kind::List(Kind::Secret) => Self::Secret(SecretInput {
                is_list: matches!(kind, Kind::List(_)),
                ..SecretInput::default()
            }),
            Kind::List(Kind::NumberOrText) => Self::Statuses,
            Kind::List(_) => Self::List,
            Kind::Map(Kind::Secret) => Self::SecretHeaders,
            Kind::Map(_) => Self::Headers,
            Kind::Object | Kind::Table(_) => Self::Json,
        }
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct SecretInput {
    /// Whether the setting is a list of values.
    pub is_list: bool,
    pub is_multiline: bool,
    /// Whether the browser offers to generate a Standard Webhooks secret.
    pub can_generate: bool,
}

pub(crate) struct Input {
    /// The setting's place in the object.
    pub path: Vec<String>,
    pub kind: InputKind,
    pub label: String,
    pub help: String,
    pub example: String,
    pub is_required: bool,
}

/// A group of inputs. One with a title can be collapsed.
pub(crate) struct Section {
    pub title: Option<&'static str>,
    pub inputs: Vec<Input>,
}

impl Section {
    pub fn open(inputs: impl Into<Vec<Input>>) -> Self {
        Self {
            title: None,
            inputs: inputs.into(),
        }
    }

    pub fn collapsed(title: &'static str, inputs: impl Into<Vec<Input>>) -> Self {
        Self {
            title: Some(title),
            inputs: inputs.into(),
        }
    }
}

fn value_to_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn parse_headers(text: &str) -> Option<Map<String, Value>> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines
        .map(|line| {
            line.split_once(':')
                .map(|(name, value)| (name.trim().to_owned(), value.trim().into()))
        })
        .collect()
}

/// Sets the value at `path`. `null` removes it, together with the objects that become empty.
fn set_at_path(settings: &mut Value, path: &[String], value: Value) {
    let Some((key, rest)) = path.split_first() else {
        *settings = value;
        return;
    };
    set_at_path(&mut settings[key], rest, value);
    if let Value::Object(fields) = settings {
        fields.retain(|name, field| {
            name != key || !(field.is_null() || field.as_object().is_some_and(Map::is_empty))
        });
    }
}

/// Returns whether a value has nothing that an input would show.
fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_blank),
        _ => false,
    }
}

fn value_at_path<'a>(settings: &'a Value, path: &[String]) -> &'a Value {
    path.iter().fold(settings, |value, key| &value[key])
}

impl Input {
    pub fn new(path: &[&str], label: &str, kind: InputKind) -> Self {
        Self {
            path: path.iter().map(ToString::to_string).collect(),
            kind,
            label: label.to_owned(),
            help: String::new(),
            example: String::new(),
            is_required: false,
        }
    }

    /// Creates the input for the name of a new object.
    pub fn object_name() -> Self {
        let help = "Lower-case letters, digits and hyphens. It cannot be changed later.";
        Self::new(&["name"], "Name", InputKind::Text)
            .help(help)
            .required(true)
    }

    pub fn help(self, help: &str) -> Self {
        Self {
            help: help.to_owned(),
            ..self
        }
    }

    pub fn example(self, example: &str) -> Self {
        Self {
            example: example.to_owned(),
            ..self
        }
    }

    pub fn required(self, is_required: bool) -> Self {
        Self {
            is_required,
            ..self
        }
    }

    /// Returns the name of the field, which is also how the API's errors name the setting.
    pub fn name(&self) -> String {
        self.path.join(".")
    }

    /// Returns the name of the field that decides what becomes of a secret's stored values.
    pub fn stored_name(&self) -> String {
        format!("{}:stored", self.name())
    }

    /// Returns whether an error of the API concerns this setting, or a part of it.
    pub fn matches_field(&self, field: &str) -> bool {
        field
            .strip_prefix(&self.name())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    }

    pub fn value<'a>(&self, settings: &'a Value) -> &'a Value {
        value_at_path(settings, &self.path)
    }

    /// Returns the setting as the input shows it. It has one element, except for `Choices`.
    pub fn display_values(&self, settings: &Value) -> Vec<String> {
        let value = self.value(settings);
        let items = || {
            value
                .as_array()
                .into_iter()
                .flatten()
                .map(value_to_text)
                .collect::<Vec<_>>()
        };
        let needs_quotes = |text: &str| {
            text.is_empty()
                || text.trim() != text
                || text.starts_with('"')
                || text.contains(char::is_control)
        };
        vec![match self.kind {
            InputKind::Choices(_) => return items(),
            InputKind::Exact if value.as_str().is_some_and(needs_quotes) => value.to_string(),
            InputKind::Json if !value.is_null() => format!("{value:#}"),
            InputKind::Text
            | InputKind::Multiline
            | InputKind::Json
            | InputKind::Exact
            | InputKind::Number
            | InputKind::Rate
            | InputKind::Select(_) => value_to_text(value),
            InputKind::List | InputKind::Statuses => items().join(", "),
            InputKind::Headers => {
                let entries = value.as_object().into_iter().flatten();
                entries
                    .map(|(name, value)| format!("{name}: {}\n", value_to_text(value)))
                    .collect()
            }
            InputKind::Switch if *value == true => "on".into(),
            InputKind::Switch
            | InputKind::SecretHeaders
            | InputKind::Secret(_)
            | InputKind::File => String::new(),
        }]
    }

    fn secret(&self, is_list: bool, stored: &Value, fields: &Fields) -> Value {
        let new_secret = fields.get(&self.name()).map(Value::from);
        let keep_count = match (fields.get(&self.stored_name()), &new_secret) {
            (Some("all"), _) | (None, None) => usize::MAX,
            (Some("newest"), _) => 1,
            _ => 0,
        };
        if !is_list {
            return new_secret
                .or_else(|| (keep_count > 0).then(|| stored.clone()))
                .unwrap_or_default();
        }
        let kept_values = stored
            .as_array()
            .into_iter()
            .flatten()
            .take(keep_count)
            .cloned();
        let secret_values: Vec<_> = new_secret.into_iter().chain(kept_values).collect();
        if secret_values.is_empty() {
            Value::Null
        } else {
            secret_values.into()
        }
    }

    /// Returns the setting's new value, or `null` to remove it.
    fn parse(&self, settings: &Value, fields: &Fields) -> Result<Value> {
        let name = self.name();
        let current_value = self.value(settings);
        let text = fields.get(&name).unwrap_or_default();
        let items = text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty());
        let invalid = |message| Problem::invalid(&name, message);
        let headers = || {
            parse_headers(text)
                .ok_or_else(|| invalid("write each entry on a line of its own, as `Name: value`"))
        };
        // A browser submits all line breaks alike.
        let displayed_text = self
            .display_values(settings)
            .concat()
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        Ok(match self.kind {
            InputKind::Secret(secret) => self.secret(secret.is_list, current_value, fields),
            InputKind::Choices(_) => fields.get_all(&name).collect(),
            _ if displayed_text.trim() == text => current_value.clone(),
            _ if text.is_empty() => Value::Null,
            InputKind::Exact => serde_json::from_str::<String>(text)
                .unwrap_or_else(|_| text.into())
                .into(),
            InputKind::Select(_) if matches!(text, "true" | "false") => (text == "true").into(),
            InputKind::Json => serde_json::from_str::<Map<String, Value>>(text)
                .map_err(|error| {
                    Problem::invalid(&name, &format!("this is not a JSON object: {error}"))
                })?
                .into(),
            InputKind::Text | InputKind::Multiline | InputKind::Select(_) | InputKind::File => {
                text.into()
            }
            InputKind::Number => text
                .parse::<u32>()
                .map_err(|_| invalid("the value must be a whole number"))?
                .into(),
            InputKind::Rate => text
                .parse::<u32>()
                .map_or_else(|_| text.into(), Value::from),
            InputKind::Switch => true.into(),
            InputKind::List => items.collect(),
            InputKind::Statuses => items
                .map(|item| {
                    item.parse::<u32>()
                        .map_or_else(|_| json!(item), Value::from)
                })
                .collect(),
            InputKind::Headers => headers()?.into(),
            InputKind::SecretHeaders => {
                let mut merged_entries = current_value.as_object().cloned().unwrap_or_default();
                let new = headers()?;
                merged_entries
                    .retain(|name, _| !new.keys().any(|other| other.eq_ignore_ascii_case(name)));
                merged_entries.into_iter().chain(new).collect()
            }
        })
    }
}

/// Returns the inputs of all sections.
pub(crate) fn inputs(sections: &[Section]) -> impl Iterator<Item = &Input> {
    sections.iter().flat_map(|section| &section.inputs)
}

/// Returns `stored` with the changes that a submitted form makes.
pub(crate) fn apply(sections: &[Section], stored: &Value, fields: &Fields) -> Result<Value> {
    let mut settings = stored.clone();
    for input in inputs(sections) {
        let value = input.parse(&settings, fields)?;
        set_at_path(&mut settings, &input.path, value);
    }
    // Clearing the inputs of a table removes it, although an empty list or a `false` in it looks unchanged.
    for input in inputs(sections) {
        for table in (1..input.path.len()).map(|length| &input.path[..length]) {
            let value = value_at_path(&settings, table);
            if is_blank(value) && value != value_at_path(stored, table) {
                set_at_path(&mut settings, table, Value::Null);
            }
        }
    }
    Ok(settings)
}

#[cfg(test)]
mod tests;
