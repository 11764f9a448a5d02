//! Parses a manifest's `account`: one rule, or a list of rules that are tried in order.

use std::num::NonZeroIsize;

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::grammar::begins_locator;
use crate::locate::{Alternative, Condition, Operand};
use crate::ordering::KeyLocator;

/// A rule in its long form. A string is short for a rule that has only `at`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    at: String,
    #[serde(default, rename = "if")]
    conditions: Vec<String>,
    segment: Option<NonZeroIsize>,
}

/// Returns `None` if any rule is invalid, because the others alone could find the wrong account. The manifest still loads,
/// because uploaded plugins may have any value under this key.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<KeyLocator>, D::Error> {
    let rules = match Value::deserialize(from)? {
        Value::Array(rules) => rules,
        rule => vec![rule],
    };
    let alternatives: Option<Vec<_>> = rules.into_iter().map(parse_rule).collect();
    let alternatives = alternatives.filter(|alternatives| !alternatives.is_empty());
    Ok(alternatives.map(|alternatives| KeyLocator(alternatives.concat())))
}

fn parse_rule(rule: Value) -> Option<Vec<Alternative>> {
    let rule = match rule {
        Value::String(at) => Rule {
            at,
            ..Rule::default()
        },
        rule => serde_json::from_value(rule).ok()?,
    };
    let conditions = rule.conditions.iter().map(|text| parse_condition(text));
    let conditions: Vec<_> = conditions.collect::<Option<_>>()?;
    let KeyLocator(mut alternatives) = KeyLocator::parse(&rule.at).ok()??;
    for alternative in &mut alternatives {
        alternative.conditions.clone_from(&conditions);
        alternative.segment = rule.segment;
    }
    Some(alternatives)
}

/// Parses `LOCATOR=TEXT` or `LOCATOR=LOCATOR`.
fn parse_condition(text: &str) -> Option<Condition> {
    let (locator, operand) = text.split_once('=')?;
    Some(Condition {
        locator: parse_single_locator(locator)?,
        equals: if begins_locator(operand) {
            Operand::Locator(parse_single_locator(operand)?)
        } else {
            Operand::Text(operand.into())
        },
    })
}

fn parse_single_locator(text: &str) -> Option<String> {
    let KeyLocator(alternatives) = KeyLocator::parse(text).ok()??;
    let [alternative] = <[Alternative; 1]>::try_from(alternatives).ok()?;
    Some(alternative.locator)
}

#[cfg(test)]
mod tests {
    use crate::account::find_account;
    use crate::delivery::{Delivery, Verification};
    use crate::manifest::Manifest;
    use crate::ordering::KeyLocator;

    fn parse(account: &str) -> Option<KeyLocator> {
        let json = format!(r#"{{"v":1,"name":"acme","version":"1","account":{account}}}"#);
        Manifest::parse(&json).unwrap().account
    }

    fn account(rules: &str, body: &'static str) -> Option<String> {
        let delivery = Delivery {
            body: body.into(),
            ..Delivery::default()
        };
        find_account(&parse(rules).unwrap(), &delivery, &Verification::default())
    }

    #[test]
    fn an_account_rule_applies_only_if_all_its_conditions_hold() {
        let rules = r#"[{"at":"json:/a","if":["json:/on=true","json:/x=json:/y"]},"json:/b"]"#;
        for (body, expected) in [
            (r#"{"a":1,"b":2,"on":true,"x":7,"y":7}"#, "1"),
            (r#"{"a":1,"b":2,"on":false,"x":7,"y":7}"#, "2"),
            (r#"{"a":1,"b":2,"on":true,"x":7,"y":8}"#, "2"),
            (r#"{"a":1,"b":2,"on":true}"#, "2"),
        ] {
            assert_eq!(account(rules, body).as_deref(), Some(expected), "{body}");
        }
    }

    #[test]
    fn an_account_rule_selects_a_segment_from_either_end_of_a_path() {
        for (segment, expected) in [(1, Some("x")), (2, Some("y")), (-1, Some("z")), (4, None)] {
            let rule = format!(r#"{{"at":"json:/a","segment":{segment}}}"#);
            let found = account(&rule, r#"{"a":"/x/y/z"}"#);
            assert_eq!(found.as_deref(), expected, "{segment}");
        }
    }

    #[test]
    fn an_account_depends_on_the_locators_of_its_conditions() {
        let locator = parse(r#"{"at":"json:/a","if":["header:X-On=1","form:x=query:y"]}"#).unwrap();
        assert_eq!(
            locator.locators().collect::<Vec<_>>(),
            ["json:/a", "header:X-On", "form:x", "query:y"]
        );
    }

    #[test]
    fn one_invalid_account_rule_leaves_the_manifest_without_an_account() {
        assert_eq!(parse("[]"), None);
        for rule in [
            "7",
            r#""/a""#,
            r#"{"at":"json:/a","when":["json:/on=true"]}"#,
            r#"{"at":"json:/a","if":["json:/on"]}"#,
            r#"{"at":"json:/a","if":["json:/x=json:y"]}"#,
            r#"{"at":"json:/a","if":["json:/x|json:/y=1"]}"#,
            r#"{"at":"json:/a","segment":0}"#,
        ] {
            assert_eq!(parse(&format!(r#"[{rule},"json:/b"]"#)), None, "{rule}");
        }
    }
}
