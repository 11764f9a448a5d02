//! Builds event ids from several parts, or from the items of a batch.
//!
//! Separators inside a part are escaped, so two different lists never produce the same id.

use crate::time;

/// Escapes the parts of an id and joins them with `/`.
pub fn joined<T: AsRef<str>>(parts: &[T]) -> String {
    let escaped: Vec<_> = parts.iter().map(|part| escaped(part.as_ref())).collect();
    escaped.join("/")
}

/// Joins the ids of a batch's items with `,`. Each id must come from [`joined`].
pub fn listed<T: AsRef<str>>(ids: &[T]) -> String {
    let ids: Vec<_> = ids.iter().map(AsRef::as_ref).collect();
    ids.join(",")
}

/// Returns whether the id contains a dot followed by a plausible timestamp, which makes the signed content
/// `ID.SECONDS.BODY` ambiguous. An attacker could use that to move the start of a captured body into the id and
/// timestamp.
pub fn holds_time(id: &str) -> bool {
    let mut parts = id.split('.').skip(1);
    parts.any(|part| time::from_seconds(part).is_some_and(time::is_of_our_age))
}

fn escaped(part: &str) -> String {
    let mut escaped = String::with_capacity(part.len());
    for character in part.chars() {
        if matches!(character, '/' | ',' | '\\') {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timestamp_after_a_dot_makes_an_id_ambiguous() {
        for id in ["msg_1", "msg.1", "msg.a.b", "1760000000", "msg.1760000000x"] {
            assert!(!holds_time(id), "{id}");
        }
        for id in ["msg.1760000000", "msg.1760000000.x", ".1760000000"] {
            assert!(holds_time(id), "{id}");
        }
    }

    #[test]
    fn different_parts_make_different_ids() {
        assert_eq!(joined(&["a", "b"]), "a/b");
        assert_eq!(joined(&["a/b"]), "a\\/b");
        assert_ne!(joined(&["a\\", "b"]), joined(&["a\\/b"]));
        assert_ne!(joined(&["", "a"]), joined(&["a", ""]));
        let list = |ids: &[&[&str]]| {
            let ids: Vec<_> = ids.iter().map(|parts| joined(parts)).collect();
            listed(&ids)
        };
        assert_eq!(list(&[&["a"], &["b", "c"]]), "a,b/c");
        assert_ne!(list(&[&["a,b"]]), list(&[&["a"], &["b"]]));
        assert_ne!(list(&[&["a\\"], &["b"]]), list(&[&["a\\,b"]]));
    }
}
