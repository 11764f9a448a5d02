//! Turns the bytes of a file, an environment variable or an S3 object into the configuration's text.

use std::io::{self, ErrorKind};

use crate::problem::{KeyPath, Problem, Problems, file_hint, io_reason};

/// Returns the configuration text from the environment variable `name`, or adds a problem and returns `None`.
pub(super) fn from_variable(
    name: &str,
    value: Option<Vec<u8>>,
    problems: &mut Problems,
) -> Option<String> {
    // An empty variable is treated as a deployment mistake, not as a request for all the defaults.
    if let Some(value) = value.filter(|value| !value.is_empty()) {
        return from_file(Ok(value), None, problems);
    }
    let problem = if name.is_empty() {
        Problem::error(
            KeyPath::default(),
            "the name of the environment variable is missing",
        )
        .hint("write it as env:NAME")
    } else {
        let message = format!("the environment variable {name} is not set or is empty");
        Problem::error(KeyPath::default(), message)
            .hint("set the variable to the configuration's text, or specify a file")
    };
    problems.add(problem);
    None
}

/// Returns the configuration text fetched from S3, or adds a problem and returns `None`.
pub(super) fn from_s3(read: Result<Vec<u8>, String>, problems: &mut Problems) -> Option<String> {
    let read = read.map_err(|reason| problems.add(Problem::error(KeyPath::default(), reason)));
    from_file(Ok(read.ok()?), None, problems)
}

/// Returns the file's contents as text, or adds a problem and returns `None`.
pub(super) fn from_file(
    read: io::Result<Vec<u8>>,
    written_by: Option<&str>,
    problems: &mut Problems,
) -> Option<String> {
    let root_path = KeyPath::default();
    let problem = match read.map(String::from_utf8) {
        Ok(Ok(text)) => return Some(text),
        Ok(Err(error)) => {
            let valid_prefix = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            Problem::error(root_path, "the file is not UTF-8, which TOML requires")
                .at_line(valid_prefix.split(|b| *b == b'\n').count())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let path = "check the path; relative paths are resolved against the working directory";
            let init_hint =
                written_by.map(|command| format!("\n`{command}` creates an initial configuration"));
            let hint = format!("{path}{}", init_hint.unwrap_or_default());
            Problem::error(root_path, "the file does not exist").hint(hint)
        }
        Err(error) => Problem::error(
            root_path,
            format!("cannot read the file: {}", io_reason(&error)),
        )
        .hint(file_hint(&error)),
    };
    problems.add(problem);
    None
}
