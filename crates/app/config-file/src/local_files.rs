//! Checks the directories of the gateway's embedded databases.

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};

impl LoadedConfig {
    /// Checks that the directories of embedded databases are usable. Changes nothing, because a running gateway may be
    /// using them.
    pub fn check_database_directories(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        for (section, directory) in [
            ("store", backend.store.directory()),
            ("queue", backend.queue.directory()),
        ] {
            if let Some(Err(error)) = directory.map(hookgate_embedded::probe_directory) {
                let key_path = KeyPath::new(&[section, "path"]);
                // This is only a warning, because the gateway may run as another user or on another machine.
                problems.add(Problem::warning(key_path, error.to_string()));
            }
        }
        let (section, directory) = match backend.store.directory() {
            Some(directory) => ("store", Some(directory)),
            None => ("queue", backend.queue.directory()),
        };
        if let Some(directory) =
            directory.filter(|directory| hookgate_embedded::needs_migration(directory))
        {
            let message = format!(
                "the next start migrates {} to format 2, which earlier releases cannot open\n\
                 hint: take a backup first, and leave as much free disk space as `hookgate.redb` takes",
                directory.display()
            );
            problems.add(Problem::warning(KeyPath::new(&[section, "path"]), message));
        }
        if let Some(Err(error)) = self
            .settings
            .acme
            .as_ref()
            .map(|acme| hookgate_embedded::probe_directory(&acme.path))
        {
            problems.add(Problem::warning(
                KeyPath::new(&["server", "acme", "path"]),
                error.to_string(),
            ));
        }
        self.with_line_numbers(problems)
    }
}
