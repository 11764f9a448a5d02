//! Reads the account that an event of a shared source belongs to. The host does this after authentication, so it works with
//! every plugin.

use hookgate_config::schema::parse_account;

use crate::delivery::{Delivery, Verification};
use crate::locate::{Located, has_token};
use crate::ordering::KeyLocator;

/// Returns the first account that the locator's alternatives find.
///
/// A delivery that spans several accounts has none. No later alternative applies then, because it would give one tenant the
/// events of the others.
pub fn find_account(
    locator: &KeyLocator,
    delivery: &Delivery,
    verified: &Verification,
) -> Option<String> {
    let body = verified.decoded.as_ref().unwrap_or(&delivery.body);
    for alternative in &locator.0 {
        match alternative.read(delivery, body, true) {
            Located::Nothing => {}
            Located::One(blank) if blank.trim().is_empty() => {}
            Located::One(text) if has_token(&text, verified) => return None,
            Located::One(text) => return parse_account(text).ok(),
            Located::Several => return None,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(locator: &str, body: &'static str) -> Option<String> {
        let delivery = Delivery {
            body: body.into(),
            ..Delivery::default()
        };
        let locator = KeyLocator::parse(locator).unwrap().unwrap();
        find_account(&locator, &delivery, &Verification::default())
    }

    #[test]
    fn the_first_alternative_that_has_a_value_applies() {
        for body in [
            r#"{"a":7,"b":"8"}"#,
            r#"{"a":null,"b":" 7 "}"#,
            r#"{"a":"","b":7}"#,
            "payload=%7B%22b%22%3A7%7D",
        ] {
            assert_eq!(
                account("json:/a|json:/b", body).as_deref(),
                Some("7"),
                "{body}"
            );
        }
        assert_eq!(account("json:/a", r#"{"a":{"id":7}}"#), None);
        assert_eq!(account("json:/a|json:/b", r#"{"a":"7\n8","b":7}"#), None);
    }

    #[test]
    fn json_that_a_user_has_typed_into_a_form_names_no_account() {
        let command = "a=7&text=%7B%22a%22%3A8%7D";
        assert_eq!(account("json:/a", command), None);
        assert_eq!(account("json:/a|form:a", command).as_deref(), Some("7"));
    }

    #[test]
    fn a_batch_has_an_account_only_if_all_its_items_have_it() {
        let batch = |body| account("json-each:/all/*/id|json:/first", body);
        assert_eq!(
            batch(r#"{"all":[{"id":7},{"id":"7"}]}"#).as_deref(),
            Some("7")
        );
        assert_eq!(
            batch(r#"{"all":[{"id":null}],"first":7}"#).as_deref(),
            Some("7")
        );
        for body in [
            r#"{"all":[{"id":7},{"id":8}],"first":7}"#,
            r#"{"all":[{"id":7},{"id":null}],"first":7}"#,
            r#"{"all":[{"id":7},{}],"first":7}"#,
            r#"{"all":[{},{"id":7}],"first":7}"#,
        ] {
            assert_eq!(batch(body), None, "{body}");
        }
        assert_eq!(account("form:a|form:b", "a=7&a=8&b=7"), None);
    }
}
