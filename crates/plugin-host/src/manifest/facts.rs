//! What a manifest says of a provider's events: by what they are told from one another, and what is not signed.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::{Manifest, ManifestError, OptionSpec};
use crate::delivery::EventPart;
use crate::grammar::places;
use crate::json;

/// A fact that makes no sense.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("its manifest's `{field}` {problem}")]
pub struct FactError {
    field: &'static str,
    problem: String,
}

impl Manifest {
    /// Refuses what names no part of a delivery.
    pub(super) fn check_facts(&self) -> Result<(), FactError> {
        let is_part = |at: &&String| !at.is_empty() && json::is_pointer(at);
        if let Some(at) = self.varying.iter().find(|at| !is_part(at)) {
            return Err(FactError {
                field: "varying",
                problem: format!("holds {at:?}, which is no JSON pointer to a part of the body"),
            });
        }
        let is_header = |name: &&String| http::HeaderName::try_from(name.as_str()).is_ok();
        if let Some(name) = self.content_headers.iter().find(|name| !is_header(name)) {
            return Err(FactError {
                field: "content_headers",
                problem: format!("holds {name:?}, which is no header's name"),
            });
        }
        Ok(())
    }
}

/// What a challenge that is answered with its MAC may be made of.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChallengeSpec {
    /// The shortest and the longest, in bytes.
    pub length: (usize, usize),
    /// Its characters: single ones, and ranges such as `a-z`. A hyphen stands last.
    pub characters: String,
}

impl ChallengeSpec {
    /// Returns what every challenge fits that is ever signed: what manifests of release 0.1.0 ask for.
    pub fn widest() -> Self {
        Self {
            length: (1, MAX_CHALLENGE),
            characters: "A-Za-z0-9+/=_-".into(),
        }
    }

    /// Returns whether this text could be a challenge.
    pub fn fits(&self, text: &[u8]) -> bool {
        let (least, most) = self.length;
        (least..=most).contains(&text.len()) && text.iter().all(|byte| self.has(*byte))
    }

    fn has(&self, byte: u8) -> bool {
        let mut rest = self.characters.as_bytes();
        loop {
            rest = match rest {
                [from, b'-', to, rest @ ..] => {
                    if (*from..=*to).contains(&byte) {
                        return true;
                    }
                    rest
                }
                [one, rest @ ..] => {
                    if *one == byte {
                        return true;
                    }
                    rest
                }
                [] => return false,
            };
        }
    }

    /// Refuses what would let a delivery be signed as a challenge: anything but a short run of plain characters.
    pub(super) fn check(&self) -> Result<(), ManifestError> {
        let (least, most) = self.length;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte);
        let plain = (0..=u8::MAX).all(|byte| !self.has(byte) || is_plain(byte));
        if least == 0
            || least > most
            || most > MAX_CHALLENGE
            || self.characters.is_empty()
            || !plain
        {
            return Err(ManifestError::Challenge);
        }
        Ok(())
    }
}

/// The longest challenge that is ever answered with its MAC, in bytes.
pub const MAX_CHALLENGE: usize = 256;

impl Manifest {
    /// Returns what the signature does not cover of an event's id, type and ordering key, under these options.
    pub fn unsigned(&self, options: &BTreeMap<String, String>) -> BTreeSet<EventPart> {
        let labels = [
            (EventPart::Id, "id"),
            (EventPart::Type, "type"),
            (EventPart::Ordering, "ordering_key"),
        ];
        let located = labels.into_iter().filter_map(|(label, option)| {
            let is_known = self.options.iter().any(|known| known.name == option);
            let locator = options.get(option).filter(|_| is_known)?;
            (!self.covers(options, locator)).then_some(label)
        });
        located
            .chain(self.unsigned.iter().copied())
            // Of a generic plugin the options tell.
            .chain((self.id_signed == Some(false) && !self.says_how()).then_some(EventPart::Id))
            .chain((!self.covers(options, "json:/")).then_some(EventPart::Body))
            .collect()
    }

    /// Returns whether its events have ids, with the manifest's own options.
    pub fn has_id(&self) -> bool {
        let named = |option: &OptionSpec| option.name == "id" && option.default.is_some();
        self.every_delivery_has_id || self.id_stable || self.options.iter().any(named)
    }

    /// Returns by what an event is known, in a few words, with the manifest's own options.
    pub fn identity(&self) -> &'static str {
        match (self.thin, self.has_id() && !self.id_per_attempt) {
            (true, _) => "each delivery",
            (false, true) if self.body_stable => "id and content",
            (false, true) => "id",
            (false, false) => "content",
        }
    }

    /// Returns the names of what is not signed, with the manifest's own options.
    pub fn not_signed(&self) -> Vec<&'static str> {
        let defaults = self.options.iter();
        let defaults =
            defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
        let unsigned = self.unsigned(&defaults.collect());
        unsigned.into_iter().map(EventPart::name).collect()
    }

    /// Returns both in one text.
    pub fn known_by(&self) -> String {
        match self.not_signed().join(", ").as_str() {
            "" => self.identity().into(),
            names => format!("{} (not signed: {names})", self.identity()),
        }
    }

    /// Returns whether the plugin is generic: its options say what its provider does, and nobody else.
    pub fn is_generic(&self) -> bool {
        self.evidence.is_none() && self.says_how()
    }

    /// Returns whether its options say what is verified, as those of generic plugins and their presets do.
    pub(crate) fn says_how(&self) -> bool {
        let options = ["signed", "algorithms", "token"];
        let mut known = self.options.iter();
        known.any(|option| options.contains(&option.name.as_str()))
    }

    /// Returns whether what the options of a generic plugin say is verified covers what a locator finds.
    fn covers(&self, options: &BTreeMap<String, String>, locator: &str) -> bool {
        let option = |name: &str| {
            options
                .get(name)
                .map(String::as_str)
                .filter(|text| !text.is_empty())
        };
        let has = |name: &str| self.options.iter().any(|option| option.name == name);
        let template = match (has("signed"), has("algorithms"), has("token")) {
            (true, ..) => option("signed").unwrap_or("{body}"),
            // A token's claims are signed; the body only where one of them holds its digest, or where it is the token
            // or what the token lacks.
            (_, true, _)
                if option("body_sha256").is_some()
                    || option("token") == Some("body")
                    || option("detached") == Some("true") =>
            {
                "{body}"
            }
            (_, true, _) | (.., true) => "",
            // A plugin of its own knows what it covers, and its manifest says it.
            _ => return true,
        };
        // Whichever of several places holds something, the signature has to cover it.
        let mut parts = places(locator);
        parts.all(|part| is_in(template, part, option("timestamp"), option("id")))
    }
}

