//! The line number of every key in a file.
//!
//! The index lives as long as its configuration, which may have hundreds of thousands of keys. It is therefore a tree
//! that stores each name once, instead of a map of complete paths.

use toml::de::{DeTable, DeValue};

/// The keys of a table, or the tables of an array, sorted by name.
#[derive(Default)]
pub(super) struct KeyLines(Box<[KeyLine]>);

struct KeyLine {
    name: Box<str>,
    line: usize,
    children: KeyLines,
}

impl KeyLines {
    /// Indexes a table. `line_of` converts a byte offset to a line number.
    pub(super) fn new(table: &DeTable<'_>, line_of: &impl Fn(usize) -> usize) -> Self {
        let mut keys = Vec::with_capacity(table.len());
        for (key, value) in table {
            let name: &str = key.get_ref();
            keys.push(KeyLine {
                name: name.into(),
                line: line_of(key.span().start),
                children: Self::of_value(value.get_ref(), line_of),
            });
        }
        Self::sorted(keys)
    }

    fn of_value(value: &DeValue<'_>, line_of: &impl Fn(usize) -> usize) -> Self {
        if let DeValue::Table(table) = value {
            return Self::new(table, line_of);
        }
        let mut keys = Vec::new();
        for (index, element) in value.as_array().into_iter().flatten().enumerate() {
            if let DeValue::Table(table) = element.get_ref() {
                keys.push(KeyLine {
                    // The name that `KeyPath::element` gives it.
                    name: format!("[{index}]").into(),
                    line: line_of(element.span().start),
                    children: Self::new(table, line_of),
                });
            }
        }
        Self::sorted(keys)
    }

    fn sorted(mut keys: Vec<KeyLine>) -> Self {
        keys.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Self(keys.into())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn get(&self, name: &str) -> Option<&KeyLine> {
        let search_result = self.0.binary_search_by(|key| str::cmp(&key.name, name));
        self.0.get(search_result.ok()?)
    }

    /// Returns the line of the key at `path`, or else of the innermost table that would contain it.
    pub(super) fn nearest_line(&self, path: &[String]) -> Option<usize> {
        let (name, rest) = path.split_first()?;
        let key = self.get(name)?;
        key.children.nearest_line(rest).or(Some(key.line))
    }

    /// Returns the first line with a key at or under `path`.
    pub(super) fn first_line_under(&self, path: &[String]) -> Option<usize> {
        match path {
            [] => self.0.iter().map(KeyLine::first_line).min(),
            [name] => self.get(name).map(KeyLine::first_line),
            [name, rest @ ..] => self.get(name)?.children.first_line_under(rest),
        }
    }
}

impl KeyLine {
    fn first_line(&self) -> usize {
        let child_first_lines = self.children.0.iter().map(Self::first_line);
        child_first_lines.fold(self.line, usize::min)
    }
}
