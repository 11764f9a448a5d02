#!/usr/bin/env bash
# Installs qhook, and measures the path from provider to application through Hookgate, qhook and a plain relay. Prints
# Markdown, and writes target/bench/end-to-end.json. Requires optimized builds of `hookgate` and `ladder`.
#
#   ROUNDS=3 QHOOK=an/installed/qhook TMPDIR=on/the/disk/to/measure tests/bench/end-to-end.sh [postgres]
#
# With `postgres`, it compares Hookgate and qhook on PostgreSQL with pgbench and the embedded database, and writes no JSON.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install.sh

target=${CARGO_TARGET_DIR:-target} version=0.6.1
programs=$target/${BENCH_PROFILE:-release}
root=$target/bench/qhook-$version
mkdir -p "$target/bench"
if [ -z "${QHOOK:-}" ] && [ ! -x "$root/bin/qhook" ]; then
    say "installing qhook $version, the peer of this benchmark; building it from source takes several minutes"
    try "qhook $version (cargo)" cargo install --locked --version "=$version" --root "$root" qhook
fi
[ "$(stat -f -c %T "${TMPDIR:-/tmp}")" != tmpfs ] ||
    fail "${TMPDIR:-/tmp} is in memory, where a sync costs nothing; set TMPDIR to a directory on a disk"

run=("$programs/ladder" end-to-end "$programs/hookgate" "${QHOOK:-$root/bin/qhook}" "${ROUNDS:-3}"
    "$target/bench/end-to-end.json")
namespace=(unshare --map-root-user --net)
if [ "${1:-}" = postgres ]; then
    run=("$programs/ladder" postgres-queue "$programs/hookgate" "${QHOOK:-$root/bin/qhook}" "${ROUNDS:-3}")
    # PostgreSQL does not run as root, so the namespace must keep the users as they are.
    namespace=(unshare --net)
    [ "$(id -u)" = 0 ] || namespace+=(--map-current-user --keep-caps)
fi
# qhook always listens on all addresses. A new network namespace has only loopback.
if "${namespace[@]}" ip link set lo up 2>/dev/null; then
    exec "${namespace[@]}" sh -c 'ip link set lo up && exec "$@"' sh "${run[@]}"
fi
say "cannot create a network namespace, so other machines can reach qhook during its rounds" >&2
exec "${run[@]}"
