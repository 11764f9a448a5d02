//! What is wrong with a configuration, and how an operator is told.
//!
//! All problems are told at once, errors first, each with the line, the key's path in the file, and a hint
//! where there is one. A problem's text never holds a secret's value.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

/// How bad a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The program, or the source that it is about, cannot work.
    Error,
    /// It works, but perhaps not as it was meant.
    Warning,
    /// It works as it is meant: what an operator should know of it.
    Note,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Note => "note",
        })
    }
}

/// The keys that lead to a value in the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct KeyPath(Vec<String>);

impl KeyPath {
    /// Makes the path of these keys.
    pub fn new(keys: &[&str]) -> Self {
        keys.iter().copied().map(str::to_owned).collect()
    }

    /// Returns the path of a key below.
    #[must_use]
    pub fn then(&self, key: &str) -> Self {
        self.0.iter().cloned().chain([key.to_owned()]).collect()
    }

    /// Returns the path of one of a list of tables, counted from 0.
    #[must_use]
    pub fn element(&self, index: usize) -> Self {
        self.then(&format!("[{index}]"))
    }

    /// Returns the path of the table that the key is in; none above the file itself.
    pub fn above(&self) -> Option<Self> {
        let (_, above) = self.0.split_last()?;
        Some(Self(above.to_vec()))
    }

    /// Returns the keys, outermost first.
    pub fn keys(&self) -> &[String] {
        &self.0
    }
}

impl FromIterator<String> for KeyPath {
    fn from_iter<I: IntoIterator<Item = String>>(keys: I) -> Self {
        Self(keys.into_iter().collect())
    }
}

impl fmt::Display for KeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bare = |key: &str| {
            !key.is_empty()
                && key
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        for (place, key) in self.0.iter().enumerate() {
            let dot = if place > 0 { "." } else { "" };
            let index = key.strip_prefix('[').and_then(|key| key.strip_suffix(']'));
            if index.is_some_and(|index| index.parse::<usize>().is_ok()) {
                f.write_str(key)?;
            } else if bare(key) {
                write!(f, "{dot}{key}")?;
            } else {
                write!(f, "{dot}{key:?}")?;
            }
        }
        Ok(())
    }
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    /// Where in the file; empty where it is about the file as a whole.
    pub path: KeyPath,
    /// The line in the file, from 1.
    pub line: Option<usize>,
    /// What is wrong.
    pub what: String,
    /// What to do about it.
    pub hint: Option<String>,
}

impl Problem {
    /// Returns an error. Of a text that ends with a `hint:` line, that line is the hint.
    pub fn error(path: KeyPath, what: impl Into<String>) -> Self {
        let what = what.into();
        let (what, hint) = match what.split_once("\nhint: ") {
            Some((what, hint)) => (what.to_owned(), Some(hint.to_owned())),
            None => (what, None),
        };
        Self {
            severity: Severity::Error,
            path,
            line: None,
            what,
            hint,
        }
    }

    /// Returns a warning.
    pub fn warning(path: KeyPath, what: impl Into<String>) -> Self {
        Self {
            severity: Severity::Warning,
            ..Self::error(path, what)
        }
    }

    /// Returns what is no problem, and should be known.
    pub fn note(path: KeyPath, what: impl Into<String>) -> Self {
        Self {
            severity: Severity::Note,
            ..Self::error(path, what)
        }
    }

    /// Returns the problem with a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Returns the problem at a line.
    #[must_use]
    pub(crate) fn at(mut self, line: usize) -> Self {
        self.line = Some(line);
        self
    }
}

/// Without severity and hint: for a log line that has them elsewhere.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.keys().is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.what)
    }
}

/// Everything that is wrong with a file. Its `Display` is the report.
#[derive(Debug, Clone)]
pub struct Problems {
    file: PathBuf,
    list: Vec<Problem>,
}

