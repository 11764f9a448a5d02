//! Lists the files whose changes cause a reload: the configuration, plugins and secrets.

use std::path::{Path, PathBuf};

use hookgate_config::watch::{WatchedFiles, config_path, read_regular};
use hookgate_config_file::Settings;
use hookgate_plugin_host::file;

/// Takes a snapshot of the configuration, plugin and secret files. Reads only the files whose metadata differs from
/// `before`.
pub(super) fn snapshot(config: &Path, settings: &Settings, before: &WatchedFiles) -> WatchedFiles {
    with_referenced_files(config_snapshot(config, before), settings, before)
}

/// Takes a snapshot of only the configuration file.
pub(super) fn config_snapshot(config: &Path, before: &WatchedFiles) -> WatchedFiles {
    WatchedFiles::default().with(config_path(config), before, read_regular)
}

/// Adds the plugin and secret files to a snapshot.
pub(super) fn with_referenced_files(
    files: WatchedFiles,
    settings: &Settings,
    before: &WatchedFiles,
) -> WatchedFiles {
    let parking_secrets = settings.worker.sections.parking_references();
    let secrets = settings
        .reloadable_secrets()
        .chain(&parking_secrets)
        .filter_map(|secret| Some(secret.path()?.to_owned()));
    let logo_path = settings
        .api
        .as_ref()
        .and_then(|api| api.portal_logo.clone());
    let plugins = plugin_files(&settings.plugin_directory.path);
    files
        .with(plugins, before, |path| file::read(path).ok())
        .with(secrets.chain(logo_path), before, read_regular)
}

fn is_plugin(path: &Path) -> bool {
    file::is_component(path) || file::is_preset(path)
}

/// Lists the plugin and preset files in a directory. The list is empty if the directory cannot be read.
fn plugin_files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| is_plugin(path)).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use hookgate_config_file::secret::ProcessEnvironment;

    use super::*;

    /// Returns a directory with a configuration, a plugin and a secret.
    fn directory() -> tempfile::TempDir {
        let temp_dir = tempfile::tempdir().unwrap();
        fs::create_dir(temp_dir.path().join("plugins")).unwrap();
        fs::write(temp_dir.path().join("plugins/a.wasm"), "a").unwrap();
        fs::write(temp_dir.path().join("plugins/notes.txt"), "a").unwrap();
        fs::write(temp_dir.path().join("key"), "secret").unwrap();
        let text = "[tenants.t.sources.s]\nplugin = \"a\"\nsecrets.secret = [\"file:key\"]\n";
        fs::write(temp_dir.path().join("hookgate.toml"), text).unwrap();
        temp_dir
    }

    fn scan_files(at: &tempfile::TempDir, before: &WatchedFiles) -> WatchedFiles {
        let file = at.path().join("hookgate.toml");
        let loaded_config = hookgate_config_file::load(&file, &ProcessEnvironment).unwrap();
        snapshot(&file, &loaded_config.settings, before)
    }

    #[test]
    fn new_changed_replaced_and_removed_files_are_seen_and_touched_ones_are_not() {
        let temp_dir = directory();
        let path = |name: &str| temp_dir.path().join(name);
        let mut last_snapshot = scan_files(&temp_dir, &WatchedFiles::default());
        assert_eq!(last_snapshot.paths().count(), 3, "{last_snapshot:?}");
        let mut is_seen = |message: &str, expected: bool| {
            let now = scan_files(&temp_dir, &last_snapshot);
            assert_eq!(now != last_snapshot, expected, "{message}");
            last_snapshot = now;
        };
        is_seen("nothing", false);
        fs::write(path("plugins/a.wasm"), "a").unwrap();
        is_seen("the same bytes again", false);
        fs::write(path("plugins/a.wasm"), "b").unwrap();
        is_seen("in place", true);
        fs::write(path("new"), "c").unwrap();
        fs::rename(path("new"), path("plugins/a.wasm")).unwrap();
        is_seen("by rename", true);
        fs::write(path("plugins/b.json"), "{}").unwrap();
        is_seen("a new one", true);
        fs::remove_file(path("plugins/b.json")).unwrap();
        is_seen("one less", true);
        fs::write(path("plugins/notes.txt"), "b").unwrap();
        is_seen("no plugin", false);
        fs::write(path("key"), "rotated").unwrap();
        is_seen("a secret", true);
        fs::remove_file(path("key")).unwrap();
        is_seen("no secret", true);
    }

    /// Kubernetes mounts a ConfigMap this way: each file is a link through the link `..data`, and an update replaces
    /// only `..data`.
    #[test]
    fn a_symlink_with_a_changed_target_is_detected() {
        let temp_dir = directory();
        let path = |name: &str| temp_dir.path().join(name);
        for (version, content) in [("v1", "one"), ("v2", "two")] {
            fs::create_dir(path(version)).unwrap();
            fs::write(path(version).join("c.wasm"), content).unwrap();
        }
        symlink("../v1", path("plugins/..data")).unwrap();
        symlink("..data/c.wasm", path("plugins/c.wasm")).unwrap();
        let first_scan = scan_files(&temp_dir, &WatchedFiles::default());
        assert_eq!(first_scan.paths().count(), 4, "{first_scan:?}");
        symlink("../v2", path("plugins/..new")).unwrap();
        fs::rename(path("plugins/..new"), path("plugins/..data")).unwrap();
        let now = scan_files(&temp_dir, &first_scan);
        assert_ne!(now, first_scan);
        assert_eq!(scan_files(&temp_dir, &now), now);
    }
}
