//! Tests the results of operators, filters and methods.

#[path = "../../tests/tables/check.rs"]
mod tables;

use std::sync::Arc;

use super::*;
use crate::environment::{FILTERS, TESTS};
use crate::methods::METHODS;
use crate::program::Program;

#[test]
fn the_native_engine_gives_the_results_in_the_tables() {
    tables::assert_results(|source| {
        assert_eq!(
            validate(source, Format::Json).unwrap().certain_failure,
            None,
            "{source}"
        );
        Arc::new(Template::compile(source, Format::Json).unwrap())
    });
}

#[test]
fn the_table_covers_every_name_and_no_absent_value_fails() {
    let filters = FILTERS.split(' ').map(|name| name.replace('#', "x | "));
    let tests = TESTS.split(' ').map(|name| name.replace('#', "x is "));
    for call in filters
        .chain(tests)
        .chain(METHODS.map(|name| format!("x.{name}")))
    {
        assert!(
            tables::VALUES
                .lines()
                .any(|row| row.split(['(', '\t']).next() == Some(&call)),
            "{call}"
        );
    }
    for row in tables::VALUES.lines() {
        let mut absent = row.split('\t').skip(1).take(4);
        assert!(
            absent.all(|result| result != "fails" && !result.to_lowercase().contains("none")),
            "{row}"
        );
    }
}

#[test]
fn decimals_dates_and_null_work_in_statements() {
    let body = r#"{"n": [10.50, 9.0, 10.500, 0.00], "pairs": [null, [1, 2]], "at": "2026-01-31T12:00:00+01:00"}"#;
    for (source, expected) in [
        ("{% set a, b = ''.split('/') %}<{{ a }}{{ b }}>", "<>"),
        (
            "{% for n in body.n if n and n > 9 %}{{ n }}={{ n * 2 }} {% endfor %}",
            "10.50=21.0 10.500=21.0 ",
        ),
        (
            "{{ body.n | sort | unique | join(' ') }} {{ 9 in body.n }}",
            "0.00 9.0 10.50 true",
        ),
        (
            "{% for a, b in body.pairs %}<{{ a }}{{ b }}>{% endfor %}",
            "<><12>",
        ),
        (
            "{{ body.at | datetimeformat(format='%d.%m. %H:%M %z') }}",
            "31.01. 12:00 +0100",
        ),
        (
            "{{ ['86400', 86400, '1970-01-02'] | map('datetimeformat', '%F') | unique | join }}",
            "1970-01-02",
        ),
    ] {
        assert_eq!(
            render(Format::Text, source, body).as_deref(),
            Ok(expected),
            "{source}"
        );
    }
}

#[test]
fn a_huge_result_fails_before_it_is_built() {
    for expression in [
        "'{:99999999999}'.format(1)",
        "'{:.99999999999f}'.format(1.5)",
        "('{0}' * 99999).format('a' * 999999)",
        "'%99999999999s' % 1",
        "[[1]] | tojson(99999999999)",
        "'a' * 99999999",
        "'a' | indent(99999999999, body.missing)",
    ] {
        let error = render(Format::Condition, expression, "{}").unwrap_err();
        assert!(error.contains("limit"), "{expression}: {error}");
    }
}
