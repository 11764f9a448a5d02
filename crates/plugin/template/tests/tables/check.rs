//! Checks an engine against the tables of results. The native engine and the sandbox share this file.
//!
//! Each row has an expression, and its JSON for each value of `x` in the first row. `values.tsv` defines the results for absent
//! values and wrong types. `jinja.tsv` is recorded from Jinja2.

use std::sync::Arc;

use super::{InputEvent, Program};

pub const VALUES: &str = include_str!("values.tsv");
const JINJA_TABLE: &str = include_str!("jinja.tsv");

/// `compile` gets the source of a JSON template.
pub fn assert_results(compile: impl Fn(&str) -> Arc<dyn Program>) {
    let mut differences = Vec::new();
    for table in [VALUES, JINJA_TABLE] {
        let rows: Vec<Vec<_>> = table.lines().map(|row| row.split('\t').collect()).collect();
        for row in &rows[1..] {
            assert_eq!(row.len(), rows[0].len(), "{row:?}");
            let program = compile(&format!("{{% set x = body.x %}}{{{{ {} }}}}", row[0]));
            for (x, expected) in rows[0].iter().zip(row).skip(1) {
                let body = if *x == "missing" {
                    "{}".into()
                } else {
                    format!(r#"{{"x":{x}}}"#)
                };
                let event = InputEvent {
                    body: body.into(),
                    ..InputEvent::default()
                };
                let result = program
                    .run(&event.into())
                    .map(|items| String::from_utf8_lossy(&items[0].body).into_owned());
                if result.as_deref().unwrap_or("fails") != *expected {
                    differences.push(format!(
                        "{} with {x}: {result:?} instead of {expected}",
                        row[0]
                    ));
                }
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
