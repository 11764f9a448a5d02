#!/usr/bin/env bash
# Checks the build's error messages on a machine that lacks a prerequisite. The build must fail with one line that says
# what is missing and what to do. Failing programs are simulated by stubs that come first on the PATH.
set -euo pipefail
cd "$(dirname "$0")/.."

stubs=$(mktemp -d)
trap 'rm -rf "$stubs"' EXIT
# stub PROGRAM LINE: replaces PROGRAM with a script that runs LINE, in which "$real" is the real program.
stub() { printf '#!/bin/sh\nreal=%s\n%s\n' "$(command -v "$1")" "$2" >"$stubs/$1" && chmod +x "$stubs/$1"; }

# says WHAT WORDS COMMAND...
says() {
    local what=$1 words=$2 said
    shift 2
    if said=$(PATH="$stubs:$PATH" CARGO_TARGET_DIR="$stubs/target" "$@" 2>&1); then
        echo "$what: the command succeeded, but was expected to fail"
        exit 1
    fi
    if ! tail -n 1 <<<"$said" | grep -qF "$words"; then
        printf '%s: the last line does not contain "%s":\n%s\n' "$what" "$words" "$said"
        exit 1
    fi
    rm -rf "${stubs:?}"/*
}

stub sleep true
stub cargo 'echo "error: could not resolve host" >&2; exit 101'
says "no network" "could not install the crates in Cargo.lock (cargo) after three attempts; check the network" scripts/setup-build.sh

stub sleep true
stub rustc 'case "$*" in *target-libdir*) echo /nowhere ;; *) exec "$real" "$@" ;; esac'
stub rustup 'exit 1'
says "no target" "could not install wasm32-unknown-unknown (rustup; see 'Toolchain' in CONTRIBUTING.md for alternatives)" scripts/setup-build.sh

stub rustc 'echo "rustc 1.80.0 (000000000 2024-07-21)"'
says "an old compiler" "rustc 1.80.0 is too old; Hookgate needs 1.95 or newer (run 'rustup update')" scripts/setup-build.sh

stub df 'printf "Filesystem 1024-blocks Used Available Capacity Mounted\\n/dev/a 100 90 20480 99%% /\\n"'
says "a full disk" "building the gateway failed: the disk has only 20 MB free" scripts/timed.sh "the gateway" "minutes" false

echo "all 4 error messages about missing build prerequisites are correct"
