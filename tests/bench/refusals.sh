#!/usr/bin/env bash
# Measures the cost of rejecting deliveries. Tenant t's deliveries are accepted. Tenant a has a different secret, so all
# of its deliveries are rejected. At one rejection per second, each is logged with a diagnosis; in a flood, only a few
# are. The named gateway binaries are measured in alternating rounds, and the output shows medians as Markdown. Exits
# with 1 if any of t's deliveries was rejected. The last row sends the flood to a second gateway process, which shows
# the delay that comes from sharing the machine alone. FLOOD_ONLY=1 skips the rows that the flood is not compared with.
# OWN_CORES=1 gives the gateway half of the cores and the senders the rest, as if they ran on another machine.
#
#   ROUNDS=3 SECONDS_EACH=8 FLOOD=10000 tests/bench/refusals.sh [HOOKGATE ...]
set -euo pipefail
cd "$(dirname "$0")/../.."

rounds=${ROUNDS:-3} each=${SECONDS_EACH:-8} flood=${FLOOD:-10000}
target=$(realpath "${CARGO_TARGET_DIR:-target}")
programs=$target/${BENCH_PROFILE:-release}
ladder="$programs/ladder"
[ $# -gt 0 ] || set -- "$programs/hookgate"
work=$(mktemp -d)
servers=() other=
end() { for pid; do kill "$pid" 2>/dev/null || true; wait "$pid" 2>/dev/null || true; done; }
trap 'end $other "${servers[@]}"; rm -rf "$work"' EXIT

on_gateway_cores=() on_sender_cores=() cores="$(nproc) shared cores"
if [ -n "${OWN_CORES:-}" ]; then
    half=$(($(nproc) / 2))
    [ "$half" -gt 0 ] || { echo "OWN_CORES needs at least two cores" >&2; exit 2; }
    on_gateway_cores=(taskset -c "0-$((half - 1))") on_sender_cores=(taskset -c "$half-$(($(nproc) - 1))")
    cores="$half of $(nproc) cores for the gateway"
fi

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

start() { # GATEWAY NAME; sets $address
    : >"$work/$2.out"
    env -C "$work" RUST_LOG=info "${on_gateway_cores[@]}" "$(realpath "$1")" serve >"$work/$2.out" 2>"$work/$2.log" &
    servers+=($!)
    until grep -q "^ready: " "$work/$2.out"; do kill -0 $!; sleep 0.05; done
    address=$(grep -o 'http://[0-9.:]*' "$work/$2.out" | head -n1)
    address=${address#http://}
}

measure() { # GATEWAY ROW load|load-a RATE KIB [same|separate: the process that receives a concurrent flood]
    local flood_address=
    if [ "${6:-}" = separate ]; then
        start "$1" separate
        flood_address=$address
    fi
    start "$1" measured
    echo "RESULT 0 0 0 0 0" >"$work/flood"
    if [ $# -gt 5 ]; then
        # The flood's senders would normally run on another machine, so run them at the lowest priority.
        "${on_sender_cores[@]}" nice -n 19 "$ladder" load-a "${flood_address:-$address}" "$flood" "$each" 64 "$work/2" >"$work/flood" &
        other=$!
    fi
    read -r _ _ p50 p99 _ failed < <("${on_sender_cores[@]}" "$ladder" "$3" "$address" "$4" "$each" 32 "$work/$5")
    [ -z "$other" ] || wait "$other"
    end "${servers[@]}"
    other= servers=()
    [ "$3" = load-a ] || [ "$failed" -eq 0 ]
    read -r _ flooded late _ <"$work/flood"
    echo "$1|$2|$p50|$p99|$(grep -c ': rejected ' "$work/measured.log" || true)|$flooded|$late" >>"$work/results"
}

for ((round = 1; round <= rounds; round++)); do
    for gateway in "$@"; do
        echo "bench: round $round of $rounds, $gateway" >&2
        if [ -z "${FLOOD_ONLY:-}" ]; then
            measure "$gateway" "accepted, 2 KiB, 2,000/s" load 2000 2
            measure "$gateway" "refused, 2 KiB, 2,000/s" load-a 2000 2
            for size in 2 32; do
                measure "$gateway" "accepted, $size KiB, 1/s" load 1 "$size"
                measure "$gateway" "refused and explained, $size KiB, 1/s" load-a 1 "$size"
            done
        fi
        measure "$gateway" "accepted, 2 KiB, 200/s" load 200 2
        measure "$gateway" "the same beside $flood refusals a second" load 200 2 same
        measure "$gateway" "the same with the flood at a separate process" load 200 2 separate
    done
done

sorted() { grep -F "$1|$2|" "$work/results" | cut -d'|' -f"$3" | sort -n; }
median() { sorted "$@" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
printf '%s, store and queue in memory, median of %d x %d s\n\n' "$cores" "$rounds" "$each"
echo "| deliveries | gateway | p50 ms | p99 ms | lines | flood's deliveries | flood's p50 ms | p99 ms of each round, sorted |"
echo "|---|---|---|---|---|---|---|---|"
cut -d'|' -f2 "$work/results" | awk '!seen[$0]++' | while read -r row; do
    for gateway in "$@"; do
        printf '| %s | %s |' "$row" "$(basename "$gateway")"
        for field in 3 4 5 6 7; do printf ' %s |' "$(median "$gateway" "$row" $field)"; done
        echo " $(sorted "$gateway" "$row" 4 | xargs) |"
    done
done
