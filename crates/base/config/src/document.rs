//! Parses a TOML configuration and maps each key path to its line number.
//!
//! Deserialization does not stop at the first invalid entry. The entry is recorded as a problem and removed, and the
//! rest is deserialized again, so that all problems are reported together. The messages built here never quote a value,
//! because the value may be a secret.

mod keys;
mod quantities;
pub mod syntax;
mod text;

use std::path::Path;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error};

use crate::problem::{KeyPath, Problem, Problems, nearest_name_hint};
use crate::secret::Environment;
use keys::KeyLines;
pub use quantities::retention_warning;

/// Maximum number of deserialization errors reported for one file. Each error costs another pass over the file.
const MAX_REPORTED_ERRORS: usize = 50;

/// The root type of a configuration file. Every key must have a default, which replaces an invalid value.
pub trait Shape: DeserializeOwned + Default {
    /// The command that creates such a file. It is suggested when the file is missing.
    const WRITTEN_BY: Option<&str> = None;

    /// Returns whether the value at this key path must be a table, so that a list there is an error.
    fn is_table(keys: &[&str]) -> bool;
}

/// Returns `BUCKET/KEY` if `file` has the form `s3://BUCKET/KEY`.
pub fn in_s3(file: &Path) -> Option<&str> {
    let (scheme, path) = file.to_str()?.split_once("://")?;
    scheme.eq_ignore_ascii_case("s3").then_some(path)
}

/// The positions of the keys in a parsed file, used to add line numbers to problems.
pub struct Document {
    /// The line number of every key.
    lines: KeyLines,
}

impl Document {
    /// Reads and parses a file, an environment variable (`env:NAME`) or an S3 object. Returns `None` if the text cannot
    /// be read or is not TOML.
    pub fn read<T: Shape>(
        file: &Path,
        environment: &impl Environment,
        problems: &mut Problems,
    ) -> Option<(Self, T)> {
        let text = match file.to_str().and_then(|path| path.strip_prefix("env:")) {
            Some(name) => text::from_variable(name, environment.variable(name), problems),
            None if in_s3(file).is_some() => text::from_s3(environment.object(), problems),
            None => text::from_file(environment.file(file), T::WRITTEN_BY, problems),
        }?;
        Self::parse(&syntax::with_line_feeds(&text), problems)
    }

    fn parse<T: Shape>(text: &str, problems: &mut Problems) -> Option<(Self, T)> {
        let (root, errors) = DeTable::parse_recoverable(text);
        let lines = LineIndex::new(text);
        let document = Self {
            lines: KeyLines::new(root.get_ref(), &|offset| lines.line(offset)),
        };
        let mut is_toml = true;
        for error in &errors {
            let duplicate_problem = document.duplicate_key_problem(error, text, &lines);
            is_toml &= duplicate_problem.is_some();
            problems.add(duplicate_problem.unwrap_or_else(|| syntax_error(error, text, &lines)));
        }
        // Duplicate keys do not prevent reading the rest of the file, but other syntax errors do.
        if !is_toml {
            return None;
        }
        quantities::check::<T>(root.get_ref(), &mut Vec::new(), problems);
        Some((document, deserialize_config(root, text, &lines, problems)))
    }

    /// If `error` is about a duplicate key or table, returns a problem that names the line of the first definition.
    /// Returns `None` for any other error.
    fn duplicate_key_problem(
        &self,
        error: &Error,
        text: &str,
        lines: &LineIndex,
    ) -> Option<Problem> {
        let error_offset = error
            .span()
            .filter(|_| error.message().starts_with("duplicate key"))?
            .start;
        let text_before = text.get(..error_offset)?;
        let header = |line: &str| parse_table_header(line);
        let line = lines.line(error_offset);
        let line_start = text_before.rfind('\n').map_or(0, |end| end + 1);
        let whole_line = text.get(line_start..)?.lines().next()?;
        let (path, message, hint) = if let Some(path) = header(whole_line) {
            (path, "this table", "merge the two tables")
        } else {
            let parent_table = text_before[..line_start]
                .lines()
                .rev()
                .find_map(header)
                .unwrap_or_default();
            let path = parent_table
                .keys()
                .iter()
                .cloned()
                .chain(parse_dotted_keys(whole_line)?)
                .collect();
            (path, "this key", "remove one of the definitions")
        };
        let message = match self
            .first_definition_line(&path, &text_before[..line_start])
            .filter(|first| *first < line)
        {
            Some(first) => format!("{message} is defined twice, first at line {first}"),
            None => format!("{message} is defined twice"),
        };
        Some(Problem::error(path, message).hint(hint).at_line(line))
    }

    /// Returns the line on which a key or table is first defined: the line of its header if `before` contains one, or
    /// else the first line with a key at or under `path`.
    fn first_definition_line(&self, path: &KeyPath, before: &str) -> Option<usize> {
        let header = before
            .lines()
            .position(|line| parse_table_header(line).as_ref() == Some(path));
        header
            .map(|before| before + 1)
            .or_else(|| self.lines.first_line_under(path.keys()))
    }

