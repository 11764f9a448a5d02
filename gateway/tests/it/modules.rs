//! Enforces the module layering that the gateway's crate documentation describes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Returns each module's layer according to the crate documentation. Lower numbers are more fundamental layers.
fn layers() -> BTreeMap<String, usize> {
    let documentation = include_str!("../../src/lib.rs");
    let drawn = documentation.split("```text\n").last().unwrap();
    let drawn = drawn.split("```").next().unwrap();
    let lines = drawn.lines().rev().enumerate();
    let modules = lines.flat_map(|(layer, line)| {
        let names = line.trim_start_matches("//!").split_whitespace();
        names.map(move |name| (name.to_owned(), layer))
    });
    modules.collect()
}

/// Calls `call` with the path and code of each source file under `at`, excluding tests.
fn each_file(at: &Path, call: &mut impl FnMut(&Path, &str)) {
    for entry in std::fs::read_dir(at).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if name == "tests" || name == "testing" {
            continue;
        }
        if path.is_dir() {
            each_file(&path, call);
        } else if path.extension().is_some_and(|of| of == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let served = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap();
            // Ignore comments, which may refer to higher layers.
            let code = served
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"));
            call(&path, &code.collect::<Vec<_>>().join("\n"));
        }
    }
}

/// Returns the `crate::` and `super::` paths in a module's code, resolved from the crate root.
fn paths(module: &str, code: &str) -> Vec<String> {
    let parent = module.trim_end_matches(|c| c != ':');
    // Inside an inline module, `super` refers to the file's own module.
    let is_inline = |line: &str| line.contains("mod ") && line.ends_with(" {");
    let inline = code
        .lines()
        .find(|line| is_inline(line))
        .and_then(|line| code.find(line));
    let (outer, inner) = code.split_at(inline.unwrap_or(code.len()));
    let code = outer.replace("super::", &format!("crate::{parent}")) + inner;
    let ends = |c: char| !c.is_alphanumeric() && c != '_' && c != ':';
    let mut paths = Vec::new();
    for text in code.split("crate::").skip(1) {
        let (path, rest) = text.split_at(text.find(ends).unwrap());
        let group = rest.strip_prefix('{').and_then(|rest| rest.split_once(';'));
        let names = group.map_or("", |(names, _)| names).split(ends);
        paths.extend(names.map(|name| format!("{path}{name}")));
    }
    paths
}

/// Returns each pair of sibling modules in which the first, or one of its submodules, imports from the second.
fn imports() -> BTreeSet<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut modules, mut imports) = (BTreeSet::new(), BTreeSet::new());
    each_file(&root, &mut |file, code| {
        let module = file.strip_prefix(&root).unwrap().with_extension("");
        let module = module.to_str().unwrap().replace('/', "::");
        modules.insert(module.clone());
        for path in paths(&module, code) {
            let [from, to] = [&module, &path].map(|path| path.split("::").collect::<Vec<_>>());
            if let Some(fork) = from.iter().zip(&to).position(|(from, to)| from != to) {
                imports.insert((from[..=fork].join("::"), to[..=fork].join("::")));
            }
        }
    });
    // A submodule may import items from its parent. The crate root defines no items to import.
    imports.retain(|(_, to)| modules.contains(to) || !(to.is_empty() || to.contains("::")));
    assert!(imports.contains(&("cli".into(), "service".into())));
    imports
}

#[test]
fn modules_take_only_from_those_below_them() {
    let layers = layers();
    let layer = |of: &str| {
        layers
            .get(of)
            .unwrap_or_else(|| panic!("`{of}` is in no layer of lib.rs"))
    };
    let declared = include_str!("../../src/lib.rs").lines();
    for (_, module) in declared.filter_map(|line| line.strip_suffix(';')?.split_once("mod ")) {
        if module != "testing" {
            layer(module);
        }
    }
    let mut wrong = imports();
    wrong.retain(|(from, to)| !from.contains("::") && layer(from) <= layer(to));
    assert!(
        wrong.is_empty(),
        "the first takes from the second: {wrong:?}"
    );
}

#[test]
fn no_modules_take_from_one_another_in_a_circle() {
    let mut left = imports();
    // Repeatedly remove the imports that have no predecessor or no successor. Any that remain are part of a cycle.
    for _ in 0..left.len() {
        let (takers, givers): (BTreeSet<_>, BTreeSet<_>) = left.iter().cloned().unzip();
        left.retain(|(from, to)| givers.contains(from) && takers.contains(to));
    }
    assert!(left.is_empty(), "the first takes from the second: {left:?}");
}

#[test]
fn each_log_line_of_the_service_and_the_pipeline_names_its_target() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    each_file(&root, &mut |file, code| {
        let file = file.strip_prefix(&root).unwrap().to_str().unwrap();
        if file.starts_with("service") || file.starts_with("pipeline") {
            let [lines, named] =
                ["tracing::", "target: target::"].map(|text| code.matches(text).count());
            assert_eq!(lines, named, "{file}: name one of `telemetry::target`");
        }
    });
}

#[test]
fn the_fixed_targets_are_those_that_the_manual_promises() {
    let manual = include_str!("../../../docs/operations/logging.md");
    let code = include_str!("../../src/telemetry/target.rs").lines();
    let targets: Vec<_> = code
        .filter_map(|line| line.strip_suffix("\";")?.rsplit('"').next())
        .collect();
    assert!(!targets.is_empty());
    for target in targets {
        assert!(manual.contains(&format!("| `{target}` |")), "{target}");
    }
}
