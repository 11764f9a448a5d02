#!/usr/bin/env bash
# Runs the tests of one level (see tests/levels.txt). Then prints the ten slowest, and the levels that did not run.
#
#   test.sh LEVEL [FILTER [OPTION...]]    with a filter: only the Rust tests whose names contain it, and no documentation tests
set -euo pipefail
cd "$(dirname "$0")/.."

export TEST_LEVEL=$1
shift
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export FAILPOINT_PLUGIN_CACHE=$target/tmp/compiled-plugins
export FAILPOINT_TIMERS='reload-settle=100;worker-probe=1'
work=$(mktemp -d)
# test-runner.sh writes the level of each test to list.PID. Those files are joined when the tests have ended.
list=$work/list
failed=0
memory=

fail() {
    echo "error: $*" >&2
    failed=1
}

# Prints the ids of the processes that the tests started, which inherit TEST_LIST.
test_processes() { grep -lsxzF "TEST_LIST=$list" /proc/[0-9]*/environ | cut -d/ -f3 || true; }

# Gives the servers' supervisors time to stop them, and kills what is left.
stop_processes() {
    local deadline=$((SECONDS + 10)) pid
    while [ -n "$(test_processes)" ] && [ $SECONDS -lt $deadline ]; do sleep 0.1; done
    for pid in $(test_processes); do
        fail "a process outlived the tests, and is killed: $(tr '\0' ' ' <"/proc/$pid/cmdline")"
        kill -KILL "$pid" || true
    done
}
trap 'test_processes | xargs -r kill 2>/dev/null || true; stop_processes; rm -rf "$work" "$memory"' EXIT

# Keeps the tests' temporary files, about 1 GiB, in memory if there is room. A killed process leaves the same files with or
# without a disk, and the tests do not wait for syncs.
use_memory_for_temporary_files() {
    local free
    free=$(df -m --output=avail /dev/shm 2>/dev/null | tail -n 1) || return 0
    [ "$free" -ge 4096 ] && [ -w /dev/shm ] || return 0
    # Some tests run the scripts that they write.
    ! grep -qE '^\S+ /dev/shm \S+ \S*noexec' /proc/mounts || return 0
    memory=$(mktemp -d /dev/shm/hookgate.XXXXXX)
    # PostgreSQL may run as another user.
    chmod 1777 "$memory"
    export TMPDIR=$memory
}

# Makes a test fail if it uses a tool that a new user may not have. tests/backends does the same for servers.
hide_tools() {
    mkdir "$work/bin"
    for tool in curl node openssl python3; do
        printf '#!/bin/sh\necho "make test must work without %s: see tests/levels.txt" >&2\nexit 127\n' $tool >"$work/bin/$tool"
    done
    chmod +x "$work"/bin/*
    PATH=$work/bin:$PATH
}

# Compiles each plugin once. Otherwise several tests would do so at the same time, some of them at a low priority.
fill_plugin_cache() {
    echo "compiling the plugins that are not yet in $FAILPOINT_PLUGIN_CACHE"
    printf '%s\0' "$target"/plugins/*.wasm | xargs -0 -n 1 -P "$(nproc)" "$target/debug/hookgate" plugin inspect >/dev/null
}

# run THREADS_PER_CORE CARGO_OPTION...
run() {
    # Always the whole workspace: `-p` selects other features, and so compiles the dependencies again. grep passes on whole
    # lines, so that those of concurrent programs are not mixed.
    TEST_LIST=$list RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($1 * $(nproc)))} cargo test ${CI:+--locked} --workspace \
        --no-fail-fast --config "target.'cfg(all())'.runner = ['$PWD/scripts/test-runner.sh']" "${@:2}" |
        { grep --text --line-buffered '' || true; } | tee -a "$work/log"
}

# Repeats the end of each failed test's output, because CI systems may keep only the end of a log. Leaves out
# backtraces, which would displace the message.
repeat_failures() {
    awk '/^---- .* stdout ----$/ || /^failures:$/ {
            if (heading) print heading
            for (i = count > 40 ? count - 40 : 0; i < count; i++) print lines[i]
            heading = /^----/ ? $0 : ""
            count = 0
            next
        }
        /^stack backtrace:$|^note: Some details are omitted/ { in_backtrace = /^stack/; next }
        in_backtrace && /^ +([0-9]+: |at )/ { next }
        { in_backtrace = 0 }
        heading && NF { lines[count++] = substr($0, 1, 300) }' "$work/log"
}

report() {
    echo "The slowest tests:"
    sed -n 's/^test \([^ ]*\) .*<\([0-9.]*\)s>$/\2 \1/p' "$work/log" | LC_ALL=C sort -rn |
        LC_ALL=C awk '{ printf "%7.1f s  %s\n", $1, $2 }' | tee -a "${TEST_DURATIONS:-/dev/null}" | sed -n 1,10p
    repeat_failures
    sed -n 's/^test \(.*\) \.\.\. FAILED.*/FAILED: \1/p' "$work/log"
    awk '/^test result: / { passed += $4; failed += $6; ignored += $8 }
        END { printf "%d passed, %d failed, %d skipped\n", passed, failed, ignored }' "$work/log"
    while read -r target levels description; do
        [[ $TEST_LEVEL =~ ^($levels)$ ]] || echo "Not run: make $target ($(grep -cE "^($levels) " "$list") $description)"
    done <<'LEVELS'
test test tests that need no server
test-backends test-.+ tests with Redis, PostgreSQL, AWS emulators, proxies or a browser
chaos chaos long tests, and repeated runs of others
LEVELS
}

[ "$TEST_LEVEL" != test ] || hide_tools
[ "$TEST_LEVEL" = chaos ] || [ -n "${TMPDIR:-}" ] || use_memory_for_temporary_files
[ $# != 0 ] || fill_plugin_cache

# The end-to-end tests often wait for other processes and timers, so they run beside the others.
(
    plugins=(--manifest-path plugins/Cargo.toml --target-dir "$target")
    run 2 --test e2e -- "$@" || failed=1
    if [ "$TEST_LEVEL $#" = "test 0" ]; then
        run 1 --doc || failed=1
        run 1 "${plugins[@]}" || failed=1
    else
        run 1 "${plugins[@]}" --tests -- "$@" || failed=1
    fi
    exit $failed
) &
SKIPPED_PROGRAM=e2e run 1 --tests -- "$@" || failed=1
wait $! || failed=1
stop_processes
find "$work" -name 'list.*' -exec cat {} + >"$list"

if [ $failed = 0 ] && ! grep -q '^test result: ok\. [1-9]' "$work/log"; then
    fail "no test ran: no name in this level matches the filter, or the test is ignored (add --ignored)"
elif [ $failed = 0 ] && [ $# = 0 ]; then
    for line in $(awk 'NR == FNR { used[$3]; next } $1 ~ /^[a-z]/ && !(FNR in used) { print FNR }' "$list" tests/levels.txt); do
        fail "tests/levels.txt:$line applies to no test; was one renamed?"
    done
fi
report
exit $failed
