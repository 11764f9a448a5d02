#!/usr/bin/env bash
# Runs the crash and fault-injection tests for much longer than the regular suite. At the end, prints `N deliveries, N
# lost, N duplicated` for the gateway, and the same totals for the events that the worker delivered. Fails if any event
# was lost, duplicated or out of order, if any test failed, or if a filter matched no test.
#
#   chaos.sh [gateway] [parking] [worker] [simulation]    without arguments, runs all four
set -uo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tally=$work/tally
: >"$tally"
failures=()

# run NAME=VALUE… COMMAND…: runs a test command and adds its counts to the totals.
run() {
    if ! env CHAOS_TALLY="$tally" "$@" | tee "$work/output"; then
        failures+=("failed: $*")
    elif ! grep -q '^test result: ok\. [1-9]' "$work/output"; then
        failures+=("no test ran: $*")
    fi
}

# Use --workspace so that the features match the regular build and nothing is recompiled.
e2e="cargo test ${CARGO_FLAGS:-} --workspace --test e2e"

gateway() {
    run CHAOS_SEEDS="${CHAOS_SEEDS:-1000}" CHAOS_FROM="${CHAOS_FROM:-20}" $e2e crash:: -- --nocapture
    # Some tests wait five minutes for the SQS deduplication window, so run the remote chaos tests at the same time.
    run CHAOS_REMOTE_SEEDS="${CHAOS_REMOTE_SEEDS:-60}" CHAOS_REMOTE_FROM="${CHAOS_REMOTE_FROM:-1000}" \
        HERD_SECONDS="${HERD_SECONDS:-60}" \
        $e2e -- remote::chaos remote::overload remote::stale --include-ignored --nocapture --test-threads=4

    # Similar events (one id with different contents, one content with different ids, identical pings) must never be
    # mistaken for duplicates, whatever fails. These tests run in memory, so thousands of schedules take only minutes.
    run CHAOS_SEEDS="${CHAOS_ALIKE_SEEDS:-2000}" CHAOS_FROM="${CHAOS_FROM:-1000}" \
        cargo test ${CARGO_FLAGS:-} --workspace --test it chaos::similar_events -- --nocapture

    # Compare the plugins with independent computations of their signatures.
    run DIFFERENTIAL_CASES=6000 cargo test ${CARGO_FLAGS:-} --workspace --test it differential::

    # Create 1,000 tenants, and send an event to each of two gateways as soon as a source exists.
    run $e2e single::api::fleet::a_thousand -- --ignored

    # Stop the queue and the claim store for a minute, under load from a sender that never retries.
    run OUTAGE_SECONDS="${OUTAGE_SECONDS:-60}" $e2e payloads::outage -- --nocapture
}

parking() {
    # Kill the worker while it parks events and while it retries them.
    run CHAOS_WORKER_SEEDS="${CHAOS_WORKER_SEEDS:-10}" $e2e worker::poison -- --nocapture
}

worker() {
    # Kill one of two workers at each fail point of the backlog, with each kind of parking store.
    run CHAOS_BACKLOG_SEEDS="${CHAOS_BACKLOG_SEEDS:-10}" $e2e worker::backlog::no_kill -- --nocapture

    # Kill the single process, which runs gateway and worker, at the fail points of both.
    run CHAOS_SINGLE_SEEDS="${CHAOS_SINGLE_SEEDS:-30}" $e2e single::kills -- --nocapture

    # Deliver payments that are queued up to five times each to PostgreSQL, with two workers that are killed at random.
    run CHAOS_PAYMENTS="${CHAOS_PAYMENTS:-10000}" $e2e worker::postgres::kills -- --nocapture

    # Test reads while the only replica is stalled or suspended.
    run STOPPED_SECONDS="${STOPPED_SECONDS:-180}" \
        cargo test ${CARGO_FLAGS:-} --workspace --test it replica_leaves_the_pool -- --nocapture
}

simulation() {
    # Simulate workers with seeds that no earlier run has tried.
    first=$(date +%s)00000
    run SIMULATION_SEEDS="${SIMULATION_SEEDS:-$first..$((first + 20000))}" \
        cargo test ${CARGO_FLAGS:-} --workspace --lib simulation:: -- --nocapture
}

parts=${*:-gateway parking worker simulation}
for part in $parts; do
    case $part in
    gateway | parking | worker | simulation) "$part" ;;
    *) failures+=("unknown part: $part") ;;
    esac
done

[ ${#failures[@]} = 0 ] || printf '%s\n' "${failures[@]}"
awk -v failed=${#failures[@]} -v parts="$parts" '
    $1 == "effects" { effects += $2; missing += $3; twice += $4; disordered += $5; next }
    { deliveries += $1; lost += $2; doubled += $3 }
    END {
        uncounted = (parts ~ /gateway/ && !deliveries) || (parts ~ /parking|worker/ && !effects)
        if (uncounted) print "the gateway tests or the worker tests reported no counts"
        printf "%d deliveries, %d lost, %d duplicated\n", deliveries, lost, doubled
        printf "%d events processed, %d missing, %d duplicated, %d out of order\n", effects, missing, twice, disordered
        exit failed || uncounted || lost || doubled || missing || twice || disordered
    }' "$tally"
