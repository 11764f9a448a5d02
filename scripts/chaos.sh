#!/bin/sh
# Kills and breaks for much longer than every day, and says at last what came of it:
# `N deliveries, N lost, N doubled` of the gateway, and the same of the effects behind the worker. Fails unless nothing
# was lost, doubled or out of order, and every run held what it promised.
set -u

tally=$(mktemp)
trap 'rm -f "$tally"' EXIT
failed=0

# run NAME=VALUE… TEST…: tests of the real binary whose runs are added up
run() {
    # CARGO_FLAGS is a list of words.
    # shellcheck disable=SC2086
    env CHAOS_TALLY="$tally" "$@" || failed=1
}

# With the features of the whole workspace, as everything is built.
e2e="cargo test ${CARGO_FLAGS:-} --workspace --test e2e"

run CHAOS_SEEDS="${CHAOS_SEEDS:-1000}" CHAOS_FROM="${CHAOS_FROM:-60}" $e2e crash:: -- --nocapture
# The window of SQS takes five minutes of waiting: the storm passes meanwhile.
run CHAOS_REMOTE_SEEDS="${CHAOS_REMOTE_SEEDS:-60}" CHAOS_REMOTE_FROM="${CHAOS_REMOTE_FROM:-1000}" \
    HERD_SECONDS="${HERD_SECONDS:-60}" \
    $e2e -- remote::chaos remote::herd remote::stale --include-ignored --nocapture --test-threads=4

# Events that are alike (one id with several contents, one content under several ids, thin pings): none is taken for
# another, whatever fails. In memory, so that thousands of schedules run in minutes.
run CHAOS_SEEDS="${CHAOS_ALIKE_SEEDS:-2000}" CHAOS_FROM="${CHAOS_FROM:-1000}" \
    cargo test ${CARGO_FLAGS:-} --workspace --test it chaos::alike -- --nocapture

# The worker, killed while it parks and while it retries.
run CHAOS_WORKER_SEEDS="${CHAOS_WORKER_SEEDS:-10}" $e2e worker::poison -- --nocapture

# Payments that come up to five times, into PostgreSQL, by two workers that are killed at random.
run CHAOS_PAYMENTS="${CHAOS_PAYMENTS:-10000}" $e2e worker::postgres::kills -- --nocapture

# Reads while their one replica is stuck or frozen.
run STOPPED_SECONDS="${STOPPED_SECONDS:-180}" \
    cargo test ${CARGO_FLAGS:-} --workspace --test it replica_leaves_the_pool -- --nocapture

awk -v failed="$failed" '
    $1 == "effects" { effects += $2; missing += $3; twice += $4; disordered += $5; next }
    { deliveries += $1; lost += $2; doubled += $3 }
    END {
        if (failed) print "not all tests passed: see above"
        if (!deliveries || !effects) print "a kind of run told nothing"
        printf "%d deliveries, %d lost, %d doubled\n", deliveries, lost, doubled
        printf "%d effects, %d missing, %d doubled, %d out of order\n", effects, missing, twice, disordered
        exit failed || !deliveries || !effects || lost || doubled || missing || twice || disordered
    }' "$tally"