    /// Returns whether the text has no keys.
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Gives each problem without a line number the line of its key. A missing key gets the line of the enclosing
    /// table.
    pub fn locate(&self, problems: &mut Problems) {
        for problem in problems.iter_mut().filter(|problem| problem.line.is_none()) {
            problem.line = self.lines.nearest_line(problem.path.keys());
        }
    }
}

/// Returns the table's path if `line` is a table header.
fn parse_table_header(line: &str) -> Option<KeyPath> {
    let line = line.trim_start();
    line.starts_with('[').then_some(())?;
    let table = DeTable::parse(line).ok()?;
    let mut path = KeyPath::default();
    push_nested_keys(table.get_ref(), &mut path);
    Some(path)
}

/// Returns the keys in a line of the form `a.b = VALUE`, in order. The value is ignored, because it may continue on
/// later lines.
fn parse_dotted_keys(line: &str) -> Option<Vec<String>> {
    let (keys, _) = line.split_once('=')?;
    let assignment = format!("{keys} = 0");
    let table = DeTable::parse(&assignment).ok()?;
    let mut path = KeyPath::default();
    push_nested_keys(table.get_ref(), &mut path);
    Some(path.keys().to_vec())
}

/// Descends through nested tables that have one key each, and appends the keys to `path`.
fn push_nested_keys(table: &DeTable<'_>, path: &mut KeyPath) {
    for (key, value) in table {
        *path = path.then(key.get_ref());
        let mut value = value.get_ref();
        // A `[[header]]` parses as an array that contains one table.
        if let DeValue::Array(list) = value
            && let Some(first) = list.first()
        {
            value = first.get_ref();
        }
        if let DeValue::Table(nested) = value {
            push_nested_keys(nested, path);
        }
    }
}

/// The byte offsets of the newlines in a text.
struct LineIndex(Vec<usize>);

impl LineIndex {
    fn new(text: &str) -> Self {
        Self(
            text.bytes()
                .enumerate()
                .filter(|(_, b)| *b == b'\n')
                .map(|(at, _)| at)
                .collect(),
        )
    }

