//! Collects the problems found in a configuration and formats them for the operator.
//!
//! All problems are reported together, errors first. Each has a line number, the path of its key and an optional hint.
//! A problem's text never contains the value of a secret.

use std::collections::HashSet;
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

/// The severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// The program, or the source that the problem concerns, cannot work.
    Error,
    /// The configuration works, but possibly not as intended.
    Warning,
    /// The configuration works as intended, and has a consequence that the operator should know about.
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

/// The path to a value in the file, such as `server.listen`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct KeyPath(Vec<String>);

impl KeyPath {
    /// Creates a path from keys, outermost first.
    pub fn new(keys: &[&str]) -> Self {
        keys.iter().copied().map(str::to_owned).collect()
    }

    /// Returns this path with `key` appended.
    #[must_use]
    pub fn then(&self, key: &str) -> Self {
        self.0.iter().cloned().chain([key.to_owned()]).collect()
    }

    /// Returns the path of the table at the 0-based `index` in an array of tables.
    #[must_use]
    pub fn element(&self, index: usize) -> Self {
        self.then(&format!("[{index}]"))
    }

    /// Returns the path of the enclosing table, or `None` for the root.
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
        let is_bare_key = |key: &str| {
            !key.is_empty()
                && key
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        for (position, key) in self.0.iter().enumerate() {
            let separator = if position > 0 { "." } else { "" };
            let index = key.strip_prefix('[').and_then(|key| key.strip_suffix(']'));
            if index.is_some_and(|index| index.parse::<usize>().is_ok()) {
                f.write_str(key)?;
            } else if is_bare_key(key) {
                write!(f, "{separator}{key}")?;
            } else {
                write!(f, "{separator}{key:?}")?;
            }
        }
        Ok(())
    }
}

/// An error, warning or note about a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Problem {
    /// Whether this is an error, a warning or a note.
    pub severity: Severity,
    /// The key that the problem concerns. The path is empty if the problem concerns the whole file.
    pub path: KeyPath,
    /// The 1-based line number in the file.
    pub line: Option<usize>,
    /// The description of the problem.
    pub what: String,
    /// Advice on how to fix the problem.
    pub hint: Option<String>,
    /// Whether an error of a source prevents the start, instead of making only that source unavailable.
    pub prevents_start: bool,
    /// Whether [`Problem::escalate`] turns this warning into an error.
    pub is_mistake: bool,
}

impl Problem {
    /// Creates an error. If `message` contains a line that starts with `hint: `, the text from there on becomes the hint.
    pub fn error(path: KeyPath, message: impl Into<String>) -> Self {
        let message = message.into();
        let (message, hint) = match message.split_once("\nhint: ") {
            Some((message, hint)) => (message.to_owned(), Some(hint.to_owned())),
            None => (message, None),
        };
        Self {
            severity: Severity::Error,
            path,
            line: None,
            what: message,
            hint,
            prevents_start: false,
            is_mistake: false,
        }
    }

    /// Creates a warning. A hint is split off as in [`Self::error`].
    pub fn warning(path: KeyPath, message: impl Into<String>) -> Self {
        Self {
            severity: Severity::Warning,
            ..Self::error(path, message)
        }
    }

    /// Creates the problem of a setting that cannot have its effect, so that events would be lost, blocked or misdelivered.
    /// `check` and the API's writes reject it. A start only logs it, because a gateway that does not start loses more.
    pub fn mistake(path: KeyPath, message: impl Into<String>) -> Self {
        Self {
            is_mistake: true,
            ..Self::warning(path, message)
        }
    }

    /// Creates an informational note. A hint is split off as in [`Self::error`].
    pub fn note(path: KeyPath, message: impl Into<String>) -> Self {
        Self {
            severity: Severity::Note,
            ..Self::error(path, message)
        }
    }

    /// Turns a [mistake](Self::mistake) into an error.
    pub fn escalate(&mut self) {
        if self.is_mistake {
            self.severity = Severity::Error;
        }
    }

    /// Marks a source's error that only a change to the file can correct. Like an unknown key, it prevents the start, so that a
    /// deployment fails while the running gateways still accept events.
    #[must_use]
    pub fn preventing_start(mut self) -> Self {
        self.prevents_start = true;
        self
    }

    /// Sets the hint, replacing any existing one.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the line number.
    #[must_use]
    pub(crate) fn at_line(mut self, line: usize) -> Self {
        self.line = Some(line);
        self
    }
}

/// Omits the severity and the hint, which log lines carry separately.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.keys().is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.what)
    }
}

/// All problems found in one file. `Display` prints the full report.
#[derive(Debug, Clone)]
pub struct Problems {
    file: PathBuf,
    list: Vec<Problem>,
}

