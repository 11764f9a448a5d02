#!/usr/bin/env python3
"""Decides whether a CI step has already passed with the same inputs.

    step_inputs.py check DIRECTORY          writes each step's inputs to STEP.json, and "skipped: REASON" or
                                            "running: REASON" to STEP.reason
    step_inputs.py record STEP DIRECTORY    records that the step has passed with those inputs

.ci/inputs.toml lists the inputs of each step. They are compared by content, so a record holds for every clone.
"""

import functools
import hashlib
import json
import os
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

from paths import ROOT, cache_directory

# A digest of each input, by its path or command.
Inputs = dict[str, str]


def git_files(pathspecs: list[str]) -> list[str]:
    """Returns the matching files, including new ones that git does not ignore."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *pathspecs]
    return os.fsdecode(subprocess.check_output(command, cwd=ROOT)).split("\0")[:-1]


@functools.cache
def table() -> dict[str, Any]:
    return tomllib.loads((ROOT / ".ci/inputs.toml").read_text(encoding="utf-8"))


@functools.cache
def read_group(name: str) -> Inputs:
    group, inputs = table()["groups"][name], {}
    for pathspec in group.get("paths", []):
        # Otherwise a step would silently stop depending on files that have moved.
        if not git_files([pathspec]):
            sys.exit(f".ci/inputs.toml: no file matches {pathspec}\nhint: update the path if the files have moved")
    excluded = [f":!{pathspec}" for pathspec in group.get("except", [])]
    for path in git_files(group["paths"] + excluded) if "paths" in group else []:
        if (file := ROOT / path).is_file():
            inputs[path] = hashlib.sha256(file.read_bytes()).hexdigest() + "x" * os.access(file, os.X_OK)
    for command in group.get("versions", []):
        output = subprocess.run(command, shell=True, check=False, capture_output=True, text=True).stdout
        inputs[f"`{command}`"] = output.partition("\n")[0]
    return inputs


def recipe(step: str) -> str:
    """Returns the step's commands in the Makefile, without those that build the programs."""
    command = ["make", "--dry-run", "--no-print-directory", "--assume-old=build", "--assume-old=plugins", step]
    return subprocess.check_output(command, cwd=ROOT, text=True)


def read_inputs(step: str) -> Inputs:
    groups = ["common", *table()["steps"][step]]
    inputs = {name: digest for group in groups for name, digest in read_group(group).items()}
    return inputs | {f"`make {step}`": recipe(step)}


def record_file(step: str) -> Path:
    return cache_directory() / "passed" / f"{step}.json"


def reason(step: str, inputs: Inputs) -> str:
    try:
        last = json.loads(record_file(step).read_text(encoding="utf-8"))
        before, passed_at = last["inputs"], last["passed_at"]
    except (OSError, ValueError, KeyError):
        return "running: no earlier pass is recorded"
    changed = sorted({name for name, _ in inputs.items() ^ before.items()})
    if not changed:
        return f"skipped: its {len(inputs)} inputs are unchanged since it passed at {passed_at}"
    others = f" and {len(changed) - 1} more" if len(changed) > 1 else ""
    return f"running: {changed[0]}{others} changed since it passed"


def check(directory: Path) -> None:
    for step in table()["steps"]:
        inputs = read_inputs(step)
        (directory / f"{step}.json").write_text(json.dumps(inputs), encoding="utf-8")
        (directory / f"{step}.reason").write_text(reason(step, inputs), encoding="utf-8", errors="replace")


def record(step: str, directory: Path) -> None:
    inputs = read_inputs(step)
    # A file that was edited since `check` may have been tested in either state.
    if inputs != json.loads((directory / f"{step}.json").read_text(encoding="utf-8")):
        return
    passed_at = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    try:
        record_file(step).parent.mkdir(parents=True, exist_ok=True)
        record_file(step).write_text(json.dumps({"passed_at": passed_at, "inputs": inputs}), encoding="utf-8")
    except OSError as error:
        print(f"warning: the pass was not recorded, so {step} will run again: {error}", file=sys.stderr)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["check", notes]:
            check(Path(notes))
        case ["record", step_name, notes]:
            record(step_name, Path(notes))
        case _:
            sys.exit(__doc__)
