//! Reads the `proxy` keys of `[aws]` and `[fetch]`.

use std::path::Path;

use hookgate_net::proxy::{self, Proxy};

use super::Settings;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::ProcessEnvironment;
use super::settings::{QueueSettings, Role, StoreSettings};

/// Parses the `proxy` key of a section. Returns `None` if the key is not set or has an error.
pub(super) fn read(
    section: &str,
    text: Option<&str>,
    directory: &Path,
    problems: &mut Problems,
) -> Option<Proxy> {
    let key_path = KeyPath::new(&[section, "proxy"]);
    let text = text?;
    match Proxy::from_setting(text, directory) {
        Ok(proxy) => {
            problems.add_all(proxy.warning(text, key_path).into_iter().collect());
            Some(proxy)
        }
        Err(message) => {
            problems.add_new(Problem::error(key_path, message));
            None
        }
    }
}

impl Settings {
    /// Returns a note for each kind of outbound request that ignores a proxy in the environment.
    pub fn ignored_proxies(&self) -> Vec<Problem> {
        let mut secrets = self
            .sources
            .iter()
            .flat_map(|source| source.secrets.values().flatten());
        let uses_aws = matches!(self.backend.store, StoreSettings::DynamoDb(_))
            || matches!(self.backend.queue, QueueSettings::Sqs(_))
            || secrets.any(|reference| reference.at_aws().is_some());
        let makes_requests = self
            .sources
            .iter()
            .any(|source| !source.key_hosts.is_empty() || source.recovery.is_some());
        let sections = [
            ("aws", uses_aws && self.secrets_at.proxy.is_none()),
            ("fetch", makes_requests && self.fetch.proxy.is_none()),
        ];
        let direct_sections = sections.into_iter().filter(|(_, is_direct)| *is_direct);
        let note_for_section = |(section, _)| {
            proxy::ignored_variables(KeyPath::new(&[section, "proxy"]), &ProcessEnvironment)
        };
        let worker_problem =
            (self.role != Role::Gateway).then(|| self.worker.sections.ignored_proxy());
        direct_sections
            .filter_map(note_for_section)
            .chain(worker_problem.flatten())
            .collect()
    }
}
