//! An event, and its conversion to the variables of templates.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use minijinja::Value;
use minijinja::value::{Enumerator, Object};

use crate::{decimal, json};

/// The media type of a URL-encoded form.
pub const FORM: &str = "application/x-www-form-urlencoded";

/// The fields of the variable `event`.
pub const EVENT_FIELDS: [&str; 6] = ["tenant", "source", "type", "id", "key", "time"];

pub(crate) const VARIABLES: [&str; 3] = ["body", "event", "headers"];

/// The parts of an event that programs see.
#[derive(Debug, Clone, Default)]
pub struct InputEvent {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The event type.
    pub kind: String,
    /// The event's id.
    pub id: String,
    /// The ordering key.
    pub key: Option<String>,
    /// The time in the format of RFC 3339.
    pub time: String,
    /// The body's media type.
    pub content_type: Option<String>,
    /// The provider's headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The decompressed body.
    pub body: Vec<u8>,
}

/// An event whose body is parsed when a template first reads it. Clones share the result.
#[derive(Debug, Clone)]
pub struct Input(Arc<Variables>);

#[derive(Debug)]
struct Variables {
    event: InputEvent,
    body: OnceLock<Value>,
}

impl From<InputEvent> for Input {
    fn from(event: InputEvent) -> Self {
        Self(Arc::new(Variables {
            event,
            body: OnceLock::new(),
        }))
    }
}

impl Input {
    /// Returns the event.
    pub fn event(&self) -> &InputEvent {
        &self.0.event
    }

    /// Returns the maximum size in bytes of the bodies that a program makes from this event.
    pub fn max_output(&self) -> usize {
        (1 << 20) + 2 * self.event().body.len()
    }

    pub(crate) fn variables(&self) -> Value {
        Value::from_dyn_object(Arc::clone(&self.0))
    }

    #[cfg(test)]
    pub(crate) fn is_parsed(&self) -> bool {
        self.0.body.get().is_some()
    }
}

impl Object for Variables {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let event = &self.event;
        Some(match key.as_str()? {
            "body" => decimal::read(self.body.get_or_init(|| parse_body(event))),
            "headers" => Value::from_object(Headers(Arc::clone(self))),
            "event" => Value::from_object(Attributes(Arc::clone(self))),
            _ => return None,
        })
    }
}

/// The variable `event`.
#[derive(Debug)]
struct Attributes(Arc<Variables>);

impl Object for Attributes {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let event = &self.0.event;
        Some(Value::from(match key.as_str()? {
            "tenant" => Some(&event.tenant),
            "source" => Some(&event.source),
            "type" => Some(&event.kind),
            "id" => Some(&event.id),
            "key" => event.key.as_ref(),
            "time" => Some(&event.time),
            _ => return None,
        }))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Str(&EVENT_FIELDS)
    }
}

#[derive(Debug)]
struct Headers(Arc<Variables>);

impl Headers {
    fn all_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let event = &self.0.event;
        let content_type = event
            .content_type
            .iter()
            .map(|value| ("content-type", &**value));
        content_type.chain(
            event
                .headers
                .iter()
                .map(|(name, value)| (&**name, &**value)),
        )
    }
}

impl Object for Headers {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let find = |wanted: &str| {
            self.all_headers()
                .find(|(name, _)| name.eq_ignore_ascii_case(wanted))
        };
        let key = key.as_str()?;
        Some(find(&key.replace('_', "-")).or_else(|| find(key))?.1.into())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        let mut names: Vec<_> = self
            .all_headers()
            .map(|(name, _)| Value::from(name))
            .collect();
        names.sort();
        names.dedup();
        Enumerator::Values(names)
    }
}

/// Returns the value of `body`. An error is a value too, which fails the template that reads it.
fn parse_body(event: &InputEvent) -> Value {
    let text = std::str::from_utf8(&event.body)
        .map_or_else(|_| String::from_utf8_lossy(&event.body), Into::into);
    let text = text.trim_start_matches('\u{feff}');
    let media_type = event
        .content_type
        .as_deref()
        .and_then(|all| all.split(';').next());
    let media_type = media_type.unwrap_or_default().trim().to_ascii_lowercase();
    let is_json =
        (media_type.ends_with("/json") || media_type.ends_with("+json")) && !text.trim().is_empty();
    // Some providers send JSON as text/plain, or as a form.
    if is_json || text.trim_start().starts_with(['{', '[']) {
        match json::parse(text) {
            Ok(value) => return value,
            Err(error) if is_json => return error.into(),
            Err(_) => {}
        }
    }
    if media_type == FORM {
        parse_form(text)
    } else {
        text.into()
    }
}

/// Returns whether a body is a URL-encoded form, and not JSON under that media type.
pub(crate) fn is_form(content_type: &str, body: &[u8]) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default();
    media_type.trim().eq_ignore_ascii_case(FORM)
        && !matches!(body.trim_ascii_start(), [b'{' | b'[', ..])
}

/// Returns the variable `body` of a URL-encoded form as JSON, or `None` for any other body.
pub fn form_to_json(content_type: &str, body: &[u8]) -> Option<String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let form = is_form(content_type, body).then(|| parse_form(&String::from_utf8_lossy(body)))?;
    json::print(&form, usize::MAX, None).ok()
}

fn parse_form(text: &str) -> Value {
    let mut fields = BTreeMap::<_, Vec<Value>>::new();
    for (count, (name, value)) in
        form_urlencoded::parse(text.trim_end_matches(['\r', '\n']).as_bytes()).enumerate()
    {
        if count == json::MAX_ENTRIES {
            return json::invalid_operation(format!(
                "the form exceeds the limit of {count} fields"
            ))
            .into();
        }
        fields.entry(name).or_default().push(value.into());
    }
    // GitHub and Slack wrap their JSON in this field.
    if let (1, Some([payload])) = (fields.len(), fields.get("payload").map(Vec::as_slice))
        && let Some(Ok(object)) = payload
            .as_str()
            .filter(|text| text.starts_with('{'))
            .map(json::parse)
    {
        return object;
    }
    Value::from_pairs(fields.into_iter().map(|(name, values)| match &values[..] {
        [only] => (name, only.clone()),
        _ => (name, values.into()),
    }))
}