impl Problems {
    /// Makes none yet.
    pub fn of(file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            list: Vec::new(),
        }
    }

    /// Returns none yet, of the same file.
    #[must_use]
    pub fn none(&self) -> Self {
        Self::of(&self.file)
    }

    /// Adds one.
    pub fn add(&mut self, problem: Problem) {
        self.list.push(problem);
    }

    /// Adds several.
    pub fn add_all(&mut self, found: Vec<Problem>) {
        self.list.extend(found);
    }

    /// Adds one unless its place has an error already, which it would only follow from.
    pub fn add_new(&mut self, problem: Problem) {
        if !self.has_error_at(&problem.path) {
            self.list.push(problem);
        }
    }

    /// Adds those of a later stage.
    pub fn extend(&mut self, later: Self) {
        self.list.extend(later.list);
    }

    /// Adds those of a later stage that do not follow from an error of an earlier one: what was not understood was
    /// taken for its default, and is no second mistake.
    pub fn extend_new(&mut self, later: Self) {
        let errors = self.list.iter().filter(|p| p.severity == Severity::Error);
        let errors: Vec<_> = errors.map(|problem| problem.path.clone()).collect();
        let is_new = |problem: &Problem| {
            let mut above = std::iter::successors(Some(problem.path.clone()), KeyPath::above);
            !above.any(|path| !path.keys().is_empty() && errors.contains(&path))
        };
        self.list.extend(later.list.into_iter().filter(is_new));
    }

    /// Keeps those for which `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&Problem) -> bool) {
        self.list.retain(keep);
    }

    /// Returns whether an error is in one of these sections.
    pub fn has_errors_in(&self, sections: &[&str]) -> bool {
        let is_in = |problem: &Problem| {
            let section = problem.path.keys().first();
            section.is_some_and(|section| sections.contains(&section.as_str()))
        };
        let mut errors = self.list.iter().filter(|p| p.severity == Severity::Error);
        errors.any(is_in)
    }

    /// Returns the problems as scripts read them.
    pub fn to_json(&self) -> Value {
        let mut sorted: Vec<_> = self.list.iter().collect();
        sorted.sort_by_key(|problem| (problem.severity, problem.line));
        let problem = |problem: &&Problem| {
            json!({
                "severity": problem.severity.to_string(),
                "path": problem.path.to_string(),
                "line": problem.line,
                "what": problem.what,
                "hint": problem.hint,
            })
        };
        let problems: Vec<_> = sorted.iter().map(problem).collect();
        json!({ "file": self.file, "ok": !self.has_errors(), "problems": problems })
    }

    /// Returns whether anything keeps the program or a source from working.
    pub fn has_errors(&self) -> bool {
        self.list
            .iter()
            .any(|problem| problem.severity == Severity::Error)
    }

    /// Returns whether there is an error at exactly this place.
    pub fn has_error_at(&self, path: &KeyPath) -> bool {
        self.list
            .iter()
            .any(|p| p.severity == Severity::Error && p.path == *path)
    }

    /// Returns the problems in the order they were found.
    pub fn iter(&self) -> impl Iterator<Item = &Problem> {
        self.list.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Problem> {
        self.list.iter_mut()
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.file.display();
        let mut sorted: Vec<_> = self.list.iter().collect();
        sorted.sort_by_key(|problem| (problem.severity, problem.line));
        for problem in sorted {
            write!(f, "{file}:")?;
            if let Some(line) = problem.line {
                write!(f, "{line}:")?;
            }
            writeln!(f, " {}: {problem}", problem.severity)?;
            for line in problem
                .hint
                .iter()
                .flat_map(|hint| hint.lines().enumerate())
            {
                let label = if line.0 == 0 { "hint: " } else { "      " };
                writeln!(f, "  {label}{}", line.1)?;
            }
        }
        let is_problem = |problem: &&Problem| problem.severity != Severity::Note;
        match self.list.iter().filter(is_problem).count() {
            0 => write!(f, "no problems in {file}"),
            1 => write!(f, "1 problem in {file}"),
            count => write!(f, "{count} problems in {file}"),
        }
    }
}

/// Returns the text of the environment variable that stands in the file's place, or a problem with it as a whole.
pub(crate) fn set(name: &str, value: Option<Vec<u8>>, problems: &mut Problems) -> Option<String> {
    // An empty one is a deployment's mistake, and not a wish for all of the defaults.
    if let Some(value) = value.filter(|value| !value.is_empty()) {
        return readable(Ok(value), None, problems);
    }
    let problem = if name.is_empty() {
        Problem::error(KeyPath::default(), "it names no environment variable")
            .hint("write it as env:NAME")
    } else {
        let what = format!("the environment variable {name} is not set, or empty");
        Problem::error(KeyPath::default(), what)
            .hint("put the configuration's text into it, or name a file")
    };
    problems.add(problem);
    None
}

/// Returns the text of the object that stands in the file's place, or a problem with it as a whole.
pub(crate) fn fetched(read: Result<Vec<u8>, String>, problems: &mut Problems) -> Option<String> {
    let read = read.map_err(|why| problems.add(Problem::error(KeyPath::default(), why)));
    readable(Ok(read.ok()?), None, problems)
}

/// Returns the file's text, or a problem with the file as a whole.
pub(crate) fn readable(
    read: io::Result<Vec<u8>>,
    written_by: Option<&str>,
    problems: &mut Problems,
) -> Option<String> {
    let whole = KeyPath::default();
    let problem = match read.map(String::from_utf8) {
        Ok(Ok(text)) => return Some(text),
        Ok(Err(error)) => {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            Problem::error(whole, "it is not UTF-8, which TOML is written in")
                .at(before.split(|b| *b == b'\n').count())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let path = "check the path; one that is not absolute starts at the working directory";
            let first = written_by.map(|command| format!("\n`{command}` writes a first one"));
            let hint = format!("{path}{}", first.unwrap_or_default());
            Problem::error(whole, "there is no such file").hint(hint)
        }
        Err(error) => Problem::error(whole, format!("cannot read it: {}", io_reason(&error)))
            .hint(file_hint(&error)),
    };
    problems.add(problem);
    None
}

/// Returns what to do about a file that the configuration names.
pub fn file_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::NotFound => {
            "check the path; one that is not absolute starts at the configuration file's directory"
        }
        ErrorKind::PermissionDenied => "let the program's user read it",
        ErrorKind::NotADirectory => "name a directory, not a file",
        _ => "check what is there",
    }
}

/// Returns an error's reason without the system's number for it.
pub fn io_reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    letters
        .next()
        .map(|first| first.to_lowercase().chain(letters).collect())
        .unwrap_or_default()
}

/// Returns a hint that names what is near, or else all that is known.
pub fn nearest<'a>(name: &str, what: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<_> = known.into_iter().collect();
    // Letter case and blanks around it make no other word.
    let name = name.trim().to_lowercase();
    let distance = |known: &str| strsim::damerau_levenshtein(&name, &known.to_lowercase());
    let near = known.iter().map(|known| (distance(known), known)).min();
    match near {
        None => format!("there are no {what}"),
        // A third of the letters may be wrong: more is another word.
        Some((distance, near)) if distance <= near.len() / 3 => format!("did you mean `{near}`?"),
        _ => format!("{what}: {}", known.join(", ")),
    }
}
