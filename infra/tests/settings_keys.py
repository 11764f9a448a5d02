"""Generates the keys that `settings` accepts from docs/reference/configuration.md, and a test input that sets them all.

Run this file to write both. names.py reports when they are out of date.
"""

import json
import re
from pathlib import Path
from typing import Any, NotRequired, TypedDict

ROOT = Path(__file__).resolve().parent.parent.parent
KEYS = ROOT / "infra/modules/settings/keys.json"
EVERY_KEY = ROOT / "infra/tests/every-key.json"

# The types of the reference, by the names that modules/settings/values.tf checks.
TYPES = {
    "string": "string",
    "path": "string",
    "size": "string",
    "duration": "string",
    'duration or `"auto"`': "string",
    "rate": "string",
    "address and port": "string",
    "number": "number",
    "number or string": "number or string",
    "`true` or `false`": "boolean",
    "list": "list",
    "list of strings": "list of strings",
    "string or list of strings": "string or list of strings",
}
TABLE_TYPES = {"table": "any", "table of strings": "string", "table of lists of strings": "list of strings"}

# Tables that have the keys of another table, in the order in which they are copied.
COPIES = {
    "destinations.*.refetch.basic_auth": "destinations.*.basic_auth",
    "destinations.*.refetch.oauth2": "destinations.*.oauth2",
    "tenants.*.destinations": "destinations",
    "tenants.*.routes": "routes",
}

# Both roles use these sections, although the reference lists them with the worker's.
SHARED_SECTIONS = {"history", "parking", "payloads"}


class Key(TypedDict):
    type: str
    # `gateway`, `worker`, `both`, or `relay` for a key that hookgate.toml does not have.
    role: NotRequired[str]
    # The number of parts of the path that form the table's header. The rest is a dotted key.
    depth: NotRequired[int]
    secret: NotRequired[bool]


def pattern_of(heading: str) -> str:
    """Turns `[destinations.NAME]` into `destinations.*`, and `[[routes]]` into `routes.*`."""
    return re.sub(r"[A-Z]+", "*", heading.strip("[]")) + (".*" if heading.startswith("[[") else "")


def rows(text: str) -> list[tuple[str, str, str, str]]:
    """Returns the section's pattern, the name, the type and the description of each key."""
    found = []
    section = ""
    for line in text.splitlines():
        if heading := re.fullmatch(r"#+ `(\[.+\])`", line):
            section = pattern_of(heading[1])
        elif line.startswith("| `"):
            name, kind, description = line.strip("| ").split(" | ", 2)
            found.append((section, name.strip("`"), kind, description))
    return found


def read_keys(text: str, role: str) -> dict[str, Key]:
    keys: dict[str, Key] = {}
    table = rows(text)
    sections = {row[0] for row in table}
    for section, name, kind, description in table:
        path = f"{section}.{name}"
        if path in COPIES or path in sections or f"{path}.*" in sections:
            continue
        if kind not in TYPES | TABLE_TYPES:
            raise SystemExit(f"`settings` cannot render `{path}`, whose type is {kind}\nhint: add the type to {__file__}")
        # The other modules write the tables within a source or a destination as dotted keys.
        owner = re.match(r"tenants\.\*\.sources\.\*|destinations\.\*", section)
        key: Key = {
            "type": (TYPES | TABLE_TYPES)[kind],
            "role": "both" if section in SHARED_SECTIONS else role,
            "depth": (owner[0] if owner else section).count(".") + 1,
        }
        if path == "tenants.*.accounts":
            # modules/configuration gives this table a header, so TOML forbids adding to it with dotted keys.
            key["depth"] += 1
            # An account is a string or a number.
            key["type"] = "list"
        if kind in TABLE_TYPES:
            path += ".*"
        original = re.match(r"As `([\w.]+)`", description)
        like = path.replace(".refetch", "") if description.startswith("As for a destination") else original and original[1]
        names_secret = re.search(
            r"secret reference|^A reference to a|env:NAME|written like `aws.proxy`|same format as `server.tls",
            description,
        )
        if names_secret or (like in keys and keys[like].get("secret")):
            key["secret"] = True
        keys[path] = key
    return keys


def all_keys() -> dict[str, Key]:
    text = (ROOT / "docs/reference/configuration.md").read_text()
    shared, relay = text.split("\n## Keys of `relay.toml`\n")
    start = shared.index("\n## `[destinations.NAME]`\n")
    keys = read_keys(shared[:start], "gateway") | read_keys(shared[start:], "worker")
    keys["limits.scope"]["role"] = "both"
    # Workers use the same keys of `[admin]` and `[aws]` as a relay.
    for path, key in read_keys(relay, "relay").items():
        if path in keys:
            keys[path]["role"] = "both"
        else:
            keys[path] = key
    for copy, original in COPIES.items():
        for path in [path for path in keys if path.startswith(f"{original}.")]:
            key = keys[copy + path.removeprefix(original)] = keys[path].copy()
            key["depth"] += 2 if copy.startswith("tenants") else 0
    del keys["tenants.*.routes.*.tenant"]
    for path in list(keys):
        while path := path.rpartition(".")[0]:
            keys[path] = {"type": "list of tables" if path.endswith("routes") else "table"}
    return dict(sorted(keys.items()))


def sample(path: str, keys: dict[str, Key]) -> Any:
    """Returns a value for the key or table at `path`, with every key below it."""
    key = keys.get(path, {"type": "table"})
    if key["type"] == "list of tables":
        return [sample(f"{path}.*", keys)]
    name = path.rpartition(".")[2]
    if key["type"] == "table":
        children = [child for child in keys if child.rpartition(".")[0] == path]
        return {child.rpartition(".")[2].replace("*", "x"): sample(child, keys) for child in children}
    restricted = {
        "allow_from": "192.0.2.0/24",
        "brokers": "kafka.example.com:443",
        "queue": "https://sqs.eu-central-1.amazonaws.com/123456789012/x.fifo",
        "scope": "fleet",
        "stage": "s3://stage/x",
        "token_url": "https://example.com",
        "url": "https://example.com",
    }
    text = "env:X" if key.get("secret") else restricted.get(name, "x")
    return {"number": 1, "boolean": True, "list": [404], "list of strings": [text]}.get(key["type"], text)


def files() -> dict[Path, str]:
    keys = all_keys()
    levels = (ROOT / "infra/modules/settings/main.tf").read_text().count('module "level_')
    if deep := [path for path in keys if path.count(".") >= levels]:
        raise SystemExit(f"`settings` cannot render {deep}\nhint: add a level to infra/modules/settings/main.tf")

    def one_line_each(table: dict[str, Any]) -> str:
        return "{\n" + ",\n".join(f"  {json.dumps(name)}: {json.dumps(value)}" for name, value in table.items()) + "\n}\n"

    return {KEYS: one_line_each(keys), EVERY_KEY: one_line_each(sample("", keys))}


def problems() -> list[str]:
    return [
        f"{path.relative_to(ROOT)} does not match the reference\nhint: run python3 infra/tests/settings_keys.py"
        for path, text in files().items()
        if path.read_text() != text
    ]


if __name__ == "__main__":
    for file, content in files().items():
        file.write_text(content)
