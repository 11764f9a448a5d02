#!/usr/bin/env bash
# start.sh GATEWAY...
#
# Prints, as Markdown, each gateway binary's size and the time and memory that it needs to reach `ready`, with one
# `github` source and an existing embedded database. The figures are medians of ROUNDS starts (default 21), alternating
# between the gateways. Requires `make plugins`.
set -euo pipefail
[ $# -gt 0 ] || { echo "usage: start.sh GATEWAY..." >&2; exit 2; }
mapfile -t gateways < <(realpath "$@")
cd "$(dirname "$0")/../.."
plugins=$(realpath "${CARGO_TARGET_DIR:-target}/plugins")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkfifo ready
export SECRET="a secret of this benchmark"

# start GATEWAY: prints the startup time in microseconds and the resident memory in KiB, or nothing if the source is
# broken.
start() {
    local begun=${EPOCHREALTIME/[.,]/} ended pid resident
    "$1" serve >ready 2>log &
    pid=$!
    read -r _ <ready
    ended=${EPOCHREALTIME/[.,]/}
    resident=$(awk '/^VmRSS/ { print $2 }' "/proc/$pid/status")
    kill "$pid"
    wait "$pid"
    grep -q ERROR log || echo "$((ended - begun)) $resident"
}

# row TITLE LINES ROUNDS
row() {
    printf '%s\n' 'server = { listen = "127.0.0.1:0", drain_delay = "0s" }' 'admin.listen = "127.0.0.1:0"' \
        'tenants.acme.sources.github = { plugin = "github", secrets.secret = ["env:SECRET"] }' "plugins = { $2 }" >hookgate.toml
    rm -f times.*
    # The first round fills the cache, and is not counted.
    for round in $(seq 0 "$3"); do
        for n in "${!gateways[@]}"; do
            if [ "$round" = 0 ]; then start "${gateways[n]}" >/dev/null; else start "${gateways[n]}" >>"times.$n"; fi
        done
    done
    printf '| %s |' "$1"
    for n in "${!gateways[@]}"; do
        sort -n "times.$n" | awk '{ all[NR] = sprintf("%.0f ms, %.0f MiB", $1 / 1000, $2 / 1024) }
            END { printf " %s |", NR ? all[int((NR + 1) / 2)] : "has no such provider" }'
    done
    echo
}

printf '| |' && printf ' `%s` |' "${@##*/}" && echo
printf '|---|' && printf -- '---|%.0s' "$@" && echo
printf '| size, without debug information |'
for gateway in "${gateways[@]}"; do
    strip --strip-debug -o stripped "$gateway"
    awk -v bytes="$(stat -c %s stripped)" 'BEGIN { printf " %.1f MiB |", bytes / 1048576 }'
done
echo
row "the shipped provider, from the compile cache" 'cache = "compiled"' "${ROUNDS:-21}"
row "the shipped provider, compiled" '' "${ROUNDS:-21}"
row "all providers as files, from the compile cache" "directory = \"$plugins\", cache = \"compiled\"" "${ROUNDS:-21}"
row "all providers as files, compiled" "directory = \"$plugins\"" 3
