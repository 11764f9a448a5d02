//! Replaces the values of named fields in JSON or in a form. Any other body fails, so that nothing is sent unredacted.

use std::fmt;

use hookgate_transform::{Event, Item, Transform, pointer_segments};
use serde::Deserialize;
use serde::de::{Deserializer as _, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

const MAX_DEPTH: usize = 64;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Redact {
    fields: Vec<Field>,
    replacement: Option<String>,
}

hookgate_transform::transform!(Redact);

#[derive(Deserialize)]
#[serde(from = "String")]
enum Field {
    /// A name at any depth.
    Name(String),
    /// The segments of a JSON pointer, in which `*` matches any name or index.
    Pointer(Vec<String>),
}

impl From<String> for Field {
    fn from(text: String) -> Self {
        let text = text.trim().to_lowercase();
        if text.starts_with('/') {
            Self::Pointer(pointer_segments(&text).collect())
        } else {
            Self::Name(text)
        }
    }
}

impl Redact {
    fn replacement(&self) -> &str {
        self.replacement.as_deref().unwrap_or("[redacted]")
    }

    /// Returns whether to replace the value at `path`, which is in lower case.
    fn matches(&self, path: &[String]) -> bool {
        self.fields.iter().any(|field| match field {
            Field::Name(name) => path.last() == Some(name),
            Field::Pointer(wanted) => {
                wanted.len() == path.len()
                    && wanted
                        .iter()
                        .zip(path)
                        .all(|(wanted, name)| wanted == "*" || wanted == name)
            }
        })
    }

    /// Returns a JSON object or array in which all other bytes are unchanged.
    fn json(&self, text: &str) -> serde_json::Result<String> {
        let mut search = Search {
            options: self,
            path: Vec::new(),
            found: Vec::new(),
        };
        search.enter(text)?;
        let (replacement, mut output, mut copied) = (
            serde_json::to_string(self.replacement())?,
            String::with_capacity(text.len() + 64),
            0,
        );
        for value in search.found {
            let start = value.as_ptr().addr() - text.as_ptr().addr();
            output.extend([&text[copied..start], &replacement]);
            copied = start + value.len();
        }
        Ok(output + &text[copied..])
    }

    fn form(&self, text: &str) -> serde_json::Result<String> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        for (name, mut value) in form_urlencoded::parse(text.as_bytes()) {
            // `data[email]` is the field `email` within `data`.
            let path: Vec<_> = name
                .split(['[', ']'])
                .filter(|part| !part.is_empty())
                .map(str::to_lowercase)
                .collect();
            let mut ancestors = (1..=path.len()).filter_map(|length| path.get(..length));
            if self.matches(&[name.to_lowercase()]) || ancestors.any(|path| self.matches(path)) {
                value = self.replacement().into();
            } else if is_container(&value) && serde_json::from_str::<&RawValue>(&value).is_ok() {
                value = self.json(&value)?.into();
            }
            form.append_pair(&name, &value);
        }
        Ok(form.finish())
    }
}

fn is_container(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

/// Collects the values to replace, in the order of the text.
struct Search<'a> {
    options: &'a Redact,
    path: Vec<String>,
    found: Vec<&'a str>,
}

impl<'a> Search<'a> {
    fn enter(&mut self, text: &'a str) -> serde_json::Result<()> {
        if self.path.len() == MAX_DEPTH {
            return Err(serde_json::Error::custom(format!(
                "it exceeds the limit of {MAX_DEPTH} levels"
            )));
        }
        let mut parser = serde_json::Deserializer::from_str(text);
        parser.deserialize_any(self)?;
        parser.end()
    }

    fn entry(&mut self, name: String, value: &'a RawValue) -> serde_json::Result<()> {
        self.path.push(name);
        if self.options.matches(&self.path) {
            self.found.push(value.get());
        } else if is_container(value.get()) {
            self.enter(value.get())?;
        }
        self.path.pop();
        Ok(())
    }
}

impl<'a> Visitor<'a> for &mut Search<'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<(), A::Error> {
        let mut index = 0_usize;
        while let Some(value) = array.next_element()? {
            self.entry(index.to_string(), value)
                .map_err(A::Error::custom)?;
            index += 1;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some((mut name, value)) = object.next_entry::<String, _>()? {
            if name.is_ascii() {
                name.make_ascii_lowercase();
            } else {
                name = name.to_lowercase();
            }
            self.entry(name, value).map_err(A::Error::custom)?;
        }
        Ok(())
    }
}

impl Transform for Redact {
    fn check(&self) -> Result<(), String> {
        if self.fields.is_empty() {
            Err("`fields` is empty".into())
        } else {
            Ok(())
        }
    }

    fn apply(&self, event: Event) -> Result<Vec<Item>, String> {
        let text = std::str::from_utf8(&event.body)
            .map_err(|_| "the body is not UTF-8")?
            .trim_start_matches('\u{feff}');
        let content_type = event.content_type.unwrap_or_default().to_ascii_lowercase();
        let body = if is_container(text) {
            self.json(text)
        } else if text.is_empty() || content_type.starts_with("application/x-www-form-urlencoded") {
            self.form(text)
        } else {
            return Err("the body is neither a JSON object or array nor a form".into());
        };
        Ok(vec![Item::new(body.map_err(|error| {
            format!("the JSON cannot be redacted: {error}")
        })?)])
    }
}
