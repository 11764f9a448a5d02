//! Escapes each printed value for its place in the output.
//!
//! Values are escaped when they reach the final output. Text that a macro or a block captures stays plain, and is escaped as
//! one value when it is printed. A template therefore has no way to turn escaping off.

use std::cell::Cell;
use std::io;

use minijinja::value::ValueKind;
use minijinja::{Error, Output, Value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::absent::{IS_IN_PATH, is_null_or_missing};
use crate::{json, scan};

/// The maximum size of a header's value or a path.
const MAX_LINE_BYTES: usize = 8 << 10;

/// All but the unreserved characters of RFC 3986.
const RESERVED_CHARS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The kind of text that a template produces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// The source is an expression. The output is empty if it is false.
    Condition,
    /// A JSON document.
    Json,
    /// A URL-encoded form.
    Form,
    /// An XML document.
    Xml,
    /// Plain text, in which nothing is escaped.
    Text,
    /// The value of an HTTP header.
    Header,
    /// The path and query of a URL.
    Path,
}

/// The origin of a piece of output.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Piece {
    /// The template's own text.
    Literal,
    Text,
    /// An undefined value or null, whose text is empty.
    Missing,
    /// Any other value, as JSON.
    Json,
}

// MiniJinja passes only text from its formatter to its writer. Both run within one call on one thread.
thread_local! {
    static CURRENT_PIECE: Cell<Piece> = const { Cell::new(Piece::Literal) };
    static OUTPUT_LIMIT: Cell<usize> = const { Cell::new(0) };
}

pub(crate) fn set_limit(limit: usize) {
    OUTPUT_LIMIT.set(limit);
}

/// Converts a value to JSON, within the limit of the template that is being rendered.
pub(crate) fn to_json(value: &Value, indent: Option<usize>) -> Result<String, Error> {
    json::print(value, OUTPUT_LIMIT.get(), indent)
}

/// Replaces null, which MiniJinja would convert to the text `None`. A computed list or object that contains null becomes JSON,
/// like one from the body.
pub(crate) fn or_empty_text(value: &Value) -> Value {
    if is_null_or_missing(value) {
        return "".into();
    }
    let is_computed = matches!(
        value.kind(),
        ValueKind::Seq | ValueKind::Iterable | ValueKind::Map
    ) && value.downcast_object_ref::<json::Container>().is_none();
    let text = is_computed.then(|| to_json(value, None).ok()).flatten();
    // Either text can have the word in a string, but only JSON uses it for null.
    text.filter(|text| text.matches("null").count() > value.to_string().matches("null").count())
        .map_or_else(|| value.clone(), Value::from)
}

/// Prints the value of a `{{ }}` tag.
pub(crate) fn print(out: &mut Output<'_>, value: &Value) -> Result<(), Error> {
    let (piece, text) = match value.as_str() {
        Some(text) => (Piece::Text, text),
        None if is_null_or_missing(value) => (Piece::Missing, ""),
        None => (Piece::Json, &*to_json(value, None)?),
    };
    CURRENT_PIECE.set(piece);
    let write_result = out.write_str(text);
    CURRENT_PIECE.set(Piece::Literal);
    Ok(write_result?)
}

/// Replaces the three characters that have a meaning in XML text and in Slack's messages.
pub(crate) fn escape_markup(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Outside,
    InString,
    AfterBackslash,
    InQuery,
}

pub(crate) struct EscapingWriter {
    format: Format,
    position: Position,
    text: String,
    limit: usize,
}

impl EscapingWriter {
    pub fn new(format: Format, limit: usize) -> Self {
        set_limit(limit);
        IS_IN_PATH.set(format == Format::Path);
        let limit = if matches!(format, Format::Header | Format::Path) {
            MAX_LINE_BYTES
        } else {
            limit
        };
        Self {
            format,
            position: Position::Outside,
            text: String::new(),
            limit,
        }
    }

    fn append_json_literal(&mut self, text: &str) {
        for character in text.chars() {
            match (self.position, character) {
                // A string may span lines of the template, whichever line endings it was saved with.
                (Position::InString, '\r') => {}
                (Position::InString, '\n') => self.text.push_str(r"\n"),
                (Position::InString, '\t') => self.text.push_str(r"\t"),
                _ => self.text.push(character),
            }
            self.position = match (self.position, character) {
                (Position::Outside, '"') | (Position::AfterBackslash, _) => Position::InString,
                (Position::InString, '"') => Position::Outside,
                (Position::InString, '\\') => Position::AfterBackslash,
                (position, _) => position,
            };
        }
    }

    fn append(&mut self, piece: Piece, text: &str) -> Result<(), &'static str> {
        let out = &mut self.text;
        match (self.format, self.position, piece) {
            (Format::Json, _, Piece::Literal) => self.append_json_literal(text),
            (Format::Json, Position::InString, _) => json::escape(text, out),
            (Format::Json, Position::AfterBackslash, _) => {
                return Err("a value follows a backslash");
            }
            (Format::Json, _, Piece::Text) => json::quote(text, out),
            (Format::Json, _, Piece::Missing) => out.push_str("null"),
            (Format::Path, _, Piece::Literal) if text.contains('?') => {
                self.position = Position::InQuery;
                IS_IN_PATH.set(false);
                out.push_str(text);
            }
            (Format::Header, ..) if text.contains(char::is_control) => {
                return Err("a header cannot contain a line break or another control character");
            }
            (_, _, Piece::Literal)
            | (Format::Json | Format::Text | Format::Header | Format::Condition, ..) => {
                out.push_str(text);
            }
            // The URL would name another resource.
            (Format::Path, Position::Outside, _) if matches!(text, "" | "." | "..") => {
                return Err("a value in the path is missing, empty, `.` or `..`");
            }
            (Format::Path | Format::Form, ..) => {
                out.extend(utf8_percent_encode(text, RESERVED_CHARS));
            }
            (Format::Xml, ..) => {
                let is_forbidden = |c: char| c < ' ' && !matches!(c, '\t' | '\n' | '\r');
                out.push_str(
                    &escape_markup(text)
                        .replace('"', "&quot;")
                        .replace('\'', "&apos;")
                        .replace(is_forbidden, "\u{fffd}"),
                );
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<String, String> {
        if self.format == Format::Json {
            scan::validate(&self.text)
                .map_err(|error| format!("the output is not valid JSON: {error}"))?;
        }
        Ok(std::mem::take(&mut self.text))
    }
}

impl Drop for EscapingWriter {
    fn drop(&mut self) {
        IS_IN_PATH.set(false);
    }
}

impl io::Write for EscapingWriter {
    /// Unlike the default implementation, this also handles an empty value.
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let has_capacity = self.text.len() + bytes.len() <= self.limit;
        if has_capacity {
            let text = std::str::from_utf8(bytes).map_err(io::Error::other)?;
            self.append(CURRENT_PIECE.get(), text)
                .map_err(io::Error::other)?;
        }
        if has_capacity && self.text.len() <= self.limit {
            Ok(())
        } else {
            Err(io::Error::other(json::too_large_message(self.limit)))
        }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
