#!/usr/bin/env bash
# Checks that every dependency of the programs has the same features in the tests' build. Otherwise `make test` would
# compile it again. Listing the units of a build is an unstable cargo option, which RUSTC_BOOTSTRAP enables.
#
#   check-shared-build.sh CARGO_OPTION...    the options select the programs
set -euo pipefail
cd "$(dirname "$0")/.."

graph() { RUSTC_BOOTSTRAP=1 cargo "$@" --locked --unit-graph -Z unstable-options 2>/dev/null; }

graph build "$@" >"${demo:=$(mktemp)}"
graph test --workspace --no-run >"${tests:=$(mktemp)}"
trap 'rm -f "$demo" "$tests"' EXIT

python3 - "$demo" "$tests" <<'PYTHON'
import hashlib, json, sys

sys.setrecursionlimit(10_000)


def units(path):
    """Returns each unit of a build with a digest of its package, settings and dependencies."""
    units, digests = json.load(open(path))["units"], {}

    def digest(index):
        if index not in digests:
            unit = units[index]
            profile = {key: value for key, value in unit["profile"].items() if key != "name"}
            below = sorted((digest(of["index"]), of["extern_crate_name"]) for of in unit["dependencies"])
            parts = (unit["pkg_id"], unit["target"], unit["mode"], unit["platform"], profile, unit["features"], below)
            digests[index] = hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()
        return digests[index]

    return [(unit, digest(index)) for index, unit in enumerate(units)]


demo, tests = units(sys.argv[1]), units(sys.argv[2])
known = {digest for _, digest in tests}
# The programs themselves may differ. Building them twice takes only seconds.
other = [unit for unit, digest in demo if digest not in known and unit["target"]["kind"] != ["bin"]]
print(f"the programs' build has {len(demo)} crates; the tests would recompile {len(other)} of them")
if other:
    features = {}
    for unit, _ in tests:
        features.setdefault(unit["pkg_id"], set()).update(unit["features"])
    for unit, _ in demo:
        more = sorted(features.get(unit["pkg_id"], set()) - set(unit["features"]))
        if more and unit["mode"] == "build":
            print(f'  {unit["pkg_id"].split("#")[-1]} is missing these features: {", ".join(more)}')
    sys.exit("hint: enable the missing features in tests/Cargo.toml, following the existing entries")
PYTHON
