//! Replaces the values of named fields in JSON or in a form. Any other body fails, so that nothing is sent unredacted.

use std::borrow::Cow;

use hookgate_template::FORM;
use hookgate_template::charset::{Charset, split_field, unescape};
use hookgate_template::scan::for_each_entry;
use hookgate_transform::{Event, Item, Transform, pointer_segments};
use serde::Deserialize;
use serde::de::Error as _;
use serde_json::value::RawValue;

const MAX_DEPTH: usize = 64;

/// Longer values are documents, which no header or URL repeats.
const MAX_REPORTED_BYTES: usize = 8 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Redact {
    fields: Vec<Field>,
    replacement: Option<String>,
    /// Whether a second item has the replacement and each removed value, on lines of their own. The worker sets this, and
    /// masks the values in the rest of the request.
    #[serde(default)]
    report: bool,
}

hookgate_transform::transform!(Redact);

#[derive(Deserialize)]
#[serde(from = "String")]
enum Field {
    /// A name at any depth.
    Name(Pattern),
    /// The segments of a JSON pointer, in which `*` matches any name or index.
    Pointer(Vec<Pattern>),
}

/// A name in lower case, or `None` for any name.
struct Pattern(Option<String>);

impl Pattern {
    /// Only the ASCII letters of `name` may be in upper case.
    fn matches(&self, name: &str) -> bool {
        // The comparison starts at the end, because the names in an object often share a prefix.
        self.0.as_ref().is_none_or(|wanted| {
            wanted.len() == name.len()
                && wanted
                    .bytes()
                    .zip(name.bytes())
                    .rev()
                    .all(|(wanted, byte)| wanted == byte.to_ascii_lowercase())
        })
    }
}

impl From<String> for Field {
    fn from(text: String) -> Self {
        let text = text.trim().to_lowercase();
        if text.starts_with('/') {
            Self::Pointer(
                pointer_segments(&text)
                    .map(|name| Pattern((name != "*").then_some(name)))
                    .collect(),
            )
        } else {
            Self::Name(Pattern(Some(text)))
        }
    }
}

impl Redact {
    fn replacement(&self) -> &str {
        self.replacement.as_deref().unwrap_or("[redacted]")
    }

    /// Returns the patterns of the names to replace in the container at `path`.
    fn patterns(&self, path: &[impl AsRef<str>]) -> Vec<&Pattern> {
        let patterns = self.fields.iter().filter_map(|field| match field {
            Field::Name(name) => Some(name),
            Field::Pointer(segments) => {
                let (last, parents) = segments.split_last()?;
                let is_here = parents.len() == path.len()
                    && parents
                        .iter()
                        .zip(path)
                        .all(|(parent, name)| parent.matches(name.as_ref()));
                is_here.then_some(last)
            }
        });
        patterns.collect()
    }

    /// Returns whether to replace the value at `path`, which is in lower case.
    fn matches(&self, path: &[String]) -> bool {
        path.split_last().is_some_and(|(name, parents)| {
            self.patterns(parents)
                .iter()
                .any(|pattern| pattern.matches(name))
        })
    }

    /// Returns a JSON object or array in which all other bytes are unchanged.
    fn json(&self, text: &str, removed: &mut String) -> serde_json::Result<String> {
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
            list_json_values(value, 0, removed)?;
        }
        Ok(output + &text[copied..])
    }

    /// Returns a form in which all other bytes are unchanged.
    fn form(
        &self,
        body: &[u8],
        charset: Charset,
        removed: &mut String,
    ) -> serde_json::Result<Vec<u8>> {
        let mut fields = Vec::new();
        for field in body.split(|byte| *byte == b'&') {
            let (name, value) = split_field(field);
            let value = unescape(value);
            let value_charset = charset.preserving(&value);
            fields.push(
                match self.field(
                    &charset.decode_field(name),
                    &value_charset.decode(&value),
                    removed,
                )? {
                    Some(new) if !field.is_empty() => {
                        let escaped: String =
                            form_urlencoded::byte_serialize(&value_charset.encode(new)).collect();
                        Cow::Owned([name, b"=", escaped.as_bytes()].concat())
                    }
                    _ => Cow::Borrowed(field),
                },
            );
        }
        Ok(fields.join(&b'&'))
    }

    /// Returns the new value of a form's field, if it changes.
    fn field(
        &self,
        name: &str,
        value: &str,
        removed: &mut String,
    ) -> serde_json::Result<Option<String>> {
        // `data[email]` is the field `email` within `data`.
        let path: Vec<_> = name
            .split(['[', ']'])
            .filter(|part| !part.is_empty())
            .map(str::to_lowercase)
            .collect();
        let mut ancestors = (1..=path.len()).filter_map(|length| path.get(..length));
        if self.matches(&[name.to_lowercase()]) || ancestors.any(|path| self.matches(path)) {
            list_value(value, removed);
            Ok(Some(self.replacement().into()))
        } else if is_container(value) && serde_json::from_str::<&RawValue>(value).is_ok() {
            Ok(Some(self.json(value, removed)?).filter(|new| new != value))
        } else {
            // In truncated or otherwise invalid JSON, the end of a field's value is unknown.
            Ok(
                (is_container(value) && self.is_mentioned(value))
                    .then(|| self.replacement().into()),
            )
        }
    }

    /// Returns whether `text` has one of the fields' names in quotes.
    fn is_mentioned(&self, text: &str) -> bool {
        let text = text.to_lowercase().replace('\'', "\"");
        let mut names = self.fields.iter().filter_map(|field| match field {
            Field::Name(name) => name.0.as_ref(),
            Field::Pointer(segments) => segments.iter().rev().find_map(|name| name.0.as_ref()),
        });
        names.any(|name| text.contains(&format!("\"{name}\"")))
    }
}

