#!/usr/bin/env bash
# compare.sh REVISION [ROUNDS]
#
# Builds `hookgate` from a commit (A) and from the working tree (B), and compares them on the same work.
set -euo pipefail
cd "$(dirname "$0")/../.."
[ -n "${1:-}" ] || { echo "usage: make bench-compare REV=COMMIT [ROUNDS=5]" >&2; exit 2; }
commit=$(git rev-parse --verify --short "$1^{commit}")
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
other=$target/bench/compare

# The commit has its own target directory, because cargo would mistake one tree's crates for the other's.
if [ "$(cat "$other/commit" 2>/dev/null)" != "$commit" ] || [ ! -d "$other/target/profiling" ]; then
    rm -rf "$other/source" "$other/commit"
    mkdir -p "$other/source"
    # With the current time on its files, cargo also rebuilds for an older commit.
    git archive "$commit" | tar --extract --touch --directory "$other/source"
    # Both builds get the same profile, which earlier commits lack. Before `dist` existed, `release` had its settings.
    manifest=$other/source/Cargo.toml
    if ! grep -qxF '[profile.profiling]' "$manifest"; then
        parent=dist
        grep -qxF '[profile.dist]' "$manifest" || parent=release
        sed -n '/^\[profile\.profiling\]$/,/^$/p' Cargo.toml | sed "s/\"dist\"/\"$parent\"/" >>"$manifest"
    fi
    echo "$commit" >"$other/commit"
fi
# Both builds include `ladder`, because its dependencies change the features and compiler flags of shared crates.
build=(cargo build --profile profiling -p hookgate -p hookgate-bench --bin hookgate --bin ladder)
(cd "$other/source" && CARGO_TARGET_DIR=$other/target "${build[@]}" --locked)
"${build[@]}" ${CI:+--locked}
echo "Commit $commit (A) and the working tree (B)"
"$target/profiling/ladder" compare "$other/target/profiling/hookgate" "$target/profiling/hookgate" "${2:-5}"
