//! Warns of a retention in minutes, whose author probably meant months.

use std::time::Duration;

use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue};
use toml::{Table, Value};

use crate::problem::{KeyPath, Problem, Problems};
use crate::units::parse_duration;

/// One step on the path to a value.
pub(super) enum Step<'a> {
    Key(&'a str),
    Index(usize),
}

/// Checks every value in `table`, which is at `path` in a file of the type `T`.
pub(super) fn check<'a, T: DeserializeOwned>(
    table: &'a DeTable<'_>,
    path: &mut Vec<Step<'a>>,
    problems: &mut Problems,
) {
    for (key, value) in table {
        path.push(Step::Key(key.get_ref()));
        check_value::<T>(value.get_ref(), path, problems);
        path.pop();
    }
}

fn check_value<'a, T: DeserializeOwned>(
    value: &'a DeValue<'_>,
    path: &mut Vec<Step<'a>>,
    problems: &mut Problems,
) {
    match value {
        DeValue::Table(table) => check::<T>(table, path, problems),
        DeValue::Array(list) => {
            for (index, element) in list.iter().enumerate() {
                path.push(Step::Index(index));
                check_value::<T>(element.get_ref(), path, problems);
                path.pop();
            }
        }
        DeValue::String(text) if matches!(path.last(), Some(Step::Key(key)) if key.ends_with("retention")) => {
            if let Some(warning) = retention_warning(text).filter(|_| is_quantity::<T>(path)) {
                let path = path
                    .iter()
                    .fold(KeyPath::default(), |path, step| match step {
                        Step::Key(key) => path.then(key),
                        Step::Index(index) => path.element(*index),
                    });
                problems.add(Problem::warning(path, warning));
            }
        }
        _ => {}
    }
}

/// Returns the warning for a retention of less than an hour.
pub fn retention_warning(text: &str) -> Option<&'static str> {
    let is_short = |time: Duration| !time.is_zero() && time < Duration::from_hours(1);
    parse_duration(text).is_some_and(is_short).then_some(
        "this retention is less than an hour, and everything older is deleted\n\
         hint: `m` means minutes; write a longer time as \"30days\" or \"3months\"",
    )
}

/// Returns whether `T` has a duration at `path`, since `"1m"` may also be plain text. Serde reveals a
/// key's type only in an error, so this deserializes a file that has nothing but an invalid value there.
fn is_quantity<T: DeserializeOwned>(path: &[Step<'_>]) -> bool {
    let file = path
        .iter()
        .rfold(Value::from("?"), |value, step| match step {
            Step::Key(key) => Table::from_iter([((*key).to_owned(), value)]).into(),
            Step::Index(_) => Value::Array(vec![value]),
        });
    T::deserialize(file).is_err_and(|error| error.message().contains("is not a duration"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::units::Time;

    #[derive(serde::Deserialize)]
    #[expect(dead_code, reason = "only the types of the fields matter")]
    struct Keys {
        time: Time,
        name_of_retention: String,
        list: Vec<Self>,
        retention: Time,
    }

    #[test]
    fn the_type_of_a_key_decides_whether_it_gets_a_warning() {
        let text = "time = '1m'\nname_of_retention = '1m'\nretention = '1h'\nlist = [{}, { retention = '59m' }]";
        let mut problems = Problems::of("file".as_ref());
        check::<Keys>(
            DeTable::parse(text).unwrap().get_ref(),
            &mut Vec::new(),
            &mut problems,
        );
        let mut paths: Vec<_> = problems
            .iter()
            .map(|problem| problem.path.to_string())
            .collect();
        paths.sort();
        assert_eq!(paths, ["list[1].retention"]);
    }
}
