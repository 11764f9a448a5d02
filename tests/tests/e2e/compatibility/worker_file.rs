//! Moves the keys of a release's `worker.toml` to their places in `hookgate.toml`, as the table in the changelog says.

use toml::{Table, Value, toml};

const CHANGELOG: &str = include_str!("../../../../CHANGELOG.md");

/// Returns the configuration for `serve --role worker`.
pub fn moved(worker_toml: &str) -> String {
    let mut old: Table = worker_toml.parse().expect("TOML");
    let Some(Value::Table(mut queue)) = old.remove("queue") else {
        panic!("the file has no [queue]");
    };
    let url = queue.remove("url").expect("a URL");
    let is_embedded = url.as_str().is_some_and(|url| url.starts_with("http://"));
    let mut new = Table::new();
    let mut worker = Table::new();
    for key in [
        "visibility",
        "max_in_flight",
        "max_bytes",
        "drain",
        "unmatched",
    ] {
        worker.extend(queue.remove_entry(key));
    }
    let mut aws = take_table(&mut old, "aws");
    if is_embedded {
        let address = url
            .as_str()
            .and_then(|url| url.split('/').nth(2))
            .expect("an address");
        let secret = queue.remove("secret").expect("a secret");
        new.extend(toml! { queue.listen = { address = address, access_keys.worker = secret } });
    } else {
        worker.extend(queue.remove_entry("dead_letters"));
        aws.extend(
            ["region", "endpoint"]
                .map(|key| queue.remove_entry(key))
                .into_iter()
                .flatten(),
        );
        let separate = take_table(&mut queue, "separate");
        new.extend(toml! { queue = { kind = "sqs", sqs = { url = url, separate = separate } } });
    }
    let plugins = take_table(&mut old, "reload");
    new.extend(toml! {
        worker = worker
        aws = aws
        plugins = plugins
    });
    let copied_sections = CHANGELOG
        .lines()
        .find(|line| line.ends_with("| Copy unchanged |"))
        .expect("the sections to copy");
    for (name, section) in old {
        let is_copied = copied_sections.contains(&format!("[{name}]"));
        assert!(
            is_copied || ["admin", "limits", "history", "payloads"].contains(&&*name),
            "{name}"
        );
        new.insert(name, section);
    }
    new.to_string()
}

fn take_table(parent: &mut Table, name: &str) -> Table {
    let table = parent.remove(name).map(Value::try_into);
    table.transpose().expect("a table").unwrap_or_default()
}
