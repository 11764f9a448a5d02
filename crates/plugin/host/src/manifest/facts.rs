//! Interprets a manifest: how events are identified, which parts are not signed, and which handshake challenges are
//! allowed.

use std::collections::{BTreeMap, BTreeSet};

use http::HeaderName;
use serde::Deserialize;

use super::{Manifest, ManifestError, OptionSpec};
use crate::delivery::EventPart;
use crate::grammar::split_locators;
use crate::json;

/// The error for an invalid entry in a manifest's `varying` or `content_headers`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the manifest's `{field}` {problem}")]
pub struct FactError {
    field: &'static str,
    problem: String,
}

impl Manifest {
    /// Checks that `varying` contains JSON pointers and that `content_headers` contains header names.
    pub(super) fn check_facts(&self) -> Result<(), FactError> {
        let is_valid_pointer = |at: &&String| !at.is_empty() && json::is_pointer(at);
        if let Some(at) = self.varying.iter().find(|at| !is_valid_pointer(at)) {
            return Err(FactError {
                field: "varying",
                problem: format!(
                    "contains {at:?}, which is not a JSON pointer to a part of the body"
                ),
            });
        }
        let is_header = |name: &&String| HeaderName::try_from(name.as_str()).is_ok();
        if let Some(name) = self.content_headers.iter().find(|name| !is_header(name)) {
            return Err(FactError {
                field: "content_headers",
                problem: format!("contains {name:?}, which is not a header name"),
            });
        }
        Ok(())
    }
}

/// The format of the handshake challenges that the host may sign.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChallengeSpec {
    /// The minimum and maximum length in bytes.
    pub length: (usize, usize),
    /// The allowed characters, given individually or as ranges such as `a-z`. A literal hyphen must come last.
    pub characters: String,
}

impl ChallengeSpec {
    /// Returns the most permissive format that is allowed. It applies to manifests that only set `signs_challenges`, as
    /// those of version 0.1.0 do.
    pub fn most_permissive() -> Self {
        Self {
            length: (1, MAX_CHALLENGE_BYTES),
            characters: "A-Za-z0-9+/=_-".into(),
        }
    }

    /// Returns whether `text` is a valid challenge in this format.
    pub fn matches(&self, text: &[u8]) -> bool {
        let (min, max) = self.length;
        (min..=max).contains(&text.len()) && text.iter().all(|byte| self.allows_byte(*byte))
    }

    fn allows_byte(&self, byte: u8) -> bool {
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

    /// Checks that the format allows only short strings of letters, digits and `+/=_-`. Otherwise a sender could get a
    /// forged delivery signed as a challenge.
    pub(super) fn check(&self) -> Result<(), ManifestError> {
        let (min, max) = self.length;
        let is_safe_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte);
        let has_only_safe_bytes =
            (0..=u8::MAX).all(|byte| !self.allows_byte(byte) || is_safe_byte(byte));
        if min == 0
            || min > max
            || max > MAX_CHALLENGE_BYTES
            || self.characters.is_empty()
            || !has_only_safe_bytes
        {
            return Err(ManifestError::Challenge);
        }
        Ok(())
    }
}

/// Maximum length of a challenge that the host signs, in bytes.
pub const MAX_CHALLENGE_BYTES: usize = 256;

/// Where a source's deliveries name the event type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum TypeLocation {
    /// In the body, the query or one of the manifest's `content_headers`, or nowhere.
    #[default]
    Content,
    /// In one of these headers.
    Headers(Vec<HeaderName>),
    /// In a place that only the plugin can read, such as a claim of a token.
    Elsewhere,
    /// The manifest does not say.
    Unknown,
}

impl Manifest {
    /// Returns whether the manifest declares that the ids found with these options are unique. That does not hold for an
    /// id that a source locates itself, which may well be that of an object.
    pub fn has_unique_ids(&self, options: &BTreeMap<String, String>) -> bool {
        let is_overridden = self
            .option("id")
            .is_some_and(|option| option.default.as_ref() != options.get("id"));
        (self.id_stable || self.every_delivery_has_id) && !self.id_per_attempt && !is_overridden
    }

    /// Returns where the plugin finds the event type with these options.
    pub fn type_location(&self, options: &BTreeMap<String, String>) -> TypeLocation {
        if self.option("type").is_none() {
            let is_unsigned = |part| self.unsigned.contains(&part);
            return if is_unsigned(EventPart::Type) && !is_unsigned(EventPart::Body) {
                TypeLocation::Elsewhere
            } else {
                TypeLocation::Unknown
            };
        }
        let locators = || {
            let all = split_locators(options.get("type").map_or("", String::as_str));
            all.filter_map(|locator| locator.split_once(':'))
        };
        if locators().any(|(kind, _)| ["signature", "element", "claim"].contains(&kind)) {
            return TypeLocation::Elsewhere;
        }
        let is_content = |name: &str| {
            let mut known = self.content_headers.iter();
            known.any(|known| known.eq_ignore_ascii_case(name))
        };
        let headers: Vec<_> = locators()
            .filter(|(kind, name)| *kind == "header" && !is_content(name))
            .filter_map(|(_, name)| name.parse().ok())
            .collect();
        if headers.is_empty() {
            TypeLocation::Content
        } else {
            TypeLocation::Headers(headers)
        }
    }

