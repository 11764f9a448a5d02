//! The file as TOML: from text to what it says, and from a key's path to its line.
//!
//! Reading stops at no mistake: what is wrong is noted, taken out, and the rest is read again, so that all
//! mistakes are told at once. Values are never repeated in what is told, since one may be a secret.

use std::collections::HashMap;
use std::path::Path;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error};

use crate::problem::{self, KeyPath, Problem, Problems, nearest};
use crate::secret::Environment;

/// The most mistakes that are told of one file: each costs one more reading.
const MAX_MISTAKES: usize = 50;

/// The characters after a syntax error among which its cause is looked for.
const NEAR: usize = 200;

/// A file's shape. Every key has a default, which stands in for a value that is wrong.
pub trait Shape: DeserializeOwned + Default {
    /// The command that writes such a file, for whoever has none.
    const WRITTEN_BY: Option<&str> = None;

    /// Returns whether a list in this place is refused because a table belongs there.
    fn is_table(keys: &[&str]) -> bool;
}

/// Returns `BUCKET/KEY` of a configuration that is named `s3://BUCKET/KEY`.
pub fn in_s3(file: &Path) -> Option<&str> {
    let (scheme, path) = file.to_str()?.split_once("://")?;
    scheme.eq_ignore_ascii_case("s3").then_some(path)
}

/// Where everything stands.
pub struct Document {
    /// The line of every key.
    lines: HashMap<KeyPath, usize>,
}

impl Document {
    /// Reads a file, the environment variable that `env:NAME` names, or an object in S3; `None` where there is no TOML at all.
    pub fn read<T: Shape>(
        file: &Path,
        surroundings: &impl Environment,
        problems: &mut Problems,
    ) -> Option<(Self, T)> {
        let text = match file.to_str().and_then(|path| path.strip_prefix("env:")) {
            Some(name) => problem::set(name, surroundings.variable(name), problems),
            None if in_s3(file).is_some() => problem::fetched(surroundings.object(), problems),
            None => problem::readable(surroundings.file(file), T::WRITTEN_BY, problems),
        }?;
        match text.contains('\n') {
            true => Self::parse(&text, problems),
            // TOML knows no lines that end in a carriage return alone.
            false => Self::parse(&text.replace('\r', "\n"), problems),
        }
    }

    fn parse<T: Shape>(text: &str, problems: &mut Problems) -> Option<(Self, T)> {
        let (root, errors) = DeTable::parse_recoverable(text);
        let lines = LineIndex::of(text);
        let mut document = Self {
            lines: HashMap::new(),
        };
        document.enter(root.get_ref(), &KeyPath::default(), &lines);
        let mut is_toml = true;
        for error in &errors {
            let twice = document.twice(error, text, &lines);
            is_toml &= twice.is_some();
            problems.add(twice.unwrap_or_else(|| syntax_error(error, text, &lines)));
        }
        // What stands twice is no reason not to read the rest.
        if !is_toml {
            return None;
        }
        Some((document, config(root, &lines, problems)))
    }

    fn enter(&mut self, table: &DeTable<'_>, above: &KeyPath, lines: &LineIndex) {
        for (key, value) in table {
            let path = above.then(key.get_ref());
            if let DeValue::Table(below) = value.get_ref() {
                self.enter(below, &path, lines);
            }
            let elements = value.get_ref().as_array().into_iter().flatten();
            for (index, element) in elements.enumerate() {
                if let DeValue::Table(below) = element.get_ref() {
                    let path = path.element(index);
                    self.enter(below, &path, lines);
                    self.lines.insert(path, lines.line(element.span().start));
                }
            }
            self.lines.insert(path, lines.line(key.span().start));
        }
    }

    /// Returns the problem with a key or a table that stands in the file a second time, with where it stood first;
    /// `None` of any other mistake.
    fn twice(&self, error: &Error, text: &str, lines: &LineIndex) -> Option<Problem> {
        let at = error
            .span()
            .filter(|_| error.message().starts_with("duplicate key"))?
            .start;
        let (before, header) = (text.get(..at)?, |line: &str| table_of(line));
        let line = lines.line(at);
        let begin = before.rfind('\n').map_or(0, |end| end + 1);
        let whole = text.get(begin..)?.lines().next()?;
        let (path, what, hint) = if let Some(path) = header(whole) {
            (path, "this table", "put what is in both into one")
        } else {
            let above = before[..begin]
                .lines()
                .rev()
                .find_map(header)
                .unwrap_or_default();
            let path = above
                .keys()
                .iter()
                .cloned()
                .chain(keys_of(whole)?)
                .collect();
            (path, "this key", "keep one of them")
        };
        let what = match self
            .first(&path, &before[..begin])
            .filter(|first| *first < line)
        {
            Some(first) => format!("{what} stands in the file twice, first at line {first}"),
            None => format!("{what} stands in the file twice"),
        };
        Some(Problem::error(path, what).hint(hint).at(line))
    }

