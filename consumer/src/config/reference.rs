//! `docs/reference/worker.md`, made from the fields' documentation in `config/file.rs`, and the test that it is.
//! `UPDATE=1` writes the page anew.

use std::fmt::Write as _;
use std::path::Path;

const SOURCE: &str = include_str!("file.rs");

/// The tables of the file, each with the struct that it is read into.
const TABLES: [(&str, &str); 10] = [
    ("[queue]", "Queue"),
    ("[retry]", "Retry"),
    ("[destinations.NAME]", "Destination"),
    ("[destinations.NAME.merge]", "Merge"),
    ("[[routes]]", "Route"),
    ("[databases.NAME]", "Database"),
    ("[horizon]", "Horizon"),
    ("[parking]", "Parking"),
    ("[outbox]", "Outbox"),
    ("[admin]", "Admin"),
];

const INTRO: &str = "\
# Configuration of the worker

<!-- Made from the comments in consumer/src/config/file.rs. After changing those:
     UPDATE=1 make test FILTER=config::reference -->

`hookgate-worker` reads one TOML file, `worker.toml` unless `--config` names another; `--config env:NAME` reads the same
text from an environment variable, and paths then start at the working directory. Unknown keys are refused. Durations
and sizes are text with a unit, such as `\"500ms\"`, `\"1m\"` or `\"64MiB\"`. Paths that are not absolute start at the
file's directory. A secret never stands in the file, only where it is. `hookgate-worker check` tells what is wrong.
[Delivering events](../guides/delivering.md) and [PostgreSQL](../guides/postgres.md) say what the worker does with it.

```toml
[queue]
url = \"https://sqs.eu-west-1.amazonaws.com/123456789012/hookgate.fifo\"

[destinations.billing]
url = \"https://billing.example.com/events\"

[[routes]]
source = \"stripe\"
to = [\"billing\"]
```
";

struct Field {
    name: String,
    of: String,
    documentation: String,
}

/// Returns what a struct is documented with, and its fields.
fn described(name: &str) -> (String, Vec<Field>) {
    let mut lines = SOURCE.lines().map(str::trim);
    let mut words = Vec::new();
    let is_it = |line: &str| {
        let line = line
            .trim_start_matches("pub(super) ")
            .trim_start_matches("pub ");
        line == format!("struct {name} {{")
    };
    for line in lines.by_ref().take_while(|line| !is_it(line)) {
        match line.strip_prefix("/// ") {
            Some(text) => words.push(text),
            None if line.starts_with("#[") => {}
            None => words.clear(),
        }
    }
    let documentation = std::mem::take(&mut words).join(" ");
    let mut fields = Vec::new();
    let mut written = None;
    for line in lines.take_while(|line| *line != "}") {
        if let Some(text) = line.strip_prefix("/// ") {
            words.push(text);
        } else if let Some((_, rest)) = line.split_once("rename = \"") {
            written = rest.split('"').next();
        } else if let Some((name, of)) = line.strip_prefix("pub ").and_then(|f| f.split_once(": "))
        {
            fields.push(Field {
                name: written.take().unwrap_or(name).to_owned(),
                of: of.trim_end_matches(',').to_owned(),
                documentation: std::mem::take(&mut words).join(" "),
            });
        }
    }
    (documentation, fields)
}

fn kind(of: &str) -> &'static str {
    match of {
        "Duration" => "duration",
        "Option<Merge>" => "table",
        "Size" => "size",
        "Option<SecretRef>" | "Option<String>" | "String" => "text",
        "SocketAddr" => "address and port",
        "PathBuf" | "Option<PathBuf>" => "path",
        "Option<Vec<String>>" | "Vec<SecretRef>" => "list of text",
        "usize" | "u32" | "Option<u32>" => "number",
        "bool" | "Option<bool>" => "`true` or `false`",
        other => panic!("{other} has no name in the reference"),
    }
}

fn page() -> String {
    let mut page = INTRO.to_owned();
    for (table, name) in TABLES {
        let (documentation, fields) = described(name);
        write!(
            page,
            "\n## `{table}`\n\n{documentation}\n\n| key | is | |\n|---|---|---|\n"
        )
        .unwrap();
        for field in fields {
            let what = kind(&field.of);
            writeln!(
                page,
                "| `{}` | {what} | {} |",
                field.name, field.documentation
            )
            .unwrap();
        }
    }
    page
}

#[test]
fn the_reference_is_made_of_the_fields_documentation() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/worker.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        stored == page(),
        "docs/reference/worker.md is out of date: run this test with UPDATE=1"
    );
}

#[test]
fn every_key_is_in_the_reference_with_its_default() {
    let example = INTRO
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("toml");
    for (table, name) in TABLES {
        let (_, fields) = described(name);
        for Field {
            name,
            documentation,
            ..
        } in &fields
        {
            assert!(
                documentation.contains("Default") || documentation.contains("Needed"),
                "{table} {name}: {documentation}"
            );
        }
        // The deserializer's own list of keys, as an unknown one makes it tell.
        let odd = match example.contains(table) {
            true => example.replacen(&format!("{table}\n"), &format!("{table}\nx = 1\n"), 1),
            false if table == "[destinations.NAME]" => example.replacen(
                "[destinations.billing]\n",
                "[destinations.billing]\nx = 1\n",
                1,
            ),
            false => format!("{example}\n{table}\nx = 1\n"),
        };
        let told = toml::from_str::<super::File>(&odd)
            .err()
            .unwrap()
            .to_string();
        let expected = told.split("expected").nth(1).unwrap();
        let keys: Vec<_> = expected.split('`').skip(1).step_by(2).collect();
        let documented: Vec<_> = fields.iter().map(|field| field.name.as_str()).collect();
        assert_eq!(keys, documented, "{table}");
    }
}

#[test]
fn the_introductions_example_is_a_configuration() {
    let example = INTRO
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("toml");
    super::tests::loaded(example, &[]).unwrap();
}
