#!/usr/bin/env bash
# Builds `hookgate` into target/dist, with profile-guided optimization.
#
# It builds an instrumented program, runs training.py with it, and builds the program again with the recorded profile.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/install.sh

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$target/pgo
profile=$work/merged.profdata
host=$(rustc -vV | sed -n 's/^host: //p')
output=$target/$host/dist
program=$output/hookgate

# Sets `profdata` to an llvm-profdata that can read this compiler's profiles.
install_profdata() {
    local why="which merges the profiles" llvm
    profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
    [ ! -x "$profdata" ] || return 0
    say "installing llvm-tools, $why"
    if rustup component add llvm-tools 2>/dev/null && [ -x "$profdata" ]; then return; fi

    llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    for profdata in "llvm-profdata-$llvm" llvm-profdata; do
        if [[ $("$profdata" --version 2>/dev/null) == *"version $llvm."* ]]; then return; fi
    done
    # This package depends on others, so only a package manager can install it.
    if [ "$llvm" != 22 ] || ! { command -v micromamba || command -v mamba || command -v conda; } >/dev/null; then
        fail "rustup cannot add llvm-tools; put llvm-profdata of LLVM $llvm on the PATH, then try again"
    fi
    conda_install llvm-tools 22.1.2 hb700be7_0 0b76b5d5a3456989919f9ec9963047ebc8c42e1468429d202a7357ebecef7285 \
        "$work/llvm" llvm-profdata-22 "$why"
    profdata=$work/llvm/bin/llvm-profdata
}

# Prints the memory of the machine or the container in whole GiB.
memory_gib() {
    {
        awk '/^MemTotal:/ { print int($2 / 2^20) }' /proc/meminfo
        awk '/^[0-9]+$/ { print int($1 / 2^30) }' /sys/fs/cgroup/memory.max || true
    } 2>/dev/null | sort -n | sed -n 1p
}

# build WHAT TYPICAL FLAG...
#
# The profile identifies functions by their symbols, so both stages must have the same cargo profile and packages.
# `--target` keeps the flags away from build scripts. The encoded form of the flags allows spaces in paths.
build() {
    local flags
    read -ra flags <<<"${RUSTFLAGS:-}"
    flags+=("${@:3}")
    CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") scripts/timed.sh "$1" "$2" \
        cargo build --locked --profile dist --target "$host" --target-dir "$target" -p hookgate --bins
}

install_profdata
# Fat LTO takes more than 10 GiB, and thin LTO about 6.
memory=$(memory_gib)
if [ "${memory:-12}" -ge 12 ]; then
    export CARGO_PROFILE_DIST_LTO=${CARGO_PROFILE_DIST_LTO:-fat}
elif [ -z "${CARGO_PROFILE_DIST_LTO:-}" ]; then
    say "using thin LTO, because fat LTO needs 12 GiB of memory and only $memory GiB are available"
fi
# The instrumentation is added before LTO, which would only make this stage slower.
build "the instrumented program" "15 minutes" -Cprofile-generate -Clto=off -Clinker-plugin-lto=no -Cembed-bitcode=no

# A new profile makes cargo compile every crate again, so an unchanged program keeps its profile.
if [ ! -f "$profile" ] || [ -n "$(find "$program" scripts/training.py -newer "$profile")" ]; then
    rm -rf "$work/raw"
    LLVM_PROFILE_FILE=$work/raw/%m.profraw scripts/training.py "$output"
    # Code that has never run, such as the other backends, is left out. It would otherwise be optimized for size.
    "$profdata" merge --sparse --output "$work/raw/merged" "$work"/raw/*.profraw
    mv "$work/raw/merged" "$profile"
fi

build "the optimized program" "25 minutes" "-Cprofile-use=$profile"
mkdir -p "$target/dist"
cp --remove-destination "$program" "$target/dist"