    /// Returns the line where a key or a table begins: at its header, if one is in this part of the text, or with the
    /// first key of what it holds.
    fn first(&self, path: &KeyPath, before: &str) -> Option<usize> {
        let header = before
            .lines()
            .position(|line| table_of(line).as_ref() == Some(path));
        let is_below = |key: &KeyPath| key.keys().starts_with(path.keys());
        let below = self.lines.iter().filter(|(key, _)| is_below(key));
        header
            .map(|before| before + 1)
            .or(below.map(|(_, line)| *line).min())
    }

    /// Gives every problem the line of its key, or of the table that lacks it.
    pub fn locate(&self, problems: &mut Problems) {
        for problem in problems.iter_mut().filter(|problem| problem.line.is_none()) {
            let mut tables = std::iter::successors(Some(problem.path.clone()), KeyPath::above);
            problem.line = tables.find_map(|path| self.lines.get(&path).copied());
        }
    }
}

/// Returns the path of the table whose header a line is; `None` of any other line.
fn table_of(line: &str) -> Option<KeyPath> {
    let line = line.trim_start();
    line.starts_with('[').then_some(())?;
    let table = DeTable::parse(line).ok()?;
    let mut path = KeyPath::default();
    innermost(table.get_ref(), &mut path);
    Some(path)
}

/// Returns the keys that a line of `a.b = VALUE` names, in their order. The value may go on in later lines, so that it is not
/// looked at.
fn keys_of(line: &str) -> Option<Vec<String>> {
    let (keys, _) = line.split_once('=')?;
    let assignment = format!("{keys} = 0");
    let table = DeTable::parse(&assignment).ok()?;
    let mut path = KeyPath::default();
    innermost(table.get_ref(), &mut path);
    Some(path.keys().to_vec())
}

/// Follows the only key of each table.
fn innermost(table: &DeTable<'_>, path: &mut KeyPath) {
    for (key, value) in table {
        *path = path.then(key.get_ref());
        let mut value = value.get_ref();
        // The header of a list of tables.
        if let DeValue::Array(list) = value
            && let Some(first) = list.first()
        {
            value = first.get_ref();
        }
        if let DeValue::Table(below) = value {
            innermost(below, path);
        }
    }
}

/// Where lines end, in bytes.
struct LineIndex(Vec<usize>);

impl LineIndex {
    fn of(text: &str) -> Self {
        Self(
            text.bytes()
                .enumerate()
                .filter(|(_, b)| *b == b'\n')
                .map(|(at, _)| at)
                .collect(),
        )
    }

    /// Returns the line of the byte at this offset, from 1.
    fn line(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}

fn syntax_error(error: &Error, text: &str, lines: &LineIndex) -> Problem {
    // "nothing" is what may follow where something else does.
    let message = error.message().trim_end_matches(", expected nothing");
    let what = format!("it is not TOML: {message}");
    let problem = Problem::error(KeyPath::default(), what);
    let Some(span) = error.span() else {
        return problem;
    };
    let problem = problem.at(lines.line(span.start));
    let rest = text.get(span.start..).unwrap_or_default().chars();
    match rest.take(NEAR).take_while(|c| *c != '\n').find_map(pasted) {
        Some(hint) => problem.hint(hint),
        None => problem,
    }
}

/// Returns the hint for a character that comes with text from a web page and looks like valid TOML.
fn pasted(character: char) -> Option<String> {
    let (what, cure) = match character {
        '‘'..='‟' => ("a typographic quote", "type a plain \" instead"),
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            ("an invisible character", "delete it")
        }
        c if c.is_whitespace() && !c.is_ascii() => (
            "a no-break or other special space",
            "type a plain space instead",
        ),
        _ => return None,
    };
    let code = u32::from(character);
    Some(format!("this line has {what} (U+{code:04X}): {cure}"))
}

/// Returns what the file says where it can be understood, and the defaults elsewhere.
fn config<T: Shape>(
    mut root: Spanned<DeTable<'_>>,
    lines: &LineIndex,
    problems: &mut Problems,
) -> T {
    refuse_lists::<T>(root.get_mut(), &KeyPath::default(), problems);
    for _ in 0..MAX_MISTAKES {
        let error = match T::deserialize(Deserializer::from(root.clone())) {
            Ok(config) => return config,
            Err(error) => error,
        };
        let path = error
            .span()
            .and_then(|span| take_out(root.get_mut(), &span));
        let known = path.is_some();
        let mut problem = described(path.unwrap_or_default(), error.message());
        problem.line = error.span().map(|span| lines.line(span.start));
        problems.add(problem);
        if !known {
            return T::default();
        }
    }
    T::deserialize(Deserializer::from(root)).unwrap_or_else(|_| {
        let what =
            format!("it has more than {MAX_MISTAKES} such mistakes, and is not read further");
        problems.add(Problem::error(KeyPath::default(), what).hint("mend these, and check again"));
        T::default()
    })
}

