#!/usr/bin/env bash
# Measures the cost of rejecting deliveries. Tenant t's deliveries are accepted. Tenant a has a different secret, so all
# of its deliveries are rejected. At one rejection per second, each is logged with a diagnosis; in a flood, only a few
# are. The named gateway binaries are measured in alternating rounds, and the output shows medians as Markdown. Exits
# with 1 if any of t's deliveries was rejected.
#
#   ROUNDS=3 SECONDS_EACH=8 FLOOD=10000 tests/bench/refusals.sh [HOOKGATE ...]
set -euo pipefail
cd "$(dirname "$0")/../.."

rounds=${ROUNDS:-3} each=${SECONDS_EACH:-8} flood=${FLOOD:-10000}
target=$(realpath "${CARGO_TARGET_DIR:-target}")
ladder="$target/release/ladder"
[ $# -gt 0 ] || set -- "$target/release/hookgate"
work=$(mktemp -d)
server= other=
end() { if [ -n "$1" ]; then kill "$1" 2>/dev/null || true; wait "$1" 2>/dev/null || true; fi; }
trap 'end "$other"; end "$server"; rm -rf "$work"' EXIT

export LADDER_SECRET="a secret for the ladder only" OTHER_SECRET="a secret that nobody signs with"
for size in 2 32; do "$ladder" sign $((size * 1024)) 1000 >"$work/$size"; done
mkdir "$work/plugins"
ln -s "$target/plugins/github.wasm" "$work/plugins"
cat >"$work/hookgate.toml" <<TOML
server = { listen = "127.0.0.1:0", drain_delay = "0s" }
admin.listen = "127.0.0.1:0"
plugins.cache = "cache"
store.kind = "memory"
queue = { kind = "memory", pressure.high_water = 1000000000 }
tenants.t.sources.gh = { plugin = "github", secrets.secret = ["env:LADDER_SECRET"] }
tenants.a.sources.gh = { plugin = "github", secrets.secret = ["env:OTHER_SECRET"] }
TOML

measure() { # GATEWAY ROW load|load-a RATE KIB, then the rate of a concurrent flood
    : >"$work/out"
    env -C "$work" RUST_LOG=info "$(realpath "$1")" serve >"$work/out" 2>"$work/log" &
    server=$!
    until grep -q "^ready: " "$work/out"; do kill -0 "$server"; sleep 0.05; done
    address=$(grep -o 'http://[0-9.:]*' "$work/out" | head -n1)
    address=${address#http://}
    echo "RESULT 0 0 0 0 0" >"$work/flood"
    if [ $# -gt 5 ]; then
        # The flood's senders would normally run on another machine, so run them at the lowest priority.
        nice -n 19 "$ladder" load-a "$address" "$6" "$each" 64 "$work/2" >"$work/flood" &
        other=$!
    fi
    read -r _ _ p50 p99 _ failed < <("$ladder" "$3" "$address" "$4" "$each" 32 "$work/$5")
    [ -z "$other" ] || wait "$other"
    end "$server"
    other= server=
    [ "$3" = load-a ] || [ "$failed" -eq 0 ]
    read -r _ flooded late _ <"$work/flood"
    echo "$1|$2|$p50|$p99|$(grep -c ': rejected ' "$work/log" || true)|$flooded|$late" >>"$work/results"
}

for ((round = 1; round <= rounds; round++)); do
    for gateway in "$@"; do
        echo "bench: round $round of $rounds, $gateway" >&2
        measure "$gateway" "accepted, 2 KiB, 2,000/s" load 2000 2
        measure "$gateway" "refused, 2 KiB, 2,000/s" load-a 2000 2
        for size in 2 32; do
            measure "$gateway" "accepted, $size KiB, 1/s" load 1 "$size"
            measure "$gateway" "refused and explained, $size KiB, 1/s" load-a 1 "$size"
        done
        measure "$gateway" "accepted, 2 KiB, 200/s" load 200 2
        measure "$gateway" "the same beside $flood refusals a second" load 200 2 "$flood"
    done
done

median() { grep -F "$1|$2|" "$work/results" | cut -d'|' -f"$3" | sort -n | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
printf '%d cores, store and queue in memory, median of %d x %d s\n\n' "$(nproc)" "$rounds" "$each"
echo "| deliveries | gateway | p50 ms | p99 ms | lines | flood's deliveries | flood's p50 ms |"
echo "|---|---|---|---|---|---|---|"
cut -d'|' -f2 "$work/results" | awk '!seen[$0]++' | while read -r row; do
    for gateway in "$@"; do
        printf '| %s | %s |' "$row" "$(basename "$gateway")"
        for field in 3 4 5 6 7; do printf ' %s |' "$(median "$gateway" "$row" $field)"; done
        echo
    done
done