fn is_container(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

/// Adds a line to the report. A text with a line break cannot occur in a header or a URL.
fn list_value(text: &str, removed: &mut String) {
    let text = text.trim();
    if !text.is_empty() && text.len() <= MAX_REPORTED_BYTES && !text.contains('\n') {
        removed.extend(["\n", &text.to_lowercase()]);
    }
}

/// Adds the strings and numbers in a JSON value to the report.
fn list_json_values(json: &str, depth: usize, removed: &mut String) -> serde_json::Result<()> {
    match json.as_bytes().first() {
        Some(b'{' | b'[') if depth < MAX_DEPTH => {
            return for_each_entry(json, |entry| {
                list_json_values(&json[entry.value], depth + 1, removed)
            });
        }
        Some(b'"') if json.len() <= MAX_REPORTED_BYTES => {
            list_value(
                &serde_json::from_str::<String>(json).unwrap_or_default(),
                removed,
            );
        }
        Some(b'-' | b'0'..=b'9') => list_value(json, removed),
        _ => {}
    }
    Ok(())
}

/// Collects the values to replace, in the order of the text.
struct Search<'a> {
    options: &'a Redact,
    path: Vec<Cow<'a, str>>,
    found: Vec<&'a str>,
}

impl<'a> Search<'a> {
    fn enter(&mut self, text: &'a str) -> serde_json::Result<()> {
        if self.path.len() == MAX_DEPTH {
            return Err(serde_json::Error::custom(format!(
                "it exceeds the limit of {MAX_DEPTH} levels"
            )));
        }
        let (patterns, mut index) = (self.options.patterns(&self.path), 0_usize);
        for_each_entry(text, |entry| {
            let name: Cow<'_, str> = if entry.name.is_empty() {
                index.to_string().into()
            } else if !entry.is_escaped
                && text
                    .as_bytes()
                    .get(entry.name.clone())
                    .is_some_and(<[u8]>::is_ascii)
            {
                text[entry.name.start + 1..entry.name.end - 1].into()
            } else {
                serde_json::from_str::<String>(&text[entry.name])?
                    .to_lowercase()
                    .into()
            };
            index += 1;
            if patterns.iter().any(|pattern| pattern.matches(&name)) {
                self.found.push(&text[entry.value]);
            } else if matches!(text.as_bytes().get(entry.value.start), Some(b'{' | b'[')) {
                self.path.push(name);
                self.enter(&text[entry.value])?;
                self.path.pop();
            }
            Ok(())
        })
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
        let content_type = event.content_type.unwrap_or_default().to_ascii_lowercase();
        let charset = Charset::detect(&content_type, &event.body);
        let bytes = event
            .body
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&event.body);
        // With a wrong charset, the name of a field might not be recognized.
        let decoded = charset
            .decode_strictly(bytes)
            .ok_or("the body is neither UTF-8 nor in the charset that it declares")?;
        // UTF-16 needs its byte order mark.
        let text = decoded.trim_start_matches('\u{feff}');
        let mark = &decoded[..decoded.len() - text.len()];
        let mut removed = self.replacement().replace(char::is_control, " ");
        let body = if is_container(text) {
            self.json(text, &mut removed).map(|mut json| {
                json.insert_str(0, mark);
                charset.encode(json)
            })
        } else if text.is_empty()
            || (content_type.starts_with(FORM) && mark.is_empty() && !charset.is_utf16())
        {
            self.form(bytes, charset, &mut removed)
        } else {
            return Err("the body is neither a JSON object or array nor a form".into());
        };
        let body = body.map_err(|error| format!("the JSON cannot be redacted: {error}"))?;
        let mut items = vec![Item::new(body)];
        items.extend(self.report.then(|| Item::new(removed.into_bytes())));
        Ok(items)
    }
}
