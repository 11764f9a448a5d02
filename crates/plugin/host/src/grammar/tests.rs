//! Tests which values each grammar accepts, and the error messages for invalid values.

use super::*;

fn grammar(json: &str) -> Grammar {
    let grammar = serde_json::from_str(json).unwrap();
    assert!(!matches!(grammar, Grammar::Unknown(_)), "{json}");
    grammar
}

/// Asserts that the grammar accepts each value in `good`, and rejects each value in `bad` with the given message.
fn assert_grammar(json: &str, good: &[&str], bad: &[(&str, &str)]) {
    let grammar = grammar(json);
    for value in good.iter().chain(&[""]) {
        assert_eq!(grammar.check(value), Ok(()), "{json}: {value:?}");
    }
    for (value, expected) in bad {
        let Err(wrong) = grammar.check(value) else {
            panic!("{json} takes {value:?}");
        };
        let suggestions = wrong.suggestion.iter().map(|(_, _, known)| known.join(" "));
        let message = format!("{wrong} {}", suggestions.collect::<String>());
        assert!(message.contains(expected), "{json}: {value:?}: {message}");
    }
}

#[test]
fn plain_values_are_validated_against_their_grammar() {
    assert_grammar("\"text\"", &["anything", " "], &[]);
    assert_grammar(
        r#"{"length":[2,3]}"#,
        &["ab", "abc"],
        &[("a", "2 to 3"), ("abcd", "2 to 3")],
    );
    assert_grammar(
        "\"boolean\"",
        &["true", "false"],
        &[("yes", "neither"), ("True", "neither")],
    );
    assert_grammar(
        r#"{"enum":["s","ms"]}"#,
        &["s", "ms"],
        &[("sec", "s ms"), ("S", "s ms")],
    );
    let number = [
        ("01", "whole"),
        ("+5", "whole"),
        ("-1", "whole"),
        ("11", "0 to 10"),
    ];
    assert_grammar(r#"{"integer":[0,10]}"#, &["0", "10"], &number);
    let name = [
        ("X Y", "not a header name"),
        ("X:", "not a header name"),
        ("Ünsigned", "not a header name"),
    ];
    assert_grammar("\"header-name\"", &["X-Signature", "x_y"], &name);
    assert_grammar(
        "\"character\"",
        &[",", ";"],
        &[(",,", "one ASCII"), ("é", "one ASCII")],
    );
    assert_grammar(
        "\"pointer\"",
        &["/", "/a/~0~1"],
        &[("a", "begins with /"), ("/~a", "~0")],
    );
    assert_grammar(
        "\"pointer-value\"",
        &["/a=", "/a=b=c"],
        &[("/a", "POINTER=VALUE"), ("a=b", "begins")],
    );
    let url = [
        ("http://keys.test/a", "https"),
        ("keys.test", "https"),
        ("https://", "https"),
    ];
    assert_grammar("\"https-url\"", &["https://keys.test/a?b"], &url);
}

#[test]
fn locators_must_be_of_an_allowed_kind() {
    let single_grammar = r#"{"locator":{"kinds":["header","json","element"],"words":["body"]}}"#;
    let valid_values = ["header:X-Id", "json:/a", "element:1", "body"];
    let invalid_values = [
        ("headr:foo", "header json element"),
        ("claim:/a", "header json element"),
        ("X-Id", "KIND:NAME"),
        ("header:", "name after"),
        ("header:X Y", "not a header name"),
        ("json:a", "begins with /"),
        ("element:0", "from 1"),
        ("header:X+json:/a", "a second locator"),
        ("bodi", "KIND:NAME"),
    ];
    assert_grammar(single_grammar, &valid_values, &invalid_values[..6]);
    assert_grammar(single_grammar, &[], &invalid_values[6..7]);
    assert_grammar(single_grammar, &[], &invalid_values[8..]);
    let several_grammar = r#"{"locator":{"kinds":["json","json-each"],"several":true}}"#;
    // A name may contain a `+`.
    let valid_values = [
        "json:/a+json:/b",
        "json:/a+b",
        "json-each:/a/*/b",
        "json-each:/*/b",
    ];
    let invalid_values = [
        ("jsn:/id", "json json-each"),
        ("json:/a+json:", "name after"),
        ("json-each:/a/b", "/LIST/*/FIELD"),
        ("json-each:/a/*/", "/LIST/*/FIELD"),
    ];
    assert_grammar(several_grammar, &valid_values, &invalid_values);
    let condition = r#"{"condition":["json"]}"#;
    let valid_values = [
        "json:/type=ping",
        "json:/type",
        "!json:/type",
        "!json:/type=a~b body=",
        "method=POST body={\"a\": 1}",
        "method=GET !json:/a json:/b=c=d",
        "json:/type=url verification",
    ];
    let invalid_values = [
        ("jsn:/a=b", "json"),
        ("!jsn:/a", "json"),
        ("json:/a!=b", "before the locator"),
        ("method=", "in capitals"),
        ("method=get", "in capitals"),
        ("json:/type=url verification json:b", "begins with /"),
    ];
    assert_grammar(condition, &valid_values, &invalid_values);
}

#[test]
fn a_pipe_separates_locators_or_is_part_of_a_name() {
    let either_grammar = r#"{"locator":{"kinds":["header","json"],"either":true}}"#;
    let good = [
        "json:/a|header:X-B",
        "json:/a|b",
        "json:/a|json:/b|header:X",
    ];
    let bad = [
        ("json:/a|header:", "name after"),
        ("header:X|json:b", "begins with /"),
        ("json:/a|query:b", "header json"),
        ("|header:X", "KIND:NAME"),
    ];
    assert_grammar(either_grammar, &good, &bad);
    let combined_grammar =
        r#"{"locator":{"kinds":["header","json"],"several":true,"either":true}}"#;
    assert_grammar(
        combined_grammar,
        &["json:/a+json:/b|header:X"],
        &[("json:/a+json:|header:X", "name after")],
    );
    let single_grammar = r#"{"locator":{"kinds":["header","json"]}}"#;
    assert_grammar(
        single_grammar,
        &[],
        &[("header:X|json:/a", "a second locator")],
    );
    let locators: Vec<_> = split_locators("json:/a+json:/b|header:X|element:1").collect();
    assert_eq!(locators, ["json:/a", "json:/b", "header:X", "element:1"]);
}

#[test]
fn a_typo_after_the_first_locator_is_not_part_of_its_name() {
    let combined_grammar =
        r#"{"locator":{"kinds":["header","json"],"several":true,"either":true}}"#;
    let good = ["json:/a+xmlns:b", "json:/a b", "json:/a|urn:b"];
    let bad = [
        ("json:/a+jsn:/b", "header json"),
        ("header:X|headr:Y", "header json"),
        ("json:/a|Header:Y", "header json"),
        ("json:/a + json:/b", "a space before it"),
        ("json:/a |json:/b", "ends with a space"),
        ("json:/a ", "ends with a space"),
    ];
    assert_grammar(combined_grammar, &good, &bad);
    assert!(grammar(combined_grammar).has_valid_alternative("header:X Y|json:/a"));
    assert!(!grammar(combined_grammar).has_valid_alternative("json:/a|jsn:/b"));
}

#[test]
fn unknown_placeholders_are_rejected() {
    let template = r#"{"template":{"placeholders":["body","timestamp"],"locators":["header"]}}"#;
    let good = ["{timestamp}.{body}", "{{{body}}}", "{header:X-Id}", "plain"];
    let bad = [
        ("{timstamp}.{body}", "body timestamp"),
        ("{body", "unmatched brace"),
        ("body}", "unmatched brace"),
        ("{}", "unknown placeholder"),
        ("{headr:X}", "kind of locator"),
    ];
    assert_grammar(template, &good, &bad);
    let response = r#"{"answer":["challenge","mac"]}"#;
    let good = [
        r#"{"a":"{challenge}","b":{}}"#,
        "{challenge}",
        "sha256={mac}",
    ];
    assert_grammar(response, &good, &[("{chalenge}", "challenge mac")]);
}

#[test]
fn all_list_items_must_match_the_item_grammar() {
    let methods = r#"{"list":{"of":{"enum":["GET","HEAD"]}}}"#;
    assert_grammar(methods, &["HEAD", "GET  HEAD"], &[("HEAD PUT", "GET HEAD")]);
    assert_grammar(methods, &[], &[(r#"["GET"]"#, "write one string")]);
    assert_eq!(
        grammar(methods).to_string(),
        "space-separated list: GET | HEAD"
    );
}

#[test]
fn a_grammar_from_a_newer_gateway_accepts_any_text() {
    for later in [
        "\"colour\"",
        r#"{"range":[1,2]}"#,
        r#"{"locator":{"kinds":["cookie"]}}"#,
    ] {
        let grammar: Grammar = serde_json::from_str(later).unwrap();
        assert!(matches!(grammar, Grammar::Unknown(_)), "{later}");
        assert_eq!(grammar.check("anything"), Ok(()));
    }
}

#[test]
fn the_headers_that_a_value_names_are_found() {
    let locator = grammar(r#"{"locator":{"kinds":["header","json"],"several":true}}"#);
    assert_eq!(
        locator.headers("header:X-A+json:/b+header:X-C"),
        ["X-A", "X-C"]
    );
    let template = grammar(r#"{"template":{"placeholders":["body"],"locators":["header"]}}"#);
    assert_eq!(template.headers("v0:{header:X-Id}.{body}"), ["X-Id"]);
}
