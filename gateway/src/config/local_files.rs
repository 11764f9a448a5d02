//! Checks the directories of the gateway's embedded databases.

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use crate::embedded;

impl LoadedConfig {
    /// Checks that the directories of embedded databases are usable. Changes nothing, because a running gateway may be
    /// using them.
    pub fn databases(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        for (section, directory) in [
            ("store", backend.store.directory()),
            ("queue", backend.queue.directory()),
        ] {
            if let Some(Err(error)) = directory.map(embedded::try_directory) {
                let at = KeyPath::new(&[section, "path"]);
                // This is only a warning, because the gateway may run as another user or on another machine.
                problems.add(Problem::warning(at, error.to_string()));
            }
        }
        if let Some(Err(error)) = self
            .settings
            .acme
            .as_ref()
            .map(|acme| embedded::try_directory(&acme.path))
        {
            problems.add(Problem::warning(
                KeyPath::new(&["server", "acme", "path"]),
                error.to_string(),
            ));
        }
        self.located(problems)
    }
}