    fn option(&self, name: &str) -> Option<&OptionSpec> {
        self.options.iter().find(|option| option.name == name)
    }

    /// Returns the parts of an event (id, type, ordering key, body) that the signature does not cover with these
    /// options.
    pub fn unsigned_parts(&self, options: &BTreeMap<String, String>) -> BTreeSet<EventPart> {
        let labels = [
            (EventPart::Id, "id"),
            (EventPart::Type, "type"),
            (EventPart::Ordering, "ordering_key"),
        ];
        let part_locators = labels.into_iter().filter_map(|(label, option)| {
            let is_known = self.options.iter().any(|known| known.name == option);
            let locator = options.get(option).filter(|_| is_known)?;
            (!self.signature_covers(options, locator)).then_some(label)
        });
        part_locators
            .chain(self.unsigned.iter().copied())
            // For a generic plugin, the options determine whether the id is signed.
            .chain(
                (self.id_signed == Some(false) && !self.options_define_verification())
                    .then_some(EventPart::Id),
            )
            .chain((!self.signature_covers(options, "json:/")).then_some(EventPart::Body))
            .collect()
    }

    /// Returns whether the signature is known to cover the value at a locator that the host reads.
    pub fn signs_locator(&self, options: &BTreeMap<String, String>, locator: &str) -> bool {
        if self.options_define_verification() {
            return self.signature_covers(options, locator);
        }
        !self.unsigned.contains(&EventPart::Body)
            && template_includes("{body}", locator, None, None)
    }

    /// Describes the ordering key with the default options. Returns `None` if the manifest does not declare it.
    pub fn default_ordering_key(&self) -> Option<&str> {
        let option = self
            .options
            .iter()
            .find(|option| option.name == "ordering_key");
        let locator = option
            .and_then(|option| option.default.as_deref())
            .filter(|text| !text.is_empty());
        locator
            .or(self.ordered_by.as_deref())
            .or(option.map(|_| "none"))
    }

    /// Returns whether the provider's events have ids with the default options.
    pub fn has_id(&self) -> bool {
        let is_id_with_default =
            |option: &OptionSpec| option.name == "id" && option.default.is_some();
        self.every_delivery_has_id || self.id_stable || self.options.iter().any(is_id_with_default)
    }

    /// Returns a short description of what identifies an event with the default options.
    pub fn identity(&self) -> &'static str {
        match (self.thin, self.has_id() && !self.id_per_attempt) {
            (true, _) => "each delivery",
            (false, true) if self.body_stable => "id and content",
            (false, true) => "id",
            (false, false) => "content",
        }
    }

    /// Returns the names of the event parts that are not signed with the default options.
    pub fn unsigned_part_names(&self) -> Vec<&'static str> {
        let defaults = self.options.iter();
        let defaults =
            defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
        let unsigned = self.unsigned_parts(&defaults.collect());
        unsigned.into_iter().map(EventPart::name).collect()
    }

    /// Combines [`Self::identity`] and [`Self::unsigned_part_names`] into one description.
    pub fn describe_event_id(&self) -> String {
        match self.unsigned_part_names().join(", ").as_str() {
            "" => self.identity().into(),
            names => format!("{} (not signed: {names})", self.identity()),
        }
    }

    /// Returns whether the plugin is generic, meaning that only a source's options describe the provider's scheme.
    pub fn is_generic(&self) -> bool {
        self.evidence.is_none() && self.options_define_verification()
    }

    /// Returns whether the options define what is verified, as they do for generic plugins and their presets.
    pub(crate) fn options_define_verification(&self) -> bool {
        let options = ["signed", "algorithms", "token"];
        let mut declared_options = self.options.iter();
        declared_options.any(|option| options.contains(&option.name.as_str()))
    }

    /// Returns whether the signature that a generic plugin's options describe covers the value at `locator`.
    fn signature_covers(&self, options: &BTreeMap<String, String>, locator: &str) -> bool {
        let option = |name: &str| {
            options
                .get(name)
                .map(String::as_str)
                .filter(|text| !text.is_empty())
        };
        let declares_option = |name: &str| self.options.iter().any(|option| option.name == name);
        let signed_template = match (
            declares_option("signed"),
            declares_option("algorithms"),
            declares_option("token"),
        ) {
            (true, ..) => option("signed").unwrap_or("{body}"),
            // A JSON Web Token signs its claims. It covers the body only if a claim contains the body's digest, or if
            // the body is the token or its detached payload.
            (_, true, _)
                if option("body_sha256").is_some()
                    || option("token") == Some("body")
                    || option("detached") == Some("true") =>
            {
                "{body}"
            }
            (_, true, _) | (.., true) => "",
            // A custom plugin declares its unsigned parts in the manifest instead.
            _ => return true,
        };
        // Any of several locators may supply the value, so the signature must cover all of them.
        let mut parts = split_locators(locator);
        parts
            .all(|part| template_includes(signed_template, part, option("timestamp"), option("id")))
    }
}

