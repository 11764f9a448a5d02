"""Tests merge_rustdoc.py on the output of rustdoc."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parent.parent / "merge_rustdoc.py"
RUSTDOC = "rustdoc --edition 2024 -Z unstable-options --output-format json --document-private-items"


class MergeTest(unittest.TestCase):
    def test_a_reexport_leads_to_the_fields_of_the_other_crate(self):
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "inner.rs").write_text("mod hidden { pub struct Key { pub name: u8 } } pub use hidden::Key;")
            Path(directory, "outer.rs").write_text("pub use inner::Key;")
            for command in (
                "rustc --edition 2024 --crate-type lib inner.rs",
                f"{RUSTDOC} inner.rs",
                f"{RUSTDOC} outer.rs --extern inner=libinner.rlib",
            ):
                subprocess.run(command.split(), cwd=directory, env={**os.environ, "RUSTC_BOOTSTRAP": "1"}, check=True)
            merged = json.loads(subprocess.check_output([SCRIPT, "doc/outer.json", "doc/inner.json"], cwd=directory))

        items = {int(key): item for key, item in merged["index"].items()}
        [reexport] = items[merged["root"]]["inner"]["module"]["items"]
        struct = items[items[reexport]["inner"]["use"]["id"]]
        [field] = struct["inner"]["struct"]["kind"]["plain"]["fields"]
        self.assertEqual((struct["name"], struct["crate_id"], items[field]["name"]), ("Key", 0, "name"))
