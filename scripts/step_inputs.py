#!/usr/bin/env python3
"""Decides whether a CI step has already passed with the same inputs.

    step_inputs.py check STEP FILE     prints "skipped: REASON" or "running: REASON", and notes the inputs in FILE
    step_inputs.py record STEP FILE    records that the step has passed with the inputs in FILE

.ci/inputs.toml lists the inputs of each step. They are compared by content, so a record holds for every clone.
"""

import hashlib
import json
import os
import subprocess
import sys
import time
import tomllib
from pathlib import Path

from paths import ROOT, cache_directory

# A digest of each input, by its path or command.
Inputs = dict[str, str]


def git_files(pathspecs: list[str]) -> list[str]:
    """Returns the matching files, including new ones that git does not ignore."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *pathspecs]
    return os.fsdecode(subprocess.check_output(command, cwd=ROOT)).split("\0")[:-1]


def read_inputs(step: str) -> Inputs:
    table = tomllib.loads((ROOT / ".ci/inputs.toml").read_text(encoding="utf-8"))
    if step not in table["steps"]:
        sys.exit(f".ci/inputs.toml has no step {step}")
    inputs = {}
    for group in [table["groups"][name] for name in ["common", *table["steps"][step]]]:
        for pathspec in group.get("paths", []):
            # Otherwise a step would silently stop depending on files that have moved.
            if not git_files([pathspec]):
                sys.exit(f".ci/inputs.toml: no file matches {pathspec}\nhint: update the path if the files have moved")
        excluded = [f":!{pathspec}" for pathspec in group.get("except", [])]
        for name in git_files(group["paths"] + excluded) if "paths" in group else []:
            if (file := ROOT / name).is_file():
                inputs[name] = hashlib.sha256(file.read_bytes()).hexdigest() + "x" * os.access(file, os.X_OK)
        for command in group.get("versions", []):
            output = subprocess.run(command, shell=True, check=False, capture_output=True, text=True).stdout
            inputs[f"`{command}`"] = output.partition("\n")[0]
    return inputs


def record_file(step: str) -> Path:
    return cache_directory() / "passed" / f"{step}.json"


def check(step: str, noted: Path) -> None:
    inputs = read_inputs(step)
    noted.write_text(json.dumps(inputs), encoding="utf-8")
    try:
        last = json.loads(record_file(step).read_text(encoding="utf-8"))
        before, passed_at = last["inputs"], last["passed_at"]
    except (OSError, ValueError, KeyError):
        print("running: no earlier pass is recorded")
        return
    match sorted({name for name, _ in inputs.items() ^ before.items()}):
        case []:
            print(f"skipped: its {len(inputs)} inputs are unchanged since it passed at {passed_at}")
        case [name]:
            print(f"running: {name} changed since it passed")
        case [name, *others]:
            print(f"running: {name} and {len(others)} more changed since it passed")


def record(step: str, noted: Path) -> None:
    inputs = read_inputs(step)
    # A file that was edited during the step may have been tested in either state.
    if inputs != json.loads(noted.read_text(encoding="utf-8")):
        return
    passed_at = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    try:
        record_file(step).parent.mkdir(parents=True, exist_ok=True)
        record_file(step).write_text(json.dumps({"passed_at": passed_at, "inputs": inputs}), encoding="utf-8")
    except OSError as error:
        print(f"warning: the pass was not recorded, so {step} will run again: {error}", file=sys.stderr)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["check", step_name, file_name]:
            check(step_name, Path(file_name))
        case ["record", step_name, file_name]:
            record(step_name, Path(file_name))
        case _:
            sys.exit(__doc__)