/// Returns whether `template`, which describes the signed message, includes the value at `locator`.
fn template_includes(
    template: &str,
    locator: &str,
    timestamp: Option<&str>,
    id: Option<&str>,
) -> bool {
    let has_placeholder = |name: &str| template.contains(&format!("{{{name}}}"));
    let (kind, _) = locator.split_once(':').unwrap_or((locator, ""));
    let by_kind = match kind {
        "json" | "json-each" | "form" => has_placeholder("body") || has_placeholder("body-sha256"),
        "query" => has_placeholder("url") || has_placeholder("target"),
        "claim" => true,
        _ => false,
    };
    by_kind
        || has_placeholder(locator)
        || (has_placeholder("timestamp") && timestamp == Some(locator))
        || (has_placeholder("id") && id == Some(locator))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(rest: &str) -> Result<Manifest, ManifestError> {
        Manifest::parse(&format!(r#"{{"v":1,"name":"acme","version":"1"{rest}}}"#))
    }

    fn rejection_reason(rest: &str) -> String {
        manifest(rest).unwrap_err().to_string()
    }

    #[test]
    fn facts_about_unknown_delivery_parts_are_rejected_with_their_field() {
        for (json, reason) in [
            (
                r#","varying":["attempt"]"#,
                "`varying` contains \"attempt\"",
            ),
            (r#","varying":[""]"#, "`varying` contains \"\""),
            (
                r#","content_headers":["X Y"]"#,
                "`content_headers` contains \"X Y\"",
            ),
        ] {
            assert!(
                rejection_reason(json).contains(reason),
                "{json}: {}",
                rejection_reason(json)
            );
        }
    }

    #[test]
    fn manifests_of_release_0_1_0_are_read_with_their_old_meaning() {
        let old_manifest = manifest(
            r#","id_stable":true,"body_stable":true,"id_signed":false,"signs_challenges":true"#,
        );
        let old_manifest = old_manifest.unwrap();
        assert!(
            old_manifest.id_stable && old_manifest.body_stable && old_manifest.unknown.is_empty()
        );
        assert_eq!(
            old_manifest.unsigned_parts(&BTreeMap::new()),
            [EventPart::Id].into()
        );
        assert_eq!(
            old_manifest.challenge,
            Some(ChallengeSpec::most_permissive())
        );
    }

    #[test]
    fn a_challenge_is_a_short_run_of_plain_characters() {
        let spec = |length: &str, characters: &str| {
            manifest(&format!(
                r#","challenge":{{"length":{length},"characters":"{characters}"}}"#
            ))
        };
        let valid_format = spec("[4,8]", "a-f0-9_-").unwrap().challenge.unwrap();
        for (text, matches) in [
            ("ab_-", true),
            ("abc", false),
            ("abcdefabc", false),
            ("abgh", false),
        ] {
            assert_eq!(valid_format.matches(text.as_bytes()), matches, "{text}");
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
    fn the_coverage_of_a_generic_plugin_depends_on_its_options() {
        let option_json = |name: &str| format!(r#"{{"name":"{name}"}}"#);
        let options = ["signed", "timestamp", "id", "type", "ordering_key"]
            .map(option_json)
            .join(",");
        let hmac_manifest = manifest(&format!(r#","options":[{options}]"#)).unwrap();
        let with_options = |pairs: &[(&str, &str)]| {
            let pairs = pairs
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            hmac_manifest.unsigned_parts(&pairs.collect())
        };
        let set_of = |labels: &[EventPart]| labels.iter().copied().collect::<BTreeSet<_>>();
        assert_eq!(
            with_options(&[("id", "json:/id"), ("type", "json:/type")]),
            set_of(&[])
        );
        assert_eq!(
            with_options(&[("id", "header:X-Id"), ("type", "json:/type")]),
            set_of(&[EventPart::Id])
        );
        let template_options = [
            ("signed", "{id}.{body}"),
            ("id", "header:X-Id"),
            ("type", "header:X-Type"),
        ];
        assert_eq!(with_options(&template_options), set_of(&[EventPart::Type]));
        assert_eq!(
            with_options(&[("signed", "{url}{body}"), ("ordering_key", "query:k")]),
            set_of(&[])
        );
        assert_eq!(
            with_options(&[("ordering_key", "query:k")]),
            set_of(&[EventPart::Ordering])
        );
        assert_eq!(
            with_options(&[("id", "json:/id+header:X-State")]),
            set_of(&[EventPart::Id])
        );
        assert_eq!(
            with_options(&[("id", "json:/id|header:X-Id"), ("type", "json:/t|json:/u")]),
            set_of(&[EventPart::Id])
        );
        let token = manifest(
            &format!(r#","options":[{options},{{"name":"token"}}]"#)
                .replace(r#"{"name":"signed"},"#, ""),
        );
        let options = [("id".to_owned(), "json:/id".to_owned())].into();
        let id_and_body = set_of(&[EventPart::Id, EventPart::Body]);
        assert_eq!(token.unwrap().unsigned_parts(&options), id_and_body);
    }
}
