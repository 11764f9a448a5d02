//! The `[api.sso]` section and its validation.

use hookgate_api::SingleSignOn;
use hookgate_ingest::sender::AddressRanges;
use http::HeaderName;
use ipnet::IpNet;
use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};

/// Signs users in to the console when a [single sign-on proxy](../guides/console.md#single-sign-on) names them in a
/// header. It is off without this section.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Sso {
    /// The header in which the proxy sends the user's name, such as `"X-Forwarded-Email"`. Required.
    pub header: String,
    /// The IP addresses or CIDR ranges from which the proxy connects. The header is ignored from all others. Required.
    pub proxies: Vec<String>,
    /// The users with the role `admin`. An entry is a name, `"*@DOMAIN"` or `"*"`. Letter case is ignored. Default: none.
    pub admins: Vec<String>,
    /// The users with the role `viewer`, in the same form. Users in neither list get 403. Default: none.
    pub viewers: Vec<String>,
}

fn key_path(key: &str) -> KeyPath {
    KeyPath::new(&["api", "sso", key])
}

fn parse_range(text: &str) -> Result<IpNet, Problem> {
    let (message, hint) = match AddressRanges::parse_range(text) {
        Some(range) if range.prefix_len() > 0 => return Ok(range),
        Some(_) => (
            "would let every client choose its user",
            "list only the addresses of the proxy",
        ),
        None => (
            "is not an IP address or a CIDR range",
            "write it as \"10.0.1.5\" or \"10.0.1.0/28\"",
        ),
    };
    Err(Problem::error(key_path("proxies"), format!("{text:?} {message}")).hint(hint))
}

fn validate_users(key: &str, entries: &[String], problems: &mut Problems) -> Vec<String> {
    let entries: Vec<_> = entries
        .iter()
        .map(|entry| entry.trim().to_owned())
        .collect();
    for entry in entries.iter().filter(|entry| *entry != "*") {
        let rest = entry.strip_prefix("*@").unwrap_or(entry);
        if rest.is_empty() || rest.starts_with('@') || rest.contains(['*', ',']) {
            let problem = Problem::error(key_path(key), format!("{entry:?} matches no user"));
            problems.add(problem.hint("write one name, \"*@example.com\" or \"*\" in each entry"));
        }
    }
    entries
}

impl Sso {
    pub(super) fn settings(&self, problems: &mut Problems) -> Option<SingleSignOn> {
        let ranges = self.proxies.iter().map(|text| parse_range(text.trim()));
        let proxies = ranges
            .filter_map(|range| range.map_err(|problem| problems.add(problem)).ok())
            .collect();
        if self.proxies.is_empty() {
            let problem = Problem::error(key_path("proxies"), "this key is required");
            problems.add_new(
                problem.hint(
                    "list the addresses from which the proxy connects, such as [\"127.0.0.1\"]",
                ),
            );
        }
        let admins = validate_users("admins", &self.admins, problems);
        let viewers = validate_users("viewers", &self.viewers, problems);
        if admins.is_empty() && viewers.is_empty() {
            let problem = Problem::error(key_path("admins"), "no user has a role");
            problems.add_new(problem.hint("list users in `admins` or `viewers`"));
        }
        let Ok(header) = self.header.trim().parse::<HeaderName>() else {
            let problem = Problem::error(key_path("header"), "the name of a header is required");
            problems.add_new(problem.hint("write it as \"X-Forwarded-Email\""));
            return None;
        };
        Some(SingleSignOn {
            header,
            proxies,
            admins,
            viewers,
        })
    }
}
