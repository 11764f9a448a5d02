//! `hookgate plugin test --examples`: runs example files through a transform.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};

use hookgate_message::escape;
use hookgate_plugin_host::file;
use hookgate_providers::transforms;
use hookgate_template::InputEvent;
use hookgate_template::program::{Item, TransformSource};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::{CommandOutcome, PluginCommandError};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransformExample {
    #[serde(default)]
    options: Map<String, Value>,
    event: ExampleEvent,
    expect: Option<Vec<ExpectedItem>>,
    error: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ExampleEvent {
    tenant: String,
    source: String,
    r#type: String,
    id: String,
    key: Option<String>,
    time: String,
    content_type: Option<String>,
    headers: BTreeMap<String, String>,
    body: Box<RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExpectedItem {
    body: Value,
    id: Option<String>,
    r#type: Option<String>,
    content_type: Option<String>,
}

impl From<ExampleEvent> for InputEvent {
    fn from(event: ExampleEvent) -> Self {
        let body = event.body.get();
        Self {
            tenant: event.tenant,
            source: event.source,
            kind: event.r#type,
            id: event.id,
            key: event.key,
            time: event.time,
            content_type: event
                .content_type
                .or_else(|| Some("application/json".into())),
            headers: event
                .headers
                .into_iter()
                .map(|(name, value)| (name.to_ascii_lowercase(), value))
                .collect(),
            body: serde_json::from_str(body)
                .unwrap_or_else(|_| body.to_owned())
                .into_bytes(),
        }
    }
}

impl ExpectedItem {
    fn difference(&self, item: &Item) -> Option<String> {
        let is_same = match self.body.as_str() {
            Some(text) => text.as_bytes() == item.body,
            None => serde_json::from_slice(&item.body).is_ok_and(|body: Value| body == self.body),
        };
        if !is_same {
            return Some(format!(
                "expected the body {}, but got {}",
                self.body,
                String::from_utf8_lossy(&item.body)
            ));
        }
        let fields = [
            ("id", &self.id, &item.id),
            ("type", &self.r#type, &item.kind),
            ("content type", &self.content_type, &item.content_type),
        ];
        fields.into_iter().find_map(|(name, expected, actual)| {
            let expected = expected.as_ref().filter(|_| expected != actual)?;
            Some(format!(
                "expected the {name} {expected}, but got {}",
                actual.as_deref().unwrap_or("none")
            ))
        })
    }
}

impl TransformExample {
    fn read(path: &Path) -> Result<Self, Box<dyn Error>> {
        let example: Self = serde_json::from_str(file::json_text(&file::read(path)?)?)?;
        if example.expect.is_some() == example.error.is_some() {
            Err("an example needs either `expect` or `error`".into())
        } else {
            Ok(example)
        }
    }

    /// Runs the example, and describes its failure.
    fn run_and_describe_failure(
        self,
        source: TransformSource<'_>,
        runtimes: bool,
    ) -> Option<String> {
        let loaded = transforms::loader(None, runtimes)
            .transform(source, Value::from(self.options).to_string());
        let input = InputEvent::from(self.event).into();
        match (
            loaded.and_then(|loaded| loaded.program.run(&input).map_err(|error| error.message)),
            self.expect,
        ) {
            (Err(error), _) => self
                .error
                .is_none_or(|expected| !error.contains(&expected))
                .then_some(error),
            (Ok(_), None) => Some("expected an error, but the transform succeeded".into()),
            (Ok(items), Some(expected)) if items.len() != expected.len() => Some(format!(
                "expected {} items, but got {}",
                expected.len(),
                items.len()
            )),
            (Ok(items), Some(expected)) => {
                (1..)
                    .zip(expected.iter().zip(&items))
                    .find_map(|(number, (expected, item))| {
                        Some(format!("item {number}: {}", expected.difference(item)?))
                    })
            }
        }
    }
}

fn example_files(path: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = path
        .read_dir()?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()?;
    files.retain(|file| {
        file.extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
    });
    files.sort();
    if files.is_empty() {
        Err("the directory has no .json file".into())
    } else {
        Ok(files)
    }
}

pub(super) fn test(
    transform: &Path,
    examples: &Path,
    runtimes: bool,
    report: &mut Value,
    out: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let unreadable = |path: &Path, error: Box<dyn Error>| {
        PluginCommandError::Example(path.to_owned(), error.to_string())
    };
    let source = match transform
        .to_str()
        .filter(|_| transform.extension().is_none())
    {
        Some(name) => TransformSource::BuiltIn(name),
        None => TransformSource::File(transform),
    };
    let files = example_files(examples).map_err(|error| unreadable(examples, error))?;
    let mut failure_count: usize = 0;
    for path in &files {
        let example = TransformExample::read(path).map_err(|error| unreadable(path, error))?;
        if let Some(reason) = example.run_and_describe_failure(source, runtimes) {
            failure_count += 1;
            writeln!(
                out,
                "FAILED {}: {}",
                path.display(),
                escape::line(&reason.replace("\nhint: ", "; "))
            )?;
        }
    }
    report["passed"] = (files.len() - failure_count).into();
    report["failed"] = failure_count.into();
    writeln!(
        out,
        "{} passed, {failure_count} failed",
        files.len() - failure_count
    )?;
    Ok(if failure_count == 0 {
        CommandOutcome::Good
    } else {
        CommandOutcome::Bad
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_transforms_pass_only_their_own_examples() {
        for (name, examples, passed) in [
            ("redact", "redact", 7),
            ("split", "split", 5),
            ("split", "redact", 0),
        ] {
            let path = format!(
                "{}/../plugins/transforms/{examples}/examples",
                env!("CARGO_MANIFEST_DIR")
            );
            let mut out = Vec::new();
            let mut report = Value::Null;
            let outcome = test(name.as_ref(), path.as_ref(), false, &mut report, &mut out).unwrap();
            assert_eq!(report["passed"], passed);
            let out = String::from_utf8(out).unwrap();
            assert!(out.contains(&format!("{passed} passed")), "{out}");
            assert_eq!(outcome == CommandOutcome::Good, name == examples);
        }
    }
}
