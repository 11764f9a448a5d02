//! Converts the values that the management API stores to the file's types.

use std::borrow::Cow;

use hookgate_config::document::{describe_serde_error, retention_warning};
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use crate::file::Tenant;
use crate::problem::{KeyPath, Problem, Problems};

/// Deserializes a tenant's section. As in a file, each invalid key is reported and gets its default.
pub(super) fn read(name: &str, section: &Value, problems: &mut Problems) -> Tenant {
    let at = KeyPath::new(&["tenants", name]);
    let retention = section["limits"]["history_retention"].as_str();
    if let Some(warning) = retention.and_then(retention_warning) {
        problems.add(Problem::warning(
            at.then("limits").then("history_retention"),
            warning,
        ));
    }
    let mut section = Cow::Borrowed(section);
    loop {
        let error = match serde_path_to_error::deserialize(&*section) {
            Ok(table) => return table,
            Err(error) => error,
        };
        let removed = remove_key(section.to_mut(), error.path(), at.clone());
        let path = removed.clone().unwrap_or_else(|| at.clone());
        problems.add(describe_serde_error(path, &error.inner().to_string()));
        if removed.is_none() {
            return Tenant::default();
        }
    }
}

/// Removes the last key on `path` from a section, and returns that key's path below `at`.
fn remove_key(mut value: &mut Value, path: &Path, mut at: KeyPath) -> Option<KeyPath> {
    let segments: Vec<_> = path.iter().collect();
    let is_key = |segment: &&Segment| matches!(segment, Segment::Map { .. });
    let last_key = segments.iter().rposition(is_key)?;
    for (depth, segment) in segments.into_iter().enumerate() {
        (at, value) = match segment {
            Segment::Map { key } if depth == last_key => {
                return value.as_object_mut()?.remove(key).map(|_| at.then(key));
            }
            Segment::Map { key } | Segment::Enum { variant: key } => {
                (at.then(key), value.get_mut(key)?)
            }
            Segment::Seq { index } => (at.element(*index), value.get_mut(index)?),
            Segment::Unknown => break,
        };
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_invalid_key_is_reported_without_its_value_and_the_others_are_kept() {
        let section = json!({
            "limits": { "history_retention": "3m" },
            "destinations": {
                "a": { "url": "https://a.test/", "timeout": "soon", "max_concurrent": "hidden" },
                "b": { "secrets": ["env:A", 7] },
            },
            "routes": [{ "to": ["a"] }, { "to": 7 }],
        });
        let mut problems = Problems::of("file".as_ref());
        let mut tenant = read("acme", &section, &mut problems);

        let mut paths: Vec<_> = problems
            .iter()
            .map(|problem| problem.path.to_string())
            .collect();
        paths.sort();
        let expected = [
            "destinations.a.max_concurrent",
            "destinations.a.timeout",
            "destinations.b.secrets",
            "limits.history_retention",
            "routes[1].to",
        ];
        assert_eq!(paths, expected.map(|path| format!("tenants.acme.{path}")));
        assert!(!problems.to_string().contains("hidden"), "{problems}");
        let kept = tenant.take_delivery();
        assert_eq!(
            kept.destinations["a"].url.as_deref(),
            Some("https://a.test/")
        );
        assert_eq!(kept.routes.len(), 2);
    }
}
