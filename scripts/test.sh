#!/usr/bin/env bash
# Runs the Rust tests of both workspaces, then prints the ten slowest.
#
#   test.sh [FILTER [OPTION...]]    with a filter: only the tests whose names contain it, and no documentation tests
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
log=$(mktemp)
trap 'rm -f "$log"' EXIT
# Run two tests per core, because most tests spend much of their time waiting for servers and timers.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(getconf _NPROCESSORS_ONLN)))}

# Always the whole workspace: `-p` selects other features, and so compiles the dependencies again.
run() { cargo test ${CI:+--locked} --workspace --no-fail-fast --config "target.'cfg(all())'.runner = ['$PWD/scripts/test-runner.sh']" "$@"; }
if [ $# != 0 ]; then
    # Some tests start the examples, which `--tests` does not build.
    run --no-run --quiet
    set -- --tests -- "$@"
fi
{
    run "$@"
    run --manifest-path plugins/Cargo.toml --target-dir "$target" "$@"
} | tee "$log"

if ! grep -q '^test result: ok\. [1-9]' "$log"; then
    echo "no test ran: no name matches the filter, or the test is ignored (add --ignored)" >&2
    exit 1
fi
echo "The slowest tests:"
sed -n 's/^test \([^ ]*\) .*<\([0-9.]*\)s>$/\2 \1/p' "$log" | LC_ALL=C sort -rn |
    LC_ALL=C awk 'NR <= 10 { printf "%7.1f s  %s\n", $1, $2 }'
awk '/^test result: / { passed += $4; failed += $6; ignored += $8 }
    END { printf "%d passed, %d failed, %d skipped\n", passed, failed, ignored }' "$log"
