//! Tests the findings about a source.

use super::*;

fn analyze(filter: &str) -> Analysis {
    validate(filter, Format::Condition).unwrap()
}

#[test]
fn calls_that_fail_for_every_event_are_found() {
    for filter in [
        "body.a | truncate(size=3)",
        "body.a | truncate('long')",
        "body.a | truncate(-1)",
        "body.a | replace(body.b)",
        "body.a | upper(1)",
        "body.a | map('lowre')",
        "body.a | selectattr('b', 'contains', body.c)",
        "body.a | round(1, 'up')",
        "body.a | dateformat(tz='CET')",
        "body.a | tojson(sort_keys=true)",
        "body.a.startswith()",
        "body.a.startswith(1)",
        "body.a.get()",
        "body.a.keys(1)",
        "body.a is divisibleby",
        "'{} {}'.format(body.a)",
        "'%s %s' | format(body.a)",
        "'{:.1%}'.format(body.a)",
        "'{a}'.format(body.a)",
        "range(1, 2, 0)",
    ] {
        assert!(analyze(filter).certain_failure.is_some(), "{filter}");
    }
    for filter in [
        "body.a | round(body.b, body.c)",
        "body.a | map(body.b)",
        "body.a | groupby(body.b)",
        "body.a | replace(*body.b)",
        "body.a | batch(2 * 3)",
        "body.a | map('dictsort')",
        "'{0.b.c} {1:d}'.format(body.a, body.b)",
        "'%(a)s' | format(body)",
        "body.a | sum(start=[])",
    ] {
        assert_eq!(analyze(filter).certain_failure, None, "{filter}");
    }
}

#[test]
fn constant_filters_are_found() {
    for (filter, expected) in [
        (r#"{"a": {"b": 1}}"#, "JSON pattern"),
        (r#""body.a == 1""#, "quoted string"),
        ("body.a == 'a' or 'b'", "always true"),
        ("body.b and (body.a == 1 or 2)", "a part"),
        ("event.type == 'a' and event.type == 'b'", "always false"),
        ("event.type != 'a' or event.type != 'b'", "always true"),
        ("false and body.a", "always false"),
        ("'body.a' == 'b'", "reads nothing"),
    ] {
        assert!(
            analyze(filter)
                .constant
                .is_some_and(|warning| warning.contains(expected)),
            "{filter}"
        );
    }
    for filter in [
        "(body.a or 'b') == 'b'",
        "body.a or false",
        "body == {'a': 1}",
        "event.type == 'a' or event.type == 'b'",
    ] {
        assert_eq!(analyze(filter).constant, None, "{filter}");
    }
}

#[test]
fn the_fields_and_compared_types_of_event_are_found() {
    let fields = analyze(
        "event.typ or event['a'] or event.get('b') or event.items() or body.event.c or event.id",
    );
    assert_eq!(Vec::from_iter(fields.unknown_fields), ["a", "b", "typ"]);
    let types = analyze(
        "event.type == 'a' or 'b' != event.type or event.type in ['c'] or event.type not in ('d',) or 'x' in event.type",
    );
    assert_eq!(Vec::from_iter(types.compared_types), ["a", "b", "c", "d"]);
    let shadowed_analysis = validate(
        "{% for event in body %}{{ event.name }}{% endfor %}",
        Format::Text,
    );
    assert!(shadowed_analysis.unwrap().unknown_fields.is_empty());
}

#[test]
fn operators_of_other_languages_are_reported_with_a_column_and_a_replacement() {
    for (format, source, column, replacement) in [
        (Format::Condition, "body.a != 'é||' && body.b", 17, "and"),
        (Format::Condition, "body.a\n || body.b", 2, "or"),
        (Format::Condition, "!body.a", 1, "not"),
        (Format::Condition, "body.a === 1", 8, "=="),
        (Format::Condition, "body.a !== 1", 8, "!="),
        (Format::Condition, "body.a = 1", 8, "=="),
        (Format::Text, "{{ 1 }}! {{ body || 1 }}", 18, "or"),
    ] {
        let error = validate(source, format).unwrap_err();
        assert!(
            error.ends_with(&format!("column {column})\nhint: use `{replacement}`")),
            "{source}: {error}"
        );
    }
}
