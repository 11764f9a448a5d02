mod analysis;
mod guides;
mod language;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::*;

fn input(content_type: &str, body: &str) -> Input {
    Input::from(InputEvent {
        kind: "github.push".into(),
        content_type: Some(content_type.into()),
        headers: vec![("x-github-event".into(), "push".into())],
        body: body.into(),
        ..InputEvent::default()
    })
}

fn run(format: Format, source: &str, input: &Input) -> Result<String, String> {
    validate(source, format)?;
    Template::compile(source, format)?.render(input)
}

fn render(format: Format, source: &str, body: &str) -> Result<String, String> {
    run(format, source, &input("application/json", body))
}

#[test]
fn filters_read_the_body_the_headers_and_the_event() {
    let body = r#"{"ref":"refs/heads/main","n":9007199254740993,"items":[{"a":1},{"a":2}],"none":null,"cut":"a\ud83d"}"#;
    for (filter, expected) in [
        (
            "body.ref == 'refs/heads/main'\r\n and event.type == 'github.push'",
            true,
        ),
        (
            "headers['X-GitHub-Event'] == 'push' and headers.x_github_event == 'push'",
            true,
        ),
        (
            "body.n == 9007199254740993 and body.n != 9007199254740992",
            true,
        ),
        (
            "2 in body.items | map(attribute='a') and body.items[-1].a * 2 == 4",
            true,
        ),
        (
            "body.ref.startswith('refs/') and body.cut.upper().startswith('A')",
            true,
        ),
        (
            "body.items[0] == {'a': 1} and 'ref' in body and body.get('x', 3) == 3",
            true,
        ),
        (
            "body.missing.deeper == 1 or body.none.deeper or body.missing.startswith('a')",
            false,
        ),
        ("'a' in body.missing or body.missing > 1", false),
    ] {
        assert_eq!(
            render(Format::Condition, filter, body).map(|text| !text.is_empty()),
            Ok(expected),
            "{filter}"
        );
    }
}

#[test]
fn text_that_is_a_number_compares_as_one_with_a_number() {
    let body = r#"{"small": "5.00", "large": " 250.50", "exact": 1.10, "id": "9007199254740993", "word": "n/a",
        "items": [{"price": "9"}, {"price": "10.5"}, {"price": "free"}]}"#;
    for (filter, expected) in [
        (
            "body.small < 100 and 100 > body.small and body.small <= 5 and body.large >= 100",
            true,
        ),
        (
            "body.small >= 100 or body.large < 100 or 100 <= body.small",
            false,
        ),
        (
            "1 < body.small < 6 and body.small == 5 and not body.small != 5.0 and body.exact == '1.1'",
            true,
        ),
        (
            "body.id == 9007199254740993 and body.id > 9007199254740992",
            true,
        ),
        (
            "body.small in [4, 5] and 5 in [body.small] and body.small not in [6]",
            true,
        ),
        ("'-1e2' | trim < 0 and '007' | trim == 7", true),
        (
            "body['items'] | selectattr('price', '>', 9) | length == 1",
            true,
        ),
        (
            "body['items'] | selectattr('price', 'lt', 10) | length == 1",
            true,
        ),
        (
            "body.word < 1 or body.word > 1 or body.word <= 1 or body.word >= 1 or body.word == 1",
            false,
        ),
        (
            "['inf', 'NaN', '1,000'] | select('>', 1) | list or '' | trim == 0",
            false,
        ),
        ("body.word != 1 and body.small != '5' and '10' < '9'", true),
    ] {
        let result = render(Format::Condition, filter, body);
        assert_eq!(
            result.map(|text| !text.is_empty()),
            Ok(expected),
            "{filter}"
        );
    }
}

#[test]
fn a_body_is_parsed_only_if_it_is_read() {
    let invalid_input = input("application/json", "{");
    assert_eq!(
        run(
            Format::Condition,
            "event.type == 'other' and body.a",
            &invalid_input
        ),
        Ok(String::new())
    );
    assert!(!invalid_input.is_parsed());
    for filter in ["body.a", "body", "body is defined"] {
        assert!(
            run(Format::Condition, filter, &invalid_input)
                .unwrap_err()
                .contains("not valid JSON")
        );
    }
    assert!(
        !validate("{{ event.body }}", Format::Text)
            .unwrap()
            .reads_body
    );
    assert!(
        validate("{% macro m() %}{{ body }}{% endmacro %}", Format::Text)
            .unwrap()
            .reads_body
    );
}

