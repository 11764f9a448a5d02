//! Converts a tenant's document from format 1, whose settings may be rejected today, and keeps their meaning.
//!
//! The conversion needs the encryption keys and the plugins, and applies to snapshots too. So it happens whenever such a
//! document is read, and is stored with the tenant's next change.

use hookgate_config::schema::SourceSettings;
use serde_json::Value;

use super::document::TenantDocument;

/// The format of the documents that this release writes.
pub(crate) const FORMAT: i64 = 2;

const DURATIONS: [&str; 12] = [
    "breaker_rest",
    "claim_ttl",
    "connect_timeout",
    "content_ttl",
    "every",
    "expect_every",
    "history_retention",
    "max_age",
    "max_future",
    "notify_after",
    "redelivery_after",
    "timeout",
];
const RATES: [&str; 2] = ["max_per_second", "rate"];

/// Parses a document of format 1. [`TenantDocument::migrate_sources`] completes the conversion.
pub(crate) fn parse_format_1(json: &[u8]) -> serde_json::Result<TenantDocument> {
    let mut document: Value = serde_json::from_slice(json)?;
    document
        .get_mut("limits")
        .into_iter()
        .for_each(spell_out_units);
    for kind in ["sources", "destinations"] {
        let objects = document.get_mut(kind).and_then(Value::as_object_mut);
        objects
            .into_iter()
            .flat_map(|objects| objects.values_mut())
            .for_each(spell_out_units);
    }
    let mut document: TenantDocument = serde_json::from_value(document)?;
    document.has_unmigrated_sources = true;
    Ok(document)
}

/// Replaces the unit `M`, which meant months in a duration and minutes in a rate.
fn spell_out_units(settings: &mut Value) {
    for (key, value) in settings.as_object_mut().into_iter().flatten() {
        let unit = match key.as_str() {
            "recover" | "refetch" => {
                spell_out_units(value);
                continue;
            }
            key if DURATIONS.contains(&key) => "months",
            key if RATES.contains(&key) => "min",
            _ => continue,
        };
        if let Value::String(text) = value {
            let words = hookgate_config::units::split_letter_runs(text);
            *text = words
                .map(|word| if word == "M" { unit } else { word })
                .collect();
        }
    }
}

impl TenantDocument {
    /// Converts the sources of a document of format 1. `migrate` returns false if a source's plugin is unavailable, and the
    /// document then keeps that format.
    pub(crate) fn migrate_sources(mut self, migrate: impl Fn(&mut SourceSettings) -> bool) -> Self {
        if self.has_unmigrated_sources {
            self.has_unmigrated_sources = false;
            for source in self.sources.values_mut() {
                self.has_unmigrated_sources |= !migrate(source);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::to_json;

    #[test]
    fn the_unit_m_keeps_its_meaning_and_other_text_is_unchanged() {
        let document = |months: &str, minutes: &str| {
            json!({
                "limits": {"history_retention": format!("1{months} 2MS"), "rate": format!("600/{minutes}"), "max_body": "1M"},
                "sources": {"timeout": {
                    "max_age": format!("5 {months}"),
                    "options": {"max_age": "5M"},
                    "recover": {"max_per_second": format!("30 per 10{minutes}")},
                }},
                "destinations": {"app": {
                    "notify_after": format!("1{months}"),
                    "headers": {"timeout": "1M"},
                    "refetch": {"timeout": format!("1{months}")},
                }},
                "routes": {},
                "secrets": {"rate": "1M"},
            })
        };
        let migrated = parse_format_1(document("M", "M").to_string().as_bytes()).unwrap();
        assert_eq!(to_json(&migrated), document("months", "min"));
    }

    #[test]
    fn a_document_keeps_its_format_until_every_plugin_is_available() {
        let json = br#"{"sources": {"a": {"plugin": "missing"}, "b": {"plugin": "hmac"}}}"#;
        let document = parse_format_1(json).unwrap();
        let document = document.migrate_sources(|source| source.plugin.as_deref() == Some("hmac"));
        assert!(document.has_unmigrated_sources);
        let document = document.migrate_sources(|_| true);
        assert!(!document.has_unmigrated_sources);
        document.migrate_sources(|_| panic!("the sources are migrated only once"));
    }
}