/// Returns whether a template of what is signed holds what a locator finds.
fn is_in(template: &str, locator: &str, timestamp: Option<&str>, id: Option<&str>) -> bool {
    let holds = |name: &str| template.contains(&format!("{{{name}}}"));
    let (kind, _) = locator.split_once(':').unwrap_or((locator, ""));
    let by_kind = match kind {
        "json" | "json-each" | "form" => holds("body") || holds("body-sha256"),
        "query" => holds("url") || holds("target"),
        "claim" => true,
        _ => false,
    };
    by_kind
        || holds(locator)
        || (holds("timestamp") && timestamp == Some(locator))
        || (holds("id") && id == Some(locator))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(rest: &str) -> Result<Manifest, ManifestError> {
        Manifest::parse(&format!(r#"{{"v":1,"name":"acme","version":"1"{rest}}}"#))
    }

    fn refused(rest: &str) -> String {
        manifest(rest).unwrap_err().to_string()
    }

    #[test]
    fn facts_about_no_part_of_a_delivery_are_refused_with_their_field() {
        for (json, reason) in [
            (r#","varying":["attempt"]"#, "`varying` holds \"attempt\""),
            (r#","varying":[""]"#, "`varying` holds \"\""),
            (
                r#","content_headers":["X Y"]"#,
                "`content_headers` holds \"X Y\"",
            ),
        ] {
            assert!(refused(json).contains(reason), "{json}: {}", refused(json));
        }
    }

    #[test]
    fn manifests_of_release_0_1_0_are_read_with_their_old_meaning() {
        let old = manifest(
            r#","id_stable":true,"body_stable":true,"id_signed":false,"signs_challenges":true"#,
        );
        let old = old.unwrap();
        assert!(old.id_stable && old.body_stable && old.unknown.is_empty());
        assert_eq!(old.unsigned(&BTreeMap::new()), [EventPart::Id].into());
        assert_eq!(old.challenge, Some(ChallengeSpec::widest()));
    }

    #[test]
    fn a_challenge_is_a_short_run_of_plain_characters() {
        let spec = |length: &str, characters: &str| {
            manifest(&format!(
                r#","challenge":{{"length":{length},"characters":"{characters}"}}"#
            ))
        };
        let good = spec("[4,8]", "a-f0-9_-").unwrap().challenge.unwrap();
        for (text, fits) in [
            ("ab_-", true),
            ("abc", false),
            ("abcdefabc", false),
            ("abgh", false),
        ] {
            assert_eq!(good.fits(text.as_bytes()), fits, "{text}");
        }
        for (length, characters) in [
            ("[0,8]", "a"),
            ("[9,8]", "a"),
            ("[1,257]", "a"),
            ("[1,8]", ""),
            ("[1,8]", "{a}"),
        ] {
            assert!(spec(length, characters).is_err(), "{length} {characters}");
        }
    }

    #[test]
    fn what_a_generic_plugin_covers_follows_from_its_options() {
        let option = |name: &str| format!(r#"{{"name":"{name}"}}"#);
        let options = ["signed", "timestamp", "id", "type", "ordering_key"]
            .map(option)
            .join(",");
        let hmac = manifest(&format!(r#","options":[{options}]"#)).unwrap();
        let with = |pairs: &[(&str, &str)]| {
            let pairs = pairs
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            hmac.unsigned(&pairs.collect())
        };
        let all = |labels: &[EventPart]| labels.iter().copied().collect::<BTreeSet<_>>();
        assert_eq!(
            with(&[("id", "json:/id"), ("type", "json:/type")]),
            all(&[])
        );
        assert_eq!(
            with(&[("id", "header:X-Id"), ("type", "json:/type")]),
            all(&[EventPart::Id])
        );
        let in_template = [
            ("signed", "{id}.{body}"),
            ("id", "header:X-Id"),
            ("type", "header:X-Type"),
        ];
        assert_eq!(with(&in_template), all(&[EventPart::Type]));
        assert_eq!(
            with(&[("signed", "{url}{body}"), ("ordering_key", "query:k")]),
            all(&[])
        );
        assert_eq!(
            with(&[("ordering_key", "query:k")]),
            all(&[EventPart::Ordering])
        );
        assert_eq!(
            with(&[("id", "json:/id+header:X-State")]),
            all(&[EventPart::Id])
        );
        assert_eq!(
            with(&[("id", "json:/id|header:X-Id"), ("type", "json:/t|json:/u")]),
            all(&[EventPart::Id])
        );
        let token = manifest(
            &format!(r#","options":[{options},{{"name":"token"}}]"#)
                .replace(r#"{"name":"signed"},"#, ""),
        );
        let options = [("id".to_owned(), "json:/id".to_owned())].into();
        let all = all(&[EventPart::Id, EventPart::Body]);
        assert_eq!(token.unwrap().unsigned(&options), all);
    }
}
