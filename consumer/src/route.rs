//! Selects an event's destinations by matching its tenant, source and type against patterns in which `*` matches any
//! text.

/// A routing rule. An event is delivered to the destinations of all routes that match it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// A pattern for the tenant's name.
    pub tenant: String,
    /// A pattern for the source's name.
    pub source: String,
    /// A pattern for the event type.
    pub kind: String,
    /// The names of the destinations. Use an empty list to acknowledge and drop matching events.
    pub to: Vec<String>,
}

impl Route {
    /// Creates a route that sends all events to one destination.
    pub fn all_to(name: &str) -> Self {
        Self {
            tenant: "*".into(),
            source: "*".into(),
            kind: "*".into(),
            to: vec![name.into()],
        }
    }

    fn fits(&self, tenant: &str, source: &str, kind: &str) -> bool {
        fits(&self.tenant, tenant) && fits(&self.source, source) && fits(&self.kind, kind)
    }
}

/// Returns the destinations of all matching routes, in order and without duplicates. Returns `None` if no route
/// matches.
pub fn destinations<'a>(
    routes: &'a [Route],
    tenant: &str,
    source: &str,
    kind: &str,
) -> Option<Vec<&'a str>> {
    let mut fitting = routes
        .iter()
        .filter(|route| route.fits(tenant, source, kind))
        .peekable();
    fitting.peek()?;
    let mut all: Vec<&str> = Vec::new();
    for name in fitting.flat_map(|route| &route.to) {
        if !all.contains(&name.as_str()) {
            all.push(name);
        }
    }
    Some(all)
}

/// Returns whether `text` matches `pattern`, in which `*` matches any text, including the empty string.
pub(crate) fn fits(pattern: &str, text: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let Some(mut text) = text.strip_prefix(head) else {
        return false;
    };
    let mut parts = rest.split('*').peekable();
    while let Some(part) = parts.next() {
        if parts.peek().is_none() {
            return text.ends_with(part);
        }
        // The earliest match is always safe to take, because it leaves the most text for the remaining parts.
        match text.find(part) {
            Some(at) => text = &text[at + part.len()..],
            None => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_is_any_text() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("a*", "abc", true),
            ("a*c", "abc", true),
            ("a*c", "ac", true),
            ("a*c", "acd", false),
            ("*b*", "abc", true),
            ("*b*b", "abb", true),
            ("*b*b", "ab", false),
            ("abc", "abc", true),
            ("abc", "abcd", false),
            ("a**c", "abc", true),
        ] {
            assert_eq!(fits(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn all_routes_that_fit_count_and_none_is_told_apart_from_nothing() {
        let route = |source: &str, to: &[&str]| Route {
            tenant: "*".into(),
            source: source.into(),
            kind: "*".into(),
            to: to.iter().map(|name| (*name).to_owned()).collect(),
        };
        let routes = [
            route("gh", &["a", "b"]),
            route("g*", &["b", "c"]),
            route("noise", &[]),
        ];
        let of = |source| destinations(&routes, "t", source, "k");
        assert_eq!(of("gh"), Some(vec!["a", "b", "c"]));
        assert_eq!(of("noise"), Some(vec![]));
        assert_eq!(of("stripe"), None);
    }
}