/// Empties the lists that stand where tables must: the deserializer would read a
/// list's elements as the fields of a table, in their order.
fn refuse_lists<T: Shape>(table: &mut DeTable<'_>, above: &KeyPath, problems: &mut Problems) {
    for (key, value) in table.iter_mut() {
        let path = above.then(key.get_ref());
        let keys: Vec<_> = path.keys().iter().map(String::as_str).collect();
        match value.get_mut() {
            _ if !T::is_table(&keys) => {}
            DeValue::Table(below) => refuse_lists::<T>(below, &path, problems),
            list @ DeValue::Array(_) => {
                *list = DeValue::Table(DeTable::new());
                let what = "it is a list, but must be a table";
                problems
                    .add(Problem::error(path.clone(), what).hint(format!("write it as [{path}]")));
            }
            _ => {}
        }
    }
}

/// Removes the entry that holds what stands at `span`, and says which that was.
fn take_out(table: &mut DeTable<'_>, span: &std::ops::Range<usize>) -> Option<KeyPath> {
    let mut found = None;
    for (key, value) in table.iter_mut() {
        let name = key.get_ref().to_string();
        if key.span() == *span || value.span() == *span || is_element(value.get_ref(), span) {
            found = Some((key.clone(), KeyPath::new(&[&name])));
            break;
        }
        if let Some(path) = take_out_below(value.get_mut(), span) {
            let keys = path.keys().iter().cloned();
            return Some(std::iter::once(name).chain(keys).collect());
        }
    }
    let (key, path) = found?;
    table.remove(&key);
    Some(path)
}

/// Removes it from a table, or from one of a list of tables.
fn take_out_below(value: &mut DeValue<'_>, span: &std::ops::Range<usize>) -> Option<KeyPath> {
    match value {
        DeValue::Table(below) => take_out(below, span),
        DeValue::Array(list) => list.iter_mut().enumerate().find_map(|(index, element)| {
            let below = take_out_below(element.get_mut(), span)?;
            let element = KeyPath::default().element(index);
            Some(element.keys().iter().chain(below.keys()).cloned().collect())
        }),
        _ => None,
    }
}

fn is_element(value: &DeValue<'_>, span: &std::ops::Range<usize>) -> bool {
    matches!(value, DeValue::Array(list) if list.iter().any(|element| element.span() == *span))
}

/// Puts the deserializer's word for a mistake into an operator's.
fn described(path: KeyPath, message: &str) -> Problem {
    if let Some((name, known)) = unknown(message, "unknown field ") {
        return Problem::error(path, "unknown key").hint(nearest(name, "keys here", known));
    }
    if let Some((name, known)) = unknown(message, "unknown variant ") {
        return Problem::error(path, "it is not one of the values that it can have")
            .hint(nearest(name, "values", known));
    }
    Problem::error(path, withheld(message))
}

/// Returns the name and the known ones of serde's "unknown field `name`, expected one of `a`, `b`". What was expected is
/// after the last such words: the name is what somebody wrote, marks and all, and as a value it may be a secret.
fn unknown<'a>(message: &'a str, kind: &str) -> Option<(&'a str, impl Iterator<Item = &'a str>)> {
    let rest = message.strip_prefix(kind)?;
    let (name, known) = rest.rsplit_once(", expected ").unwrap_or((rest, ""));
    Some((name.trim_matches('`'), known.split('`').skip(1).step_by(2)))
}

/// Returns a mistake of type, without the value: "invalid type: string \"…\", expected a map".
fn withheld(message: &str) -> String {
    let mistake = |kind: &str| {
        let (found, expected) = message.strip_prefix(kind)?.split_once(", expected ")?;
        // Where the value itself holds these words, what was expected is after the last of them.
        let expected = expected
            .rsplit_once(", expected ")
            .map_or(expected, |(_, last)| last);
        let found = found.split([' ', '`', '"']).next().unwrap_or(found);
        Some((in_toml(found), in_toml(expected)))
    };
    if let Some((found, expected)) = mistake("invalid type: ") {
        return format!("it is {found}, but must be {expected}");
    }
    match mistake("invalid value: ") {
        Some((_, expected)) => format!("it must be {expected}"),
        None => message.to_owned(),
    }
}

fn in_toml(kind: &str) -> &str {
    match kind {
        "string" | "a string" => "text",
        "integer" => "a number",
        "floating" => "a number with a fraction",
        "boolean" => "true or false",
        "a boolean" => "`true` or `false`",
        "sequence" | "a sequence" => "a list",
        "map" | "a map" => "a table",
        "usize" | "u64" | "u32" => "a whole number, not negative and not too large",
        other if other.starts_with("struct ") => "a table",
        "path" => "a path",
        other => other,
    }
}
