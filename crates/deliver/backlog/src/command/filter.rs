//! The filter with which an operator selects parked keys.

use hookgate_config::units::flag;
use hookgate_message::pattern::matches_pattern;
use hookgate_message::selector;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use serde::{Deserialize, Serialize};

use crate::parked::ParkedParts;
use crate::record::EntryRoute;

/// Selects parked keys. A key must match all of the criteria that are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
pub struct KeyFilter {
    /// Select only this key, written as `parked list` prints it or as the ordering key alone
    #[arg(long)]
    pub key: Option<String>,
    /// Select only keys of this source; the tenant may be omitted, and `*` matches any text
    #[arg(long, value_name = "TENANT/SOURCE")]
    pub source: Option<String>,
    /// Select only keys whose first event has this type; `*` matches any text
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<String>,
    /// Select only keys parked at or after this time: 2026-01-31T12:00+01:00, 2026-01-31, today, Unix time, or an age such as 7d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub since: Option<u64>,
    /// Select only keys parked before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<u64>,
}

/// Parses a timestamp, a date or an age into milliseconds since the Unix epoch. The default time zone is UTC.
pub fn parse_time(text: &str) -> Result<u64, &'static str> {
    flag::time(text, wall_ms()).map(|time| time.millis)
}

impl KeyFilter {
    /// A pattern that starts with a slash is for `ce-source` alone, which limits it to the tenant that it names. Any other
    /// `OWNER/SOURCE` also selects the keys of bound accounts.
    pub(super) fn has_source(&self, source: &str) -> bool {
        let source = source.trim_start_matches('/');
        self.source.as_deref().is_none_or(|wanted| {
            if wanted.starts_with('/') || !wanted.contains('/') {
                matches_pattern(wanted.trim_start_matches('/'), source)
            } else {
                selector::matches(None, wanted, source)
            }
        })
    }

    /// Returns `false` if a key's records show that it has another source, which saves reading its first event.
    pub(super) fn may_have_source(&self, parts: &ParkedParts) -> bool {
        let may_match = |route: &EntryRoute| {
            route.tenant.is_empty()
                || self.has_source(&format!("{}/{}", route.tenant, route.source))
        };
        let mut records = parts.records.iter();
        records.any(|record| !record.lists_all_routes() || record.routes().any(may_match))
    }

    pub(super) fn has_kind(&self, event: &Event) -> bool {
        self.kind
            .as_deref()
            .is_none_or(|wanted| matches_pattern(wanted, event.kind()))
    }

    pub(super) fn has_time(&self, at: u64) -> bool {
        self.since.is_none_or(|since| at >= since) && self.until.is_none_or(|until| at < until)
    }

    /// Returns whether no criteria are set, so that all keys match.
    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }
}
