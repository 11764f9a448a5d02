//! Converts between JSON and template values.
//!
//! Objects and arrays keep their text, so they print exactly as they were received. Their entries are parsed at the first
//! access, because a template usually reads a few fields of a large body.

use std::fmt::{self, Write as _};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use minijinja::value::{Enumerator, Object, ObjectRepr, ValueKind};
use minijinja::{Error, ErrorKind, Value};
use serde::de::{Deserializer as _, Error as _, Visitor};

use crate::absent::is_null_or_missing;
use crate::decimal::{self, Decimal};
use crate::scan::{self, EntrySpan};

/// The maximum nesting. Comparing and printing values is recursive.
pub(crate) const MAX_DEPTH: usize = 64;

/// The maximum number of entries of an object, array or form.
pub(crate) const MAX_ENTRIES: usize = 100_000;

/// Up to this many entries, comparing names is faster than building a map.
const MAX_LINEAR_SCAN: usize = 128;

pub(crate) fn invalid_operation(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::InvalidOperation, message.into())
}

fn too_deep_error() -> Error {
    invalid_operation(format!("a value exceeds the limit of {MAX_DEPTH} levels"))
}

/// JSON text that is printed unchanged: the result of `tojson`, or a number that no numeric type can hold.
#[derive(Debug)]
pub(crate) struct JsonText(pub String);

impl Object for JsonText {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An object or array within a document.
#[derive(Debug)]
pub(crate) struct Container {
    document: Arc<str>,
    range: Range<usize>,
    depth: usize,
    entries: OnceLock<Result<Vec<Entry>, String>>,
    /// The position of each name in `entries`. A lookup in a small object does not need it.
    names: OnceLock<Value>,
}

/// An entry's position in the text of its container, and its value once that has been read.
#[derive(Debug)]
struct Entry {
    span: EntrySpan,
    value: OnceLock<Value>,
}

pub(crate) fn parse(text: &str) -> Result<Value, Error> {
    let (text, not_json) = (text.trim(), |error| {
        invalid_operation(format!("the text is not valid JSON: {error}"))
    });
    if !text.starts_with(['{', '[']) {
        return scan::validate(text)
            .map(|()| parse_scalar(text))
            .map_err(not_json);
    }
    let root = Container::new(text.into(), 0..text.len(), 1);
    let entries = match root.parse() {
        Err(error) if error.is_data() => return Ok(invalid_operation(error.to_string()).into()),
        parsed => Ok(parsed.map_err(not_json)?).into(),
    };
    Ok(Value::from_object(Container { entries, ..root }))
}

/// Converts valid JSON that is neither an object nor an array.
fn parse_scalar(text: &str) -> Value {
    let value = match text {
        "null" => Some(().into()),
        "true" | "false" => Some((text == "true").into()),
        _ if text.starts_with('"') => serde_json::Deserializer::from_str(text)
            .deserialize_bytes(LossyString)
            .ok(),
        "-0" => Some(Decimal::wrap(0.into(), text)),
        _ if text.contains(['.', 'e', 'E']) => text
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .map(|number| Decimal::wrap(number.into(), text)),
        _ => text
            .parse::<i64>()
            .map(Value::from)
            .or_else(|_| text.parse::<i128>().map(Value::from))
            .ok(),
    };
    value.unwrap_or_else(|| Value::from_object(JsonText(text.to_owned())))
}

/// Accepts half of a surrogate pair, which providers send when they shorten text.
struct LossyString;

impl Visitor<'_> for LossyString {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Value, E> {
        Ok(std::str::from_utf8(bytes)
            .map_or_else(|_| String::from_utf8_lossy(bytes).into(), Value::from))
    }
}

impl Container {
    fn new(document: Arc<str>, range: Range<usize>, depth: usize) -> Self {
        Self {
            document,
            range,
            depth,
            entries: OnceLock::new(),
            names: OnceLock::new(),
        }
    }

    fn text(&self) -> &str {
        &self.document[self.range.clone()]
    }

    fn is_object(&self) -> bool {
        self.text().starts_with('{')
    }

    fn parse(&self) -> serde_json::Result<Vec<Entry>> {
        let expected = if self.is_object() {
            self.range.len() / 24
        } else {
            0
        };
        let mut entries = Vec::with_capacity(expected.min(MAX_LINEAR_SCAN));
        scan::for_each_entry(self.text(), |span| {
            if entries.len() == MAX_ENTRIES {
                return Err(serde_json::Error::custom(format!(
                    "a value exceeds the limit of {MAX_ENTRIES} entries"
                )));
            }
            entries.push(Entry {
                span,
                value: OnceLock::new(),
            });
            Ok(())
        })?;
        Ok(entries)
    }

    fn entries(&self) -> Result<&[Entry], Error> {
        self.entries
            .get_or_init(|| self.parse().map_err(|error| error.to_string()))
            .as_deref()
            .map_err(invalid_operation)
    }

    fn names(&self, entries: &[Entry]) -> &Value {
        let name = |entry: &Entry| parse_scalar(&self.text()[entry.span.name.clone()]);
        self.names
            .get_or_init(|| Value::from_pairs(entries.iter().map(name).zip(0_usize..)))
    }

