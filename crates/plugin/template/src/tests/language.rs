//! Tests the results of operators, filters and methods.

#[path = "../../tests/tables/check.rs"]
mod tables;

use std::sync::Arc;

use super::*;
use crate::environment::{FILTER_WRAPPERS, TEST_WRAPPERS};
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
    let filters = FILTER_WRAPPERS
        .split(' ')
        .map(|name| name.replace('#', "x | "));
    let tests = TEST_WRAPPERS
        .split(' ')
        .map(|name| name.replace('#', "x is "));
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
        let mut absent_results = row.split('\t').skip(1).take(4);
        assert!(
            absent_results
                .all(|result| result != "fails" && !result.to_lowercase().contains("none")),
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

fn assert_texts(cases: &[(&str, &str)]) {
    let body = r#"{"price": 10.50, "zero": 0.00, "note": null, "blank": ""}"#;
    for (source, expected) in cases {
        assert_eq!(
            render(Format::Text, source, body).as_deref(),
            Ok(*expected),
            "{source}"
        );
    }
}

#[test]
fn division_by_zero_gives_a_missing_value() {
    assert_texts(&[
        (
            "{{ (body.price / body.lines | length) | round(2) | default('-') }}",
            "-",
        ),
        (
            "{{ [3 // body.zero, 3 % body.blank | int] }}",
            "[null,null]",
        ),
        ("{{ 3 is divisibleby(body.lines | length) }}", "false"),
    ]);
}

#[test]
fn each_field_of_a_format_string_is_filled_independently() {
    assert_texts(&[
        (
            "{{ '%s paid %.2f, 5%%' | format('Ann', body.note) }}",
            "Ann paid , 5%",
        ),
        (
            "{{ '{} paid {:,.2f} {{}}'.format('Ann', body.blank) }}",
            "Ann paid  {}",
        ),
        ("{{ '%s %.1f' % (body.price, body.price) }}", "10.50 10.5"),
        ("{{ '{0} {0:.1f}'.format(body.price) }}", "10.50 10.5"),
        ("{{ '%(price)s<%(note)s%(other)d>' % body }}", "10.50<>"),
        (
            "{{ '{0[price]}<{0.note}{0.other.name}>'.format(body) }}",
            "10.50<>",
        ),
        ("{{ '{price}<{note}{other}>'.format(**body) }}", "10.50<>"),
        ("{{ '{a: %d}'.format(1) }}", "{a: 1}"),
    ]);
}

#[test]
fn missing_parts_can_be_unpacked() {
    assert_texts(&[
        (
            "{% set a, b = 'help'.split(' ', 1) %}{{ a }}<{{ b }}>",
            "help<>",
        ),
        ("{{ dict(a=1, **body.note).a }}", "1"),
        ("{{ dict(price=1, **body).price }}", "10.50"),
    ]);
}

#[test]
fn a_decimal_can_be_a_key() {
    assert_texts(&[
        ("{{ {body.price: body.zero}[body.price] }}", "0.00"),
        (
            "{{ body.zero }} {{ {'b': 1, 'a': 2} | list == dict(b=1, a=2) | list }}",
            "0.00 true",
        ),
    ]);
}

#[test]
fn patterns_and_dates_are_escaped() {
    let source = "{{ '{}%s'.format(body.a) % body.a }}{{ 0 | dateformat(body.a) }}";
    let body = r#"{"a": "/\"\n"}"#;
    assert_eq!(
        render(Format::Path, source, body),
        Ok("%2F%22%0A".repeat(3))
    );
    assert_eq!(
        render(Format::Json, &format!("\"{source}\""), body).as_deref(),
        Ok(r#""/\"\n/\"\n/\"\n""#)
    );
    assert!(
        render(Format::Header, source, body)
            .unwrap_err()
            .contains("line break")
    );
}

#[test]
fn sorting_with_options_keeps_digits() {
    assert_texts(&[(
        "{{ [body.zero, body.price, 2] | sort(reverse=true) }}",
        "[10.50,2,0.00]",
    )]);
}

#[test]
fn ordering_and_grouping_by_an_attribute_keeps_digits() {
    for (filter, expected) in [
        ("sort(attribute='n')", r#"[{"n":9},{"n":10.50}]"#),
        ("sort(attribute='other, n')", r#"[{"n":9},{"n":10.50}]"#),
        ("unique(attribute='n')", r#"[{"n":10.50},{"n":9}]"#),
        ("max(attribute='n')", r#"{"n":10.50}"#),
        ("groupby('n')", r#"[[9,[{"n":9}]],[10.50,[{"n":10.50}]]]"#),
        ("groupby('other', 1)", r#"[[1,[{"n":10.50},{"n":9}]]]"#),
        (
            "groupby('n') | sort(true, attribute='grouper') | map(attribute='grouper')",
            "[10.50,9]",
        ),
        ("first | dictsort(by='value')", r#"[["n",10.50]]"#),
    ] {
        for rows in [
            "[{'n': body.price}, {'n': 9}]",
            r#"'[{"n":10.50},{"n":9}]' | fromjson"#,
        ] {
            assert_texts(&[(&format!("{{{{ {rows} | {filter} | tojson }}}}"), expected)]);
        }
    }
}

#[test]
fn date_filters_read_the_times_of_providers() {
    assert_texts(&[
        (
            "{{ 'Sun, 5 Nov 2023 01:00:00 +0100' | dateformat('%s') }}",
            "1699142400",
        ),
        (
            "{{ '05 Nov 2023 00:00:00 GMT' | dateformat('%s') }}",
            "1699142400",
        ),
        (
            "{{ '2023-11-05 00:00:00 UTC' | dateformat('%s') }}",
            "1699142400",
        ),
        (
            "{{ '2023-11-04 19:00:00 -0500' | dateformat('%s') }}",
            "1699142400",
        ),
        ("{{ 1699142400000 | dateformat('%s') }}", "1699142400"),
        ("{{ '1699142400000' | dateformat('%s') }}", "1699142400"),
    ]);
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
        "('%(a)s' * 99999) % {'a': 'b' * 99999}",
        "1 | dateformat('%255Y' * 300000)",
        "('a' * 99999).strip('b' * 99999 ~ 'a')",
        "('a' * 99999) | trim('b' * 99999 ~ 'a')",
        "'a' | indent(99999999999, body.missing)",
    ] {
        let error = render(Format::Condition, expression, "{}").unwrap_err();
        assert!(error.contains("limit"), "{expression}: {error}");
    }
}

#[test]
fn a_calculation_with_a_missing_value_fails_in_a_path_but_not_in_its_query() {
    for value in [
        "'id-' + body.x",
        "'id-' ~ (body.x + 1)",
        "'id-%d' | format(body.x)",
        "'id-{:d}'.format(body.x)",
    ] {
        assert!(
            render(Format::Path, &format!("/{{{{ {value} }}}}"), "{}").is_err(),
            "{value}"
        );
        assert_eq!(
            render(Format::Path, &format!("/?q={{{{ {value} }}}}"), "{}").unwrap(),
            "/?q=id-"
        );
    }
}

#[test]
fn null_in_a_computed_list_is_not_printed_as_none() {
    let source = "{{ 'a' ~ [body.x] }} {{ [1, body.y] | string }} {{ 'a' ~ [1, 2] }}";
    assert_eq!(
        render(Format::Text, source, r#"{"x":null}"#).unwrap(),
        "a[null] [1,null] a[1, 2]"
    );
}

#[test]
fn loops_and_sizes_tolerate_a_missing_list() {
    for (source, expected) in [
        (
            "{% for x in body.a %}{{ loop.cycle(*body.b) }}{{ loop.cycle('a', 'b') }}{% endfor %}",
            "ab",
        ),
        (
            "{% for x in body.a %}{{ loop.changed(x) }}{% endfor %}",
            "truefalse",
        ),
        (
            "{{ body.a | batch(body.b | length) }}{{ body.a[::body.b | length] }}",
            "",
        ),
        (
            "{% macro range(a) %}{{ a }}{% endmacro %}{{ range('x') }}",
            "x",
        ),
    ] {
        assert_eq!(
            validate(source, Format::Text).unwrap().certain_failure,
            None
        );
        assert_eq!(
            render(Format::Text, source, r#"{"a":[2,2.0]}"#).unwrap(),
            expected
        );
    }
}
