//! Checks the structure of the workspace's source code: dependencies, import cycles, type names and log targets.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The code of one module, without comments and tests.
struct Module {
    /// The path from the crate root, such as `http::admin`.
    path: String,
    code: String,
}

fn manifest(directory: &Path) -> toml::Table {
    let text = fs::read_to_string(directory.join("Cargo.toml")).unwrap();
    text.parse().unwrap()
}

/// Returns the directory of each product crate, by the crate's name.
fn crates() -> BTreeMap<String, PathBuf> {
    let gateway = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pending = vec![gateway.to_owned(), gateway.with_file_name("crates")];
    let mut crates = BTreeMap::new();
    while let Some(directory) = pending.pop() {
        if directory.join("Cargo.toml").exists() {
            let name = manifest(&directory)["package"]["name"]
                .as_str()
                .unwrap()
                .replace('-', "_");
            crates.insert(name, directory);
        } else {
            pending.extend(
                fs::read_dir(directory)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        }
    }
    crates
}

fn modules(directory: &Path) -> Vec<Module> {
    let root = directory.join("src");
    let mut pending = vec![root.clone()];
    let mut modules = Vec::new();
    while let Some(path) = pending.pop() {
        if path
            .file_stem()
            .is_some_and(|name| name == "tests" || name == "testing")
        {
            continue;
        }
        if path.is_dir() {
            pending.extend(
                fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap();
            let code = text
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"));
            let relative = path.strip_prefix(&root).unwrap().with_extension("");
            modules.push(Module {
                path: relative.to_str().unwrap().replace('/', "::"),
                code: code.collect::<Vec<_>>().join("\n"),
            });
        }
    }
    modules
}

/// Returns the paths in a module that start with `crate::` or `super::`, relative to the crate root.
fn referenced_paths(module: &Module) -> Vec<String> {
    let parent = module.path.trim_end_matches(|c| c != ':');
    let code = &module.code;
    // Within an inline module, `super` is the file's own module.
    let is_inline = |line: &&str| line.contains("mod ") && line.ends_with(" {");
    let inline_module_start = code
        .lines()
        .find(is_inline)
        .and_then(|line| code.find(line));
    let (outer, inner) = code.split_at(inline_module_start.unwrap_or(code.len()));
    let code = outer.replace("super::", &format!("crate::{parent}")) + inner;
    let is_path_end = |c: char| !c.is_alphanumeric() && c != '_' && c != ':';
    let mut paths = Vec::new();
    for text in code.split("crate::").skip(1) {
        let (path, rest) = text.split_at(text.find(is_path_end).unwrap_or(text.len()));
        let group = rest.strip_prefix('{').and_then(|rest| rest.split_once(';'));
        let names = group.map_or("", |(names, _)| names).split(is_path_end);
        paths.extend(names.map(|name| format!("{path}{name}")));
    }
    paths
}

/// Maps the path of each item that a module imports from a submodule to that submodule. Without this, a cycle could
/// hide behind the parent's re-exports.
fn reexports(modules: &[Module]) -> BTreeMap<String, String> {
    let mut reexports = BTreeMap::new();
    for child in modules {
        let name = child.path.rsplit("::").next().unwrap();
        let prefix = child.path.strip_suffix(name).unwrap();
        let parent = prefix.strip_suffix("::").unwrap_or("lib");
        let parent = modules.iter().find(|module| module.path == parent);
        let code = parent.map_or("", |parent| &parent.code);
        for text in code.split(&format!("use {name}::")).skip(1) {
            let items = text.split(';').next().unwrap();
            for item in items
                .split(|c: char| !c.is_alphanumeric() && c != '_')
                .filter(|item| !item.is_empty())
            {
                reexports.insert(format!("{prefix}{item}"), child.path.clone());
            }
        }
    }
    reexports
}

/// Returns each pair of sibling modules in which the first, or one of its submodules, imports from the second.
fn imports(modules: &[Module]) -> BTreeSet<(String, String)> {
    let reexports = reexports(modules);
    let mut imports = BTreeSet::new();
    for module in modules {
        for path in referenced_paths(module) {
            let path = reexports.get(&path).unwrap_or(&path).clone();
            let [from, to] = [&module.path, &path].map(|path| path.split("::").collect::<Vec<_>>());
            if let Some(fork) = from.iter().zip(&to).position(|(from, to)| from != to) {
                imports.insert((from[..=fork].join("::"), to[..=fork].join("::")));
            }
        }
    }
    // A submodule may use the items of its parent.
    imports.retain(|(_, to)| modules.iter().any(|module| module.path == *to));
    imports
}

/// Returns a crate's dependencies and those of the workspace crates among them, except for optional ones.
fn dependencies(name: &str) -> BTreeSet<String> {
    let crates = crates();
    let mut dependency_names = BTreeSet::new();
    let mut pending = vec![&crates[name]];
    while let Some(directory) = pending.pop() {
        for (dependency, options) in manifest(directory)["dependencies"].as_table().unwrap() {
            if options.get("optional").is_none() && dependency_names.insert(dependency.clone()) {
                pending.extend(crates.get(&dependency.replace('-', "_")));
            }
        }
    }
    dependency_names
}

#[test]
fn the_engine_depends_on_no_io_library_and_the_plugin_host_not_on_aws() {
    let depends_on = |name, library| {
        dependencies(name)
            .iter()
            .any(|dependency| dependency.contains(library))
    };
    for library in [
        "aws", "hyper", "kafka", "postgres", "redb", "redis", "rustls", "sqlite",
    ] {
        assert!(depends_on("hookgate", library), "{library}");
        assert!(!depends_on("hookgate_engine", library), "{library}");
    }
    assert!(!depends_on("hookgate_plugin_host", "aws"));
}

/// Returns the workspace crates that a crate needs to compile.
fn direct_dependencies(directory: &Path) -> Vec<String> {
    let manifest = manifest(directory);
    let tables = ["dependencies", "build-dependencies"].map(|name| manifest.get(name)?.as_table());
    let dependencies = tables.into_iter().flatten().flatten();
    dependencies
        .filter(|(name, options)| name.starts_with("hookgate") && options.get("optional").is_none())
        .map(|(name, _)| name.replace('-', "_"))
        .collect()
}

/// Returns a crate's folder in `crates`, and its own folder's name.
fn group_and_folder(directory: &Path) -> [&str; 2] {
    [directory.parent().unwrap(), directory].map(|path| path.file_name().unwrap().to_str().unwrap())
}

#[test]
fn base_imports_no_other_group_and_only_the_program_imports_app() {
    let crates = crates();
    for (name, directory) in &crates {
        let [group, folder] = group_and_folder(directory);
        for dependency in direct_dependencies(directory) {
            let [imported, _] = group_and_folder(&crates[&dependency]);
            let is_allowed = match imported {
                "base" => true,
                "app" => group == "app" || folder == "gateway",
                _ => group != "base",
            };
            assert!(is_allowed, "{name} depends on {dependency}");
        }
    }
}

/// The crates of a chain compile one after the other, however many cores there are.
#[test]
fn the_longest_chain_of_dependencies_has_at_most_eleven_crates() {
    let crates = crates();
    let mut chains = BTreeMap::from([("hookgate".to_owned(), "hookgate".to_owned())]);
    for _ in 0..11 {
        let extend = |(last, chain): (String, String)| {
            (direct_dependencies(&crates[&last]).into_iter())
                .map(move |next| (next.clone(), format!("{chain} > {next}")))
        };
        chains = chains.into_iter().flat_map(extend).collect();
    }
    assert!(chains.is_empty(), "{chains:#?}");
}

#[test]
fn the_architecture_lists_exactly_the_folders_of_the_crates() {
    let page = include_str!("../../../ARCHITECTURE.md");
    let rows = page
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once("/` |"));
    let listed: BTreeSet<_> = rows
        .flat_map(|(group, row)| {
            (row.split('`').skip(1).step_by(2)).map(move |folder| [group, folder])
        })
        .collect();
    let crates = crates();
    let folders = crates.values().map(|directory| group_and_folder(directory));
    let grouped = folders.filter(|[group, folder]| *group != "crates" && *folder != "gateway");
    assert_eq!(listed, grouped.collect());
}

#[test]
fn no_crate_has_an_import_cycle() {
    let mut cycles = BTreeMap::new();
    for (name, directory) in crates() {
        let mut remaining_imports = imports(&modules(&directory));
        // An import is in no cycle if no import leads to it, or none continues from it.
        for _ in 0..remaining_imports.len() {
            let (importers, imported): (BTreeSet<_>, BTreeSet<_>) =
                remaining_imports.iter().cloned().unzip();
            remaining_imports
                .retain(|(from, to)| imported.contains(from) && importers.contains(to));
        }
        cycles.extend((!remaining_imports.is_empty()).then_some((name, remaining_imports)));
    }
    assert!(
        cycles.is_empty(),
        "the first imports the second: {cycles:?}"
    );
}

#[test]
fn no_type_name_is_defined_more_than_twice_in_a_crate() {
    for (name, directory) in crates() {
        let modules = modules(&directory);
        let mut definitions = BTreeMap::<_, Vec<_>>::new();
        for module in &modules {
            for line in module.code.lines().filter(|line| !line.starts_with(' ')) {
                let words = line.split([' ', '<', '(', ';', ':']);
                let mut words =
                    words.skip_while(|word| !["struct", "enum", "trait", "type"].contains(word));
                if let Some(defined) = words.nth(1) {
                    definitions.entry(defined).or_default().push(&module.path);
                }
            }
        }
        assert!(!definitions.is_empty(), "{name}");
        definitions.retain(|defined, locations| {
            locations.len() > 2 && !["Error", "Builder"].contains(defined)
        });
        assert!(definitions.is_empty(), "{name}: {definitions:?}");
    }
}

/// Returns whether the module has a log line whose target is the module's path.
fn logs_with_default_target(module: &Module) -> bool {
    let levels = ["trace", "debug", "info", "warn", "error"];
    levels.iter().any(|level| {
        let macro_call = format!("tracing::{level}!(");
        let mut calls = module.code.split(&macro_call).skip(1);
        calls.any(|arguments| !arguments.trim_start().starts_with("target:"))
    })
}

/// Returns the log targets that a module names.
fn explicit_log_targets(module: &Module) -> impl Iterator<Item = &str> {
    let starts = module.code.match_indices("\"hookgate");
    let literals = starts.filter_map(|(at, _)| module.code[at + 1..].split('"').next());
    literals.filter(|text| {
        text.contains("::")
            && text
                .chars()
                .all(|c| c.is_ascii_lowercase() || ":_".contains(c))
    })
}

#[test]
fn the_code_names_exactly_the_log_targets_of_the_manual() {
    let manual = include_str!("../../../docs/operations/monitoring.md");
    let rows = manual
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once("` |"));
    let listed: BTreeSet<_> = rows
        .map(|(name, _)| name)
        .filter(|name| name.starts_with("hookgate::"))
        .collect();
    let all_modules: Vec<_> = crates()
        .values()
        .flat_map(|directory| modules(directory))
        .collect();
    let targets = all_modules.iter().flat_map(explicit_log_targets);
    let named: BTreeSet<_> = targets
        .filter(|name| !name.starts_with("hookgate_consumer"))
        .collect();
    assert_eq!(named, listed);
}

#[test]
fn the_service_the_pipeline_the_api_and_the_worker_log_only_with_documented_targets() {
    for name in [
        "service",
        "ingest",
        "engine",
        "worker",
        "api",
        "parking",
        "destinations",
        "recovery",
        "replay",
        "outbox_relay",
    ] {
        for module in modules(&crates()[&format!("hookgate_{name}")]) {
            assert!(
                !logs_with_default_target(&module),
                "{name}::{}: use a target of `hookgate_telemetry::target` or `hookgate_policy::log_target`",
                module.path
            );
        }
    }
}