    /// Of several entries with the same name, the last one counts.
    fn position(&self, entries: &[Entry], key: &Value) -> Option<usize> {
        if !self.is_object() {
            return key.as_usize();
        }
        if entries.len() > MAX_LINEAR_SCAN {
            return self.names(entries).get_item(key).ok()?.as_usize();
        }
        let text = self.text();
        let wanted_name = key.as_str()?;
        entries.iter().rposition(|Entry { span, .. }| {
            let inner = span.name.start + 1..span.name.end - 1;
            if span.is_escaped {
                // An escape sequence makes a name longer, at most sixfold.
                (wanted_name.len()..=6 * wanted_name.len()).contains(&inner.len())
                    && parse_scalar(&text[span.name.clone()]) == *key
            } else {
                inner.end - inner.start == wanted_name.len() && text[inner] == *wanted_name
            }
        })
    }

    fn value(&self, Entry { span, .. }: &Entry) -> Result<Value, Error> {
        let range = self.range.start + span.value.start..self.range.start + span.value.end;
        let text = &self.document[range.clone()];
        if !text.starts_with(['{', '[']) {
            return Ok(parse_scalar(text));
        }
        if self.depth == MAX_DEPTH {
            return Err(too_deep_error());
        }
        let inner = Self::new(Arc::clone(&self.document), range, self.depth + 1);
        // A value with too many entries fails here, because asking for its length cannot fail.
        if text.len() > MAX_ENTRIES {
            inner.entries()?;
        }
        Ok(Value::from_object(inner))
    }
}

impl Object for Container {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        if self.is_object() {
            ObjectRepr::Map
        } else {
            ObjectRepr::Seq
        }
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let entries = match self.entries() {
            Ok(entries) => entries,
            Err(error) => return Some(error.into()),
        };
        let entry = entries.get(self.position(entries, key)?)?;
        Some(decimal::read(entry.value.get_or_init(|| {
            self.value(entry).unwrap_or_else(Value::from)
        })))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        match self.entries() {
            Ok(entries) if self.is_object() => Enumerator::Values(
                self.names(entries)
                    .try_iter()
                    .into_iter()
                    .flatten()
                    .collect(),
            ),
            Ok(entries) => Enumerator::Seq(entries.len()),
            Err(_) => Enumerator::NonEnumerable,
        }
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        let entries = self.entries().ok()?;
        if self.is_object() {
            self.names(entries).len()
        } else {
            Some(entries.len())
        }
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.text()[1..].trim_start().len() > 1
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// Appends text as the content of a JSON string.
pub(crate) fn escape(text: &str, out: &mut String) {
    let quoted = serde_json::to_string(text).unwrap_or_default();
    out.push_str(
        quoted
            .get(1..quoted.len().saturating_sub(1))
            .unwrap_or_default(),
    );
}

pub(crate) fn quote(text: &str, out: &mut String) {
    out.push('"');
    escape(text, out);
    out.push('"');
}

pub(crate) fn too_large_message(limit: usize) -> String {
    format!("the output exceeds the limit of {limit} bytes")
}

/// Converts a value to JSON of at most `limit` bytes.
pub(crate) fn print(value: &Value, limit: usize, indent: Option<usize>) -> Result<String, Error> {
    let mut out = String::new();
    append(value, &mut out, limit, indent, 0).map(|()| out)
}

fn append(
    value: &Value,
    out: &mut String,
    limit: usize,
    indent: Option<usize>,
    depth: usize,
) -> Result<(), Error> {
    let break_line = |out: &mut String, depth: usize| {
        if let Some(width) = indent {
            out.push('\n');
            out.extend(std::iter::repeat_n(
                ' ',
                width
                    .saturating_mul(depth)
                    .min(limit.saturating_sub(out.len())),
            ));
        }
    };
    let raw = value
        .downcast_object_ref()
        .filter(|_| indent.is_none())
        .map(Container::text);
    let raw = raw.or_else(|| {
        value
            .downcast_object_ref()
            .map(|Decimal { digits, .. }| &**digits)
    });
    match (
        raw.or_else(|| value.downcast_object_ref().map(|JsonText(text)| &**text)),
        value.kind(),
    ) {
        (Some(text), _) => out.push_str(text),
        _ if depth > MAX_DEPTH => return Err(too_deep_error()),
        _ if is_null_or_missing(value) => out.push_str("null"),
        (_, ValueKind::Bool) => out.push_str(if value.is_true() { "true" } else { "false" }),
        (_, ValueKind::Number) => write!(out, "{value}")?,
        (_, ValueKind::Invalid) => return Err(invalid_operation(value.to_string())),
        (_, kind @ (ValueKind::Map | ValueKind::Seq | ValueKind::Iterable)) => {
            let is_map = kind == ValueKind::Map;
            out.push(if is_map { '{' } else { '[' });
            for (index, mut item) in value.try_iter()?.enumerate() {
                out.extend((index > 0).then_some(','));
                break_line(out, depth + 1);
                if is_map {
                    quote(&item.to_string(), out);
                    out.push_str(if indent.is_some() { ": " } else { ":" });
                    item = value.get_item(&item)?;
                }
                append(&item, out, limit, indent, depth + 1)?;
            }
            if !out.ends_with(['{', '[']) {
                break_line(out, depth);
            }
            out.push(if is_map { '}' } else { ']' });
        }
        _ => quote(&value.to_string(), out),
    }
    if out.len() > limit {
        Err(invalid_operation(too_large_message(limit)))
    } else {
        Ok(())
    }
}
