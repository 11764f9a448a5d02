"""Writes what the program is made of: hookgate.cdx.json (an SBOM, CycloneDX 1.5) and hookgate.licenses.txt.

    contents.py DIRECTORY

Both list the crates that are linked in for this machine, with those of the plugins inside the gateway. Tools of the
build and of the tests are not among them.
"""

import json
import re
import subprocess
import sys
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|py|sh|toml)$)", re.IGNORECASE)

# Name and version.
Key = tuple[str, str]


@dataclass
class Crate:
    """A package as `cargo metadata` tells it, its archive's SHA-256 unless it is the project's, and what it links."""

    package: dict[str, Any]
    checksum: str | None
    links: set[Key] = field(default_factory=set)

    @property
    def licence(self) -> str:
        # Old crates write "MIT/Apache-2.0".
        return re.sub(r"\s*/\s*", " OR ", self.package["license"])

    @property
    def purl(self) -> str:
        return f"pkg:cargo/{self.package['name']}@{quote(self.package['version'])}"

    def texts(self) -> list[str]:
        """Returns its licences and notices, also those of code that it brings along."""
        files = sorted(Path(self.package["manifest_path"]).parent.rglob("*"))
        files = [file for file in files if file.is_file() and LICENCE_FILE.match(file.name)]
        return [file.read_text(encoding="utf-8", errors="replace").strip() for file in files]


def run(workspace: Path, *command: str) -> str:
    return subprocess.run(command, cwd=workspace, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def read(crates: dict[Key, Crate], workspace: Path, target: str, *selection: str) -> list[Key]:
    """Adds the crates that the selected packages link when they are built together, and returns those packages."""
    metadata = run(workspace, "cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}")
    packages = {(it["name"], it["version"]): it for it in json.loads(metadata)["packages"]}
    locked = tomllib.loads((workspace / "Cargo.lock").read_text(encoding="utf-8"))["package"]
    checksums = {(it["name"], it["version"]): it.get("checksum") for it in locked}
    shape = ("--edges=normal,no-proc-macro", "--prefix=depth", "--format= {p}", "--color=never")
    tree = run(workspace, "cargo", "tree", "--locked", f"--target={target}", *shape, *selection)
    roots: list[Key] = []
    above: list[Key] = []
    for line in filter(None, tree.splitlines()):
        depth, name, version = line.split()[:3]
        key = (name, version.removeprefix("v"))
        crates.setdefault(key, Crate(packages[key], checksums[key]))
        del above[int(depth) :]
        if above:
            crates[above[-1]].links.add(key)
        else:
            roots.append(key)
        above.append(key)
    return roots


def below(crates: dict[Key, Crate], root: Key) -> list[Key]:
    found: set[Key] = set()
    waiting = [root]
    while waiting:
        new = crates[waiting.pop()].links - found
        found |= new
        waiting += new
    return sorted(found)


def component(crate: Crate, kind: str) -> dict[str, Any]:
    told = {
        "type": kind,
        "bom-ref": crate.purl,
        "name": crate.package["name"],
        "version": crate.package["version"],
        "licenses": [{"expression": crate.licence}],
    }
    # The project's own crates are in no registry.
    if crate.checksum:
        told |= {"purl": crate.purl, "hashes": [{"alg": "SHA-256", "content": crate.checksum}]}
    return told


def sbom(crates: dict[Key, Crate], root: Key) -> dict[str, Any]:
    parts = below(crates, root)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": component(crates[root], "application")},
        "components": [component(crates[key], "library") for key in parts],
        "dependencies": [
            {"ref": crates[key].purl, "dependsOn": sorted(crates[link].purl for link in crates[key].links)}
            for key in [root, *parts]
        ],
    }


def licences(crates: dict[Key, Crate], root: Key) -> str:
    """Returns a line for each crate of others, then each of their texts once."""
    lines = [
        "hookgate is under the licence in LICENSE. It holds Rust's standard library (MIT OR Apache-2.0) and these crates.",
        "The numbers are those of their texts below; a crate that comes without one has its address instead.",
        "",
    ]
    numbers: dict[str, int] = {}
    for key in below(crates, root):
        crate = crates[key]
        if crate.checksum:
            own = sorted({numbers.setdefault(text, len(numbers) + 1) for text in crate.texts()})
            where = " ".join(f"[{number}]" for number in own) or f"https://crates.io/crates/{key[0]}"
            lines.append(f"{key[0]} {key[1]}: {crate.licence} {where}")
    for text, number in numbers.items():
        lines += ["", f"[{number}] {'=' * 72}", "", text]
    return "\n".join(lines) + "\n"


def main(directory: Path) -> None:
    host = run(ROOT, "rustc", "--print", "host-tuple").strip()
    crates: dict[Key, Crate] = {}
    (root,) = read(crates, ROOT, host, "--package=hookgate")
    crates[root].links.update(read(crates, ROOT / "plugins", "wasm32-unknown-unknown", "--workspace"))
    (directory / "hookgate.cdx.json").write_text(json.dumps(sbom(crates, root), indent=1) + "\n", encoding="utf-8")
    (directory / "hookgate.licenses.txt").write_text(licences(crates, root), encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
