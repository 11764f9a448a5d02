#!/usr/bin/env bash
# Measures how an abusive tenant affects another tenant. Tenant t delivers at a steady rate on a fixed schedule in three
# situations: alone, together with tenant a, and together with a plain process that uses as much CPU as the gateway did
# for tenant a.
#
# Tenant a sends twenty times as many deliveries. It also has a plugin with an infinite loop, slowly sent bodies,
# certificate URLs that never respond, and a configuration that is reloaded every second. Its clients would normally run
# on another machine, so here they run at the lowest priority, as does the load that replaces them in the third
# situation. The situations alternate, and the output shows medians as Markdown. Exits with 1 if any of t's deliveries
# was rejected.
#
#   ROUNDS=3 SECONDS_EACH=8 RATE=200 STORE=memory QUEUE=memory tests/bench/neighbour.sh
set -euo pipefail
cd "$(dirname "$0")/../.."

rounds=${ROUNDS:-3} each=${SECONDS_EACH:-8} rate=${RATE:-200} store=${STORE:-memory} queue=${QUEUE:-memory}
target=$(realpath "${CARGO_TARGET_DIR:-target}")
programs=$target/${BENCH_PROFILE:-release}
ladder="$programs/ladder"
work=$(mktemp -d)
server= silent= other= plain=
end() { if [ -n "$1" ]; then kill "$1" 2>/dev/null || true; wait "$1" 2>/dev/null || true; fi; }
trap 'end "$other"; end "$plain"; end "$server"; end "$silent"; rm -rf "$work"' EXIT

ready() { # FILE PID: waits for the "ready: " line and prints the rest of it
    until grep -q "^ready: " "$1"; do kill -0 "$2" || return 1; read -rt 0.05 <> <(:) || true; done
    sed -n 's/^ready: //p' "$1"
}

export LADDER_SECRET="a secret for the ladder only" LADDER_HEX=00112233445566778899aabbccddeeff
"$ladder" sign 2048 $((rate * 20 * (each + 1))) >"$work/signed"
mkdir "$work/plugins"
ln -s "$target/plugins/"{github,aws-sns}.wasm "$work/plugins"
"$ladder" endless-plugin "$work/plugins/endless.wasm"
"$ladder" silent >"$work/silent" &
silent=$!
cat >"$work/hookgate.toml" <<TOML
[server]
listen = "127.0.0.1:0"
drain_delay = "0s"
[admin]
listen = "127.0.0.1:0"
[plugins]
directory = "plugins"
cache = "cache"
[fetch.addresses]
"sns.eu-west-1.amazonaws.com" = "$(ready "$work/silent" "$silent")"
[store]
kind = "$store"
[queue]
kind = "$queue"
# No consumer runs during the measurement.
pressure.high_water = 1000000000
[tenants.t.sources.gh]
plugin = "github"
secrets.secret = ["env:LADDER_SECRET"]
[tenants.a.sources.gh]
plugin = "github"
secrets.secret = ["env:LADDER_SECRET"]
[tenants.a.sources.spin]
plugin = "guest"
secrets.secret = ["env:LADDER_HEX"]
[tenants.a.sources.sns]
plugin = "aws-sns"
key_hosts = ["sns.eu-west-1.amazonaws.com"]
options.topics = "arn:aws:sns:eu-west-1:123456789012:a"
TOML

# The CPU time of a process so far, in hundredths of a second (Linux's USER_HZ).
cpu() { awk '{ print $14 + $15 }' "/proc/$1/stat"; }

reload() { # changes the configuration every second by writing a new line
    while sleep 1; do
        echo "# $SECONDS" >>"$work/hookgate.toml"
        kill -HUP "$server" || return 0
    done
}

measure() { # alone|crowd|busy: sets $taken to the gateway's CPU time in hundredths of a second
    rm -rf "$work/data"
    : >"$work/out"
    env -C "$work" RUST_LOG=error "$PWD/$programs/hookgate" serve >"$work/out" 2>>"$work/log" &
    server=$!
    address=$(ready "$work/out" "$server" | grep -o 'http://[0-9.:]*' | head -n1)
    address=${address#http://}
    # Fail if a source is broken, because it would then cause no load.
    if grep ERROR "$work/log" >&2; then return 1; fi
    others=0 reloading=
    case $1 in
        crowd)
            nice -n 19 "$ladder" crowd "$address" $((rate * 20)) $((each + 1)) 64 "$work/signed" >"$work/crowd" &
            other=$!
            reload &
            reloading=$!
            ;;
        busy)
            "$ladder" busy "$2" $((each + 1)) &
            plain=$!
            nice -n 19 "$ladder" busy "$3" $((each + 1)) &
            other=$!
            ;;
    esac
    local before
    before=$(cpu "$server")
    "$ladder" load "$address" "$rate" "$each" 32 "$work/signed" | sed -n "s/^RESULT/$1/p" >>"$work/results"
    taken=$(($(cpu "$server") - before))
    [ "$1" = alone ] || others=$(cpu "$other")
    end "$plain"
    end "$reloading"
    end "$other"
    end "$server"
    other= server= plain=
    echo "bench: round $round of $rounds, $1: $(tail -n1 "$work/results" | cut -d' ' -f4) ms, $((taken + others)) hundredths of a second" >&2
}

for ((round = 1; round <= rounds; round++)); do
    measure alone
    alone=$taken
    measure crowd
    # The CPU times include half a second of warm-up.
    of_gateway=$(((taken - alone) * 20 / (each * 2 + 1))) of_clients=$((others * 20 / (each * 2 + 1)))
    echo "cores $of_gateway $of_clients" >>"$work/cores"
    measure busy "$of_gateway" "$of_clients"
done

machine="$(nproc) cores, $(awk -F ': ' '/model name/ { print $2; exit }' /proc/cpuinfo)"
printf '%s, commit %s, %d deliveries a second of tenant t, store %s, queue %s, median of %d x %d s; beside it %.1f cores of the gateway'"'"'s\n\n' \
    "$machine" "$(git rev-parse --short HEAD 2>/dev/null || echo unknown)" "$rate" "$store" "$queue" "$rounds" "$each" \
    "$(sort -k2n "$work/cores" | awk '{ all[NR] = $2 } END { print all[int((NR + 1) / 2)] / 1000 }')"
echo "| beside it | deliveries | refused | p50 ms | p99 ms | p99.9 ms |"
echo "|---|---|---|---|---|---|"
median() { awk -v run="$1" -v field="$2" '$1 == run { print $field }' "$work/results" | sort -n | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
sum() { awk -v run="$1" -v field="$2" '$1 == run { all += $field } END { print all + 0 }' "$work/results"; }
for run in alone crowd busy; do
    case $run in alone) name=nobody ;; crowd) name="tenant a" ;; busy) name="a plain process" ;; esac
    printf '| %s | %d | %d | %.2f | %.2f | %.2f |\n' "$name" "$(sum $run 2)" "$(sum $run 6)" "$(median $run 3)" "$(median $run 4)" "$(median $run 5)"
done
[ "$(sum crowd 6)" -eq 0 ]