#[test]
fn the_body_format_is_detected_from_its_content() {
    for (content_type, body, expected) in [
        (
            "Application/JSON; charset=utf-8",
            "\u{feff} {\"a\":1}\r\n",
            r#"{"a":1}"#,
        ),
        ("text/plain", "[1]", "[1]"),
        ("text/plain", "[x", r#""[x""#),
        ("application/json", "", r#""""#),
        (FORM, "a=1+%26&b=2&b=3\n", r#"{"a":"1 &","b":["2","3"]}"#),
        (FORM, "payload=%7B%22a%22%3A1%7D", r#"{"a":1}"#),
    ] {
        assert_eq!(
            run(Format::Json, "{{ body }}", &input(content_type, body)).unwrap(),
            expected
        );
    }
}

#[test]
fn the_last_duplicate_key_wins_in_small_and_large_objects() {
    for count in [1, 200] {
        let body = format!(r#"{{{}"\u0061":2,"b":{{ }}}}"#, r#""a":1,"#.repeat(count));
        let output = render(
            Format::Json,
            "{{ [body.a, body.c, not body.b, body | length, body | items] }}",
            &body,
        );
        assert_eq!(output.unwrap(), r#"[2,null,true,2,[["a",2],["b",{ }]]]"#);
    }
}

#[test]
fn numbers_keep_every_digit() {
    for number in [
        "18446744073709551617",
        "-9007199254740993",
        &"1234567890".repeat(6),
        "19.99",
        "1.10",
        "1.234567890123456789",
        "1E-7",
        "-0",
        "1e999",
        "[1.10]",
    ] {
        let output = render(
            Format::Json,
            r#"[{{ body.n }},"{{ body.n }}",{{ [body.n] | tojson }}]"#,
            &format!(r#"{{"n":{number}}}"#),
        );
        assert_eq!(
            output.unwrap(),
            format!(r#"[{number},"{number}",[{number}]]"#)
        );
    }
}

#[test]
fn values_are_escaped_for_their_context() {
    for (format, source, expected) in [
        (
            Format::Json,
            "[{{ body.x }},\"{{ body.x }}\r\n\",{{ '' }},{{ true }},{{ {'b': 1, 'a': none} }}]",
            r#"[null,"\n","",true,{"b":1,"a":null}]"#,
        ),
        (
            Format::Path,
            "/{{ body.a }}?q={{ body.x }}",
            "/%3C%2F%26%3F%22?q=",
        ),
        (Format::Form, "a={{ body.a }}\r\n", "a=%3C%2F%26%3F%22"),
        (
            Format::Xml,
            "<a>{{ body.a }}</a>",
            "<a>&lt;/&amp;?&quot;</a>",
        ),
        (
            Format::Text,
            "{{ body.a | truncate(2) | escape }}{{ body.x | escape }}",
            "&lt;…",
        ),
    ] {
        assert_eq!(
            render(format, source, r#"{"a":"</&?\""}"#).unwrap(),
            expected
        );
    }
}

#[test]
fn errors_name_their_cause() {
    let body = format!(
        r#"{{"deep":{}{},"wide":[{}0]}}"#,
        "[".repeat(20_000),
        "]".repeat(20_000),
        "0,".repeat(100_000)
    );
    for (format, source, expected) in [
        (Format::Condition, "ref == 'main'", "unknown variable `ref`"),
        (Format::Condition, "{{ body.a }}", "remove `{{`"),
        (Format::Condition, "1) or (1", "syntax error"),
        (Format::Condition, "1 }} x", "syntax error"),
        (Format::Condition, "", "syntax error"),
        (
            Format::Condition,
            "body.wide | length > 0",
            "100000 entries",
        ),
        (
            Format::Condition,
            &format!("body.deep{}", "[0]".repeat(70)),
            "64 levels",
        ),
        (
            Format::Text,
            "\n{{ body | lowre }}",
            "unknown filter `lowre` (line 2)",
        ),
        (Format::Text, "{{ body is od }}", "unknown test"),
        (Format::Text, "{{ debug() }}", "unknown function"),
        (Format::Text, "{% include 'secret.key' %}", "syntax error"),
        (
            Format::Text,
            "{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}",
            "steps",
        ),
        (
            Format::Text,
            "{% for a in range(99) %}{{ body }}{% endfor %}",
            "limit",
        ),
        (
            Format::Text,
            "{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}",
            "recursion limit",
        ),
        (
            Format::Text,
            &format!("{{{{ {}1 }}}}", "1+".repeat(8000)),
            "500 tokens",
        ),
        (Format::Json, "Hello", "not valid JSON"),
        (Format::Json, r#""\{{ 'a' }}""#, "backslash"),
        (Format::Header, r"{{ 'a\r\nb: c' }}", "line break"),
        (Format::Path, "/a/{{ body.missing }}", "missing"),
        (Format::Path, "/a/{{ '..' }}", "`..`"),
    ] {
        let error = render(format, source, &body).unwrap_err();
        assert!(error.contains(expected), "{source}: {error}");
    }
}

#[test]
fn validation_evaluates_no_repetition_and_survives_the_deepest_source() {
    let repeated = format!("{}1{}", "[".repeat(20), "]*9".repeat(20));
    assert!(
        validate(
            &format!("{repeated} ~ '' == 'a' * 99999999"),
            Format::Condition
        )
        .is_ok()
    );
    let deep_source = format!(
        "{}{}{{{{ {}1 }}}}{}",
        "{% if 1 %}".repeat(100),
        "{% elif 1 %}".repeat(100),
        " -".repeat(490),
        "{% endif %}".repeat(100)
    );
    assert_eq!(
        validate(&deep_source, Format::Text),
        Ok(Analysis::default())
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn event_text_cannot_change_the_structure_of_json(text in "[\"\\\\{}\\[\\],:%\n\r\0 aü]{0,12}") {
        let source = r#"{% macro m(x) %}{{ x }}{% endmacro %}{% set s %}{{ body.a }}{% endset %}
            [{{ body.a }}, "{{ body.a }}", "{{ body.a | safe }}", {{ body.a | tojson }}, "{{ m(body.a) }}", {{ s }},
            "{% filter string %}{{ body.a }}{% endfilter %}", {% autoescape false %}{{ body.a }}{% endautoescape %},
            "{% for x in [[body.a]] recursive %}{% if x is string %}{{ x }}{% else %}{{ loop(x) }}{% endif %}{% endfor %}"]"#;
        let output = render(Format::Json, source, &json!({ "a": text }).to_string()).unwrap();
        prop_assert_eq!(serde_json::from_str::<Value>(&output).unwrap(), json!(vec![text; 9]));
    }
}

#[test]
fn the_event_prints_as_an_object_with_all_attributes() {
    assert_eq!(
        render(Format::Json, "[{{ event }},{{ event | length }}]", "").unwrap(),
        r#"[{"tenant":"","source":"","type":"github.push","id":"","key":null,"time":""},6]"#
    );
}
