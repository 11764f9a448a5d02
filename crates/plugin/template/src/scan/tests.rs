//! Compares the scanner with `serde_json`.

use proptest::prelude::*;
use serde_json::Value;

use super::*;

const SAMPLES: [&str; 3] = [
    r#"{"a":[1,-0.5e+3,{"b\n":null},[],{}], "longer than a word: é":"\u00e9\\ and \"more\"","":true}"#,
    "\r\n[ false , 10E2,\t{ \"a\" : [ [ \"\\ud83d\" ] ] , \"b\":0 } ,\"ab\"] ",
    "{ }",
];

fn assert_same_verdict(text: &str) {
    let is_valid = serde_json::from_str::<IgnoredAny>(text).is_ok();
    assert_eq!(validate(text).is_ok(), is_valid, "{text:?}");
    let is_container = text.trim_start().starts_with(['{', '[']);
    let mut entries = Vec::new();
    let scanned = for_each_entry(text, |entry| {
        let name = &text[entry.name];
        let value = &text[entry.value];
        assert_eq!(
            (entry.is_escaped, value),
            (name.contains('\\'), value.trim())
        );
        entries.push((name, value));
        Ok(())
    });
    assert_eq!(scanned.is_ok(), is_valid && is_container, "{text:?}");
    let values = entries
        .iter()
        .map(|(_, value)| value.parse::<Value>().unwrap());
    let names = entries
        .iter()
        .map(|(name, _)| serde_json::from_str::<String>(name).unwrap());
    match text.parse() {
        Ok(Value::Array(all)) => assert_eq!(all, values.collect::<Vec<_>>()),
        Ok(Value::Object(all)) => assert_eq!(all, names.zip(values).collect()),
        _ => {}
    }
}

#[test]
fn validation_agrees_with_serde_json_for_every_single_character_change() {
    for sample in SAMPLES {
        validate(sample).unwrap();
        for (at, old) in sample.char_indices() {
            let prefix = &sample[..at];
            let suffix = &sample[at + old.len_utf8()..];
            assert_same_verdict(prefix);
            assert_same_verdict(&format!("{prefix}{suffix}"));
            // Some bytes of the last three differ from special ones only in their high bit.
            for new in ('\0'..='\u{80}').chain(['\u{a0}', '\u{a2}', '\u{700}']) {
                assert_same_verdict(&format!("{prefix}{new}{suffix}"));
                assert_same_verdict(&format!("{prefix}{old}{new}{suffix}"));
            }
        }
    }
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    validate(&("[".repeat(100_000) + &"]".repeat(100_000))).unwrap();
}

proptest! {
    #[test]
    fn validation_agrees_with_serde_json_for_any_sequence_of_tokens(text in r#"([\[\]{},: ]|"a":?|-?[01]|null){0,8}"#) {
        assert_same_verdict(&text);
        assert_same_verdict(&format!("[{text}]"));
        assert_same_verdict(&format!("{{{text}}}"));
    }
}