impl Problems {
    /// Creates an empty list of problems for `file`.
    pub fn of(file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            list: Vec::new(),
        }
    }

    /// Returns an empty list of problems for the same file.
    #[must_use]
    pub fn none(&self) -> Self {
        Self::of(&self.file)
    }

    /// Adds a problem.
    pub fn add(&mut self, problem: Problem) {
        self.list.push(problem);
    }

    /// Adds several problems.
    pub fn add_all(&mut self, found: Vec<Problem>) {
        self.list.extend(found);
    }

    /// Adds a problem unless its key already has an error, in which case the new problem would only be a consequence.
    pub fn add_new(&mut self, problem: Problem) {
        if !self.has_error_at(&problem.path) {
            self.list.push(problem);
        }
    }

    /// Appends the problems found by a later stage of checking.
    pub fn extend(&mut self, later: Self) {
        self.list.extend(later.list);
    }

    /// Appends the problems found by a later stage of checking, except those at or under a key that already has an
    /// error. Such a key was replaced by its default, so further problems with it are only consequences.
    pub fn extend_new(&mut self, later: Self) {
        let errors = self.list.iter().filter(|p| p.severity == Severity::Error);
        let errors: HashSet<_> = errors.map(|problem| problem.path.clone()).collect();
        let is_new = |problem: &Problem| {
            let mut ancestors = std::iter::successors(Some(problem.path.clone()), KeyPath::above);
            !ancestors.any(|path| !path.keys().is_empty() && errors.contains(&path))
        };
        self.list.extend(later.list.into_iter().filter(is_new));
    }

    /// Applies [`Problem::escalate`] to each problem.
    pub fn escalate(&mut self) {
        self.list.iter_mut().for_each(Problem::escalate);
    }

    /// Keeps only the problems for which `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&Problem) -> bool) {
        self.list.retain(keep);
    }

    /// Returns whether any of these top-level sections has an error.
    pub fn has_errors_in(&self, sections: &[&str]) -> bool {
        let is_in_sections = |problem: &Problem| {
            let section = problem.path.keys().first();
            section.is_some_and(|section| sections.contains(&section.as_str()))
        };
        let mut errors = self.list.iter().filter(|p| p.severity == Severity::Error);
        errors.any(is_in_sections)
    }

    /// Returns the report as JSON, for scripts.
    pub fn to_json(&self) -> Value {
        let mut sorted_problems: Vec<_> = self.list.iter().collect();
        sorted_problems.sort_by_key(|problem| (problem.severity, problem.line));
        let problem = |problem: &&Problem| {
            json!({
                "severity": problem.severity.to_string(),
                "path": problem.path.to_string(),
                "line": problem.line,
                "what": problem.what,
                "hint": problem.hint,
            })
        };
        let problems: Vec<_> = sorted_problems.iter().map(problem).collect();
        json!({ "file": self.file, "ok": !self.has_errors(), "problems": problems })
    }

    /// Returns whether any problem is an error.
    pub fn has_errors(&self) -> bool {
        self.list
            .iter()
            .any(|problem| problem.severity == Severity::Error)
    }

    /// Returns whether there is an error at exactly this key path.
    pub fn has_error_at(&self, path: &KeyPath) -> bool {
        self.list
            .iter()
            .any(|p| p.severity == Severity::Error && p.path == *path)
    }

    /// Returns the problems in the order they were found.
    pub fn iter(&self) -> impl Iterator<Item = &Problem> {
        self.list.iter()
    }

    /// Returns the problems, so that they can be amended.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Problem> {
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

/// Returns a hint for an I/O error on a file that the configuration refers to.
pub fn file_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::NotFound => {
            "check the path; relative paths are resolved against the configuration file's directory"
        }
        ErrorKind::PermissionDenied => "grant read permission to the user that runs the program",
        ErrorKind::NotADirectory => "specify a directory, not a file",
        _ => "check the type and contents of the file at that path",
    }
}

/// Returns the error's message without the "(os error N)" suffix and with a lowercase first letter.
pub fn io_reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    chars
        .next()
        .map(|first| first.to_lowercase().chain(chars).collect())
        .unwrap_or_default()
}

/// Like [`nearest_name_hint`], for a mistake that a file can contain many times. With many known names it suggests none, because
/// comparing them with each mistake would take quadratic time.
pub fn nearest_of_few<'a>(
    name: &str,
    noun: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> String {
    const MAX_CANDIDATES: usize = 100;
    let known_names: Vec<_> = known.into_iter().take(MAX_CANDIDATES + 1).collect();
    if known_names.len() > MAX_CANDIDATES {
        format!("compare the name with those of the {noun}")
    } else {
        nearest_name_hint(name, noun, known_names)
    }
}

/// The maximum number of names in a hint.
const MAX_LISTED_NAMES: usize = 500;

/// Returns the known name most similar to `name`, if at most a third of its letters differ.
pub fn similar_name<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // Ignore letter case and surrounding whitespace.
    let name = name.trim().to_lowercase();
    let distance = |known: &str| strsim::damerau_levenshtein(&name, &known.to_lowercase());
    let (distance, near) = known
        .into_iter()
        .map(|known| (distance(known), known))
        .min()?;
    (distance <= near.len() / 3).then_some(near)
}

/// Returns a hint that suggests the known name most similar to `name`, or lists all known names if none is similar.
pub fn nearest_name_hint<'a>(
    name: &str,
    noun: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> String {
    let known: Vec<_> = known.into_iter().collect();
    match similar_name(name, known.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => format!("there are no {noun}"),
        None if known.len() > MAX_LISTED_NAMES => {
            format!("none of the {} {noun} has a similar name", known.len())
        }
        None => format!("{noun}: {}", known.join(", ")),
    }
}
