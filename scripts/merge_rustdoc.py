#!/usr/bin/env python3
"""Merges the rustdoc JSON of several crates, so that cargo-semver-checks sees the items that the first one re-exports.

merge_rustdoc.py CRATE.json OTHER.json...    prints the merged JSON
"""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The fields in which every number is the id of an item.
ID_FIELDS = {"fields", "id", "implementations", "impls", "items", "parent", "tuple", "variants"}


def renumber(value: Any, new_id: Callable[[int], int], field: str = "") -> Any:
    """Returns a copy of a JSON value with new item ids."""
    if isinstance(value, list):
        return [renumber(element, new_id, field) for element in value]
    if isinstance(value, dict):
        return {key: renumber(inner, new_id, "id" if field == "links" else key) for key, inner in value.items()}
    return new_id(value) if field in ID_FIELDS and type(value) is int else value


def crate_name(crate: Json) -> str:
    return str(crate["index"][str(crate["root"])]["name"])


class Merger:
    """Gives each item one id in all crates. Items that have a path are identified by their kind and path."""

    def __init__(self, crates: list[Json]) -> None:
        self.item_ids: dict[tuple[Any, ...], int] = {}
        self.crate_ids = {crate_name(crate): 0 for crate in crates}
        self.merged: Json = {**crates[0], "index": {}, "paths": {}, "external_crates": {}}
        for crate in crates:
            self.add(crate)
        self.merged["root"] = self.item_id(crates[0], crates[0]["root"])

    def item_id(self, crate: Json, old: int) -> int:
        summary = crate["paths"].get(str(old))
        key = (summary["kind"], *summary["path"]) if summary else (crate_name(crate), old)
        return self.item_ids.setdefault(key, len(self.item_ids))

    def crate_id(self, crate: Json, old: int) -> int:
        if old == 0:
            return 0
        external = crate["external_crates"][str(old)]
        new = self.crate_ids.setdefault(external["name"], len(self.crate_ids))
        if new != 0:
            self.merged["external_crates"][new] = external
        return new

    def add(self, crate: Json) -> None:
        for table in ("index", "paths"):
            for old, entry in crate[table].items():
                new = self.item_id(crate, int(old))
                # The crate that defines an item has its complete description.
                if entry["crate_id"] == 0 or new not in self.merged[table]:
                    self.merged[table][new] = {
                        **renumber(entry, lambda old: self.item_id(crate, old)),
                        "crate_id": self.crate_id(crate, entry["crate_id"]),
                    }


if __name__ == "__main__":
    print(json.dumps(Merger([json.loads(Path(name).read_bytes()) for name in sys.argv[1:]]).merged))