    /// Returns the 1-based line number of the byte at `offset`.
    fn line(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}

fn syntax_error(error: &Error, text: &str, lines: &LineIndex) -> Problem {
    // The parser appends "expected nothing" to errors about trailing input, which does not help the reader.
    let message = error.message().trim_end_matches(", expected nothing");
    let description = format!("invalid TOML: {message}");
    let problem = Problem::error(KeyPath::default(), description);
    let Some(span) = error.span() else {
        return problem;
    };
    let problem = problem.at_line(lines.line(span.start));
    match syntax::hint(text, span.start) {
        Some(hint) => problem.hint(hint),
        None => problem,
    }
}

/// Deserializes the file. Invalid entries are reported as problems and replaced by their defaults.
fn deserialize_config<T: Shape>(
    mut root: Spanned<DeTable<'_>>,
    text: &str,
    lines: &LineIndex,
    problems: &mut Problems,
) -> T {
    reject_lists::<T>(root.get_mut(), &KeyPath::default(), problems);
    if let Ok(config) = T::deserialize(Deserializer::from(root)) {
        return config;
    }
    // Deserialization consumes the tables, which are many times larger than the text. Parsing an invalid file again
    // saves copying them for every valid file.
    let (mut root, _) = DeTable::parse_recoverable(text);
    reject_lists::<T>(root.get_mut(), &KeyPath::default(), &mut problems.none());
    for _ in 0..MAX_REPORTED_ERRORS {
        let error = match T::deserialize(Deserializer::from(root.clone())) {
            Ok(config) => return config,
            Err(error) => error,
        };
        let path = error
            .span()
            .and_then(|span| remove_entry_at(root.get_mut(), &span));
        let is_path_known = path.is_some();
        let mut problem = describe_serde_error(path.unwrap_or_default(), error.message());
        problem.line = error.span().map(|span| lines.line(span.start));
        problems.add(problem);
        if !is_path_known {
            return T::default();
        }
    }
    T::deserialize(Deserializer::from(root)).unwrap_or_else(|_| {
        let message = format!(
            "the file has more than {MAX_REPORTED_ERRORS} invalid entries, so the rest was not checked"
        );
        problems.add(
            Problem::error(KeyPath::default(), message)
                .hint("fix the reported errors and check again"),
        );
        T::default()
    })
}

/// Reports each list that appears where a table is required, and replaces it with an empty table. The deserializer
/// would otherwise read the list's elements as the table's fields, in order.
fn reject_lists<T: Shape>(table: &mut DeTable<'_>, above: &KeyPath, problems: &mut Problems) {
    for (key, value) in table.iter_mut() {
        let path = above.then(key.get_ref());
        let keys: Vec<_> = path.keys().iter().map(String::as_str).collect();
        match value.get_mut() {
            _ if !T::is_table(&keys) => {}
            DeValue::Table(nested) => reject_lists::<T>(nested, &path, problems),
            list @ DeValue::Array(_) => {
                *list = DeValue::Table(DeTable::new());
                let message = "the value is a list, but must be a table";
                problems.add(
                    Problem::error(path.clone(), message).hint(format!("write it as [{path}]")),
                );
            }
            _ => {}
        }
    }
}

/// Removes the entry whose key or value is at `span`, and returns the entry's path.
fn remove_entry_at(table: &mut DeTable<'_>, span: &std::ops::Range<usize>) -> Option<KeyPath> {
    let mut entry_to_remove = None;
    for (key, value) in table.iter_mut() {
        let name = key.get_ref().to_string();
        if key.span() == *span || value.span() == *span || is_element(value.get_ref(), span) {
            entry_to_remove = Some((key.clone(), KeyPath::new(&[&name])));
            break;
        }
        if let Some(path) = remove_nested_entry_at(value.get_mut(), span) {
            let keys = path.keys().iter().cloned();
            return Some(std::iter::once(name).chain(keys).collect());
        }
    }
    let (key, path) = entry_to_remove?;
    table.remove(&key);
    Some(path)
}

/// Applies `remove_entry_at` to a nested table, or to the tables in an array.
fn remove_nested_entry_at(
    value: &mut DeValue<'_>,
    span: &std::ops::Range<usize>,
) -> Option<KeyPath> {
    match value {
        DeValue::Table(nested) => remove_entry_at(nested, span),
        DeValue::Array(list) => list.iter_mut().enumerate().find_map(|(index, element)| {
            let nested = remove_nested_entry_at(element.get_mut(), span)?;
            let element = KeyPath::default().element(index);
            Some(
                element
                    .keys()
                    .iter()
                    .chain(nested.keys())
                    .cloned()
                    .collect(),
            )
        }),
        _ => None,
    }
}

fn is_element(value: &DeValue<'_>, span: &std::ops::Range<usize>) -> bool {
    matches!(value, DeValue::Array(list) if list.iter().any(|element| element.span() == *span))
}

/// Converts an error message from serde into a problem that an operator can understand.
pub fn describe_serde_error(path: KeyPath, message: &str) -> Problem {
    if let Some((name, known)) = parse_unknown_name_error(message, "unknown field ") {
        return Problem::error(path, "unknown key").hint(nearest_name_hint(
            name,
            "valid keys",
            known,
        ));
    }
    if let Some((name, known)) = parse_unknown_name_error(message, "unknown variant ") {
        return Problem::error(path, "unknown value").hint(nearest_name_hint(
            name,
            "valid values",
            known,
        ));
    }
    Problem::error(path, without_value(message))
}

/// Extracts the unknown name and the known names from serde's "unknown field `name`, expected one of `a`, `b`". The
/// message is split at the last ", expected ", because the unknown name is user input. That input may contain the same
/// words or backticks, and may be a secret that must not be listed among the known names.
fn parse_unknown_name_error<'a>(
    message: &'a str,
    kind: &str,
) -> Option<(&'a str, impl Iterator<Item = &'a str>)> {
    let rest = message.strip_prefix(kind)?;
    let (name, known) = rest.rsplit_once(", expected ").unwrap_or((rest, ""));
    Some((name.trim_matches('`'), known.split('`').skip(1).step_by(2)))
}

/// Rewrites a type error such as "invalid type: string \"…\", expected a map" so that it omits the value.
fn without_value(message: &str) -> String {
    let parse_found_and_expected = |kind: &str| {
        let (found, expected) = message.strip_prefix(kind)?.split_once(", expected ")?;
        // The value itself may contain ", expected ", so use the text after the last occurrence.
        let expected = expected
            .rsplit_once(", expected ")
            .map_or(expected, |(_, last)| last);
        let found = found.split([' ', '`', '"']).next().unwrap_or(found);
        Some((toml_type_name(found), toml_type_name(expected)))
    };
    if let Some((found, expected)) = parse_found_and_expected("invalid type: ") {
        return format!("the value is {found}, but must be {expected}");
    }
    match parse_found_and_expected("invalid value: ") {
        Some((_, expected)) => format!("the value must be {expected}"),
        None => message.to_owned(),
    }
}

fn toml_type_name(kind: &str) -> &str {
    match kind {
        "string" | "a string" => "a string",
        "integer" => "a number",
        "floating" => "a number with a fraction",
        "boolean" => "true or false",
        "a boolean" => "`true` or `false`",
        "sequence" | "a sequence" => "a list",
        "map" | "a map" => "a table",
        "usize" | "u64" | "u32" => "a non-negative integer that is not too large",
        other if other.starts_with("struct ") => "a table",
        "path" => "a path",
        other => other,
    }
}
