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
        echo "$what: no failure"
        exit 1
    fi
    if ! tail -n 1 <<<"$said" | grep -qF "$words"; then
        printf '%s: the last line does not say "%s":\n%s\n' "$what" "$words" "$said"
        exit 1
    fi
    rm -rf "${stubs:?}"/*
}

stub sleep true
stub cargo 'echo "error: could not resolve host" >&2; exit 101'
says "no network" "could not install the crates of Cargo.lock (cargo) in three tries; is there a network" scripts/setup-build.sh

stub sleep true
stub rustc 'case "$*" in *target-libdir*) echo /nowhere ;; *) exec "$real" "$@" ;; esac'
stub rustup 'exit 1'
says "no target" "could not install wasm32-unknown-unknown (rustup; 'Toolchain' in CONTRIBUTING.md has other ways)" scripts/setup-build.sh

stub rustc 'echo "rustc 1.80.0 (000000000 2024-07-21)"'
says "an old compiler" "rustc is 1.80.0; Hookgate needs 1.95 or newer (rustup update)" scripts/setup-build.sh

stub df 'printf "Filesystem 1024-blocks Used Available Capacity Mounted\\n/dev/a 100 90 20480 99%% /\\n"'
says "a full disk" "building the gateway failed: its disk has 20 MB left" scripts/timed.sh "the gateway" "minutes" false

echo "4 messages of a build that lacks something are as they should be"
