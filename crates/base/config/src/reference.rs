//! Generates a configuration reference in Markdown from the doc comments of the structs that a file is parsed into.
//!
//! Doc comments are not available at run time, so this reads the source text. It expects plain structs with `pub` fields,
//! one to a line, which may end with ` = DEFAULT`. Only tests call it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

/// A struct that represents a section of the file.
#[derive(Debug, Default)]
pub struct Section {
    /// The struct's doc comment, as one line.
    pub documentation: String,
    /// The keys and subsections, in the order of the fields.
    pub keys: Vec<Key>,
}

/// A field that represents a key or a subsection.
#[derive(Debug)]
pub struct Key {
    /// The name in the file.
    pub name: String,
    /// The field's Rust type, without an outer `Option`.
    pub rust_type: String,
    /// The field's doc comment, as one line.
    pub documentation: String,
}

/// Returns the structs in `source` by name.
pub fn sections(source: &str) -> BTreeMap<String, Section> {
    let mut sections_by_name = BTreeMap::new();
    let mut current_section: Option<(String, Section)> = None;
    let mut doc_lines = Vec::new();
    let mut serde_rename = None;
    for line in source.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("/// ") {
            doc_lines.push(text);
            continue;
        }
        if line.starts_with("#[") {
            let rename = line.split_once("rename = \"");
            serde_rename = serde_rename.or(rename.and_then(|(_, rest)| rest.split('"').next()));
            continue;
        }
        let documentation = std::mem::take(&mut doc_lines).join(" ");
        let serde_rename = serde_rename.take();
        let field = line
            .strip_prefix("pub ")
            .and_then(|field| field.strip_suffix(',')?.split_once(": "));
        if let Some((_, name)) = line
            .strip_suffix(" {")
            .and_then(|head| head.split_once("struct "))
        {
            current_section = Some((
                name.into(),
                Section {
                    documentation,
                    keys: Vec::new(),
                },
            ));
        } else if let (Some((_, section)), Some((name, rust_type))) = (&mut current_section, field)
        {
            let rust_type = rust_type.split(" = ").next().unwrap_or_default();
            let option_inner_type = rust_type
                .strip_prefix("Option<")
                .and_then(|rest| rest.strip_suffix('>'));
            section.keys.push(Key {
                name: serde_rename.unwrap_or(name.trim_start_matches("r#")).into(),
                rust_type: option_inner_type.unwrap_or(rust_type).into(),
                documentation,
            });
        } else if line == "}" {
            sections_by_name.extend(current_section.take());
        }
    }
    sections_by_name
}

/// Appends a section's heading and its table of keys. `enums` names the program's types that are written as strings.
///
/// # Panics
///
/// Panics if a key has a type that this module cannot describe.
pub fn write_section<'a>(
    page: &mut String,
    heading: &str,
    documentation: &str,
    keys: impl IntoIterator<Item = &'a Key>,
    enums: &[&str],
) {
    let _ = write!(
        page,
        "\n## `{heading}`\n\n{documentation}\n\n| key | type | description |\n|---|---|---|\n"
    );
    for key in keys {
        let kind = match key.rust_type.as_str() {
            "Size" => "size",
            "Rate" => "rate",
            "EventRate" | "RequestRate" => "number or string",
            "Time" | "Duration" => "duration",
            "Ttl" => "duration or `\"auto\"`",
            "String" | "SecretRef" => "string",
            "Patterns" => "string or list of strings",
            "SocketAddr" => "address and port",
            "usize" | "u64" | "u32" => "number",
            "bool" => "`true` or `false`",
            "PathBuf" => "path",
            "Vec<String>" | "Vec<SecretRef>" | "SecretRefs" => "list of strings",
            "Vec<toml::Value>" => "list",
            "BTreeMap<String, SecretRefs>" | "BTreeMap<String, Vec<WrittenAccount>>" => {
                "table of lists of strings"
            }
            "BTreeMap<String, toml::Value>" | "toml::Table" => "table",
            map if map.starts_with("BTreeMap<String, ") => "table of strings",
            other if enums.contains(&other) => "string",
            other => panic!("the reference has no description of the type {other}"),
        };
        let _ = writeln!(page, "| `{}` | {kind} | {} |", key.name, key.documentation);
    }
}

/// Returns the keys that serde lists as expected in the error for an unknown key.
pub fn expected_keys(error: &str) -> Vec<&str> {
    let list = error.split_once(", expected").map_or("", |(_, list)| list);
    list.split('`').skip(1).step_by(2).collect()
}

/// Returns the first TOML code block of a Markdown text.
pub fn first_example(markdown: &str) -> Option<&str> {
    Some(markdown.split_once("```toml\n")?.1.split_once("```")?.0)
}

/// Compares a generated page with the stored one. If the variable `UPDATE` is set, writes the page first.
///
/// # Panics
///
/// Panics if they differ, or if the page cannot be written.
pub fn assert_current(path: &Path, page: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, page).expect("the page can be written");
    }
    let stored_page = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        stored_page == page,
        "{} is out of date: run this test with UPDATE=1",
        path.display()
    );
}
