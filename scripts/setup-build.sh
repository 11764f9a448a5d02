#!/bin/sh
# Installs what building Hookgate and its plugins needs in addition to cargo: a C compiler and the WebAssembly target.
# Also fetches the crates, so that the build needs no network. Skips anything that is already done, and prints each
# step.
set -eu
. "$(dirname "$0")/install.sh"

target=wasm32-unknown-unknown
wanted=1.95

command -v cargo >/dev/null 2>&1 ||
    fail "cargo is not installed; install Rust $wanted or newer (https://rustup.rs), then try again"

found=$(rustc --version | cut -d' ' -f2)
oldest=$(printf '%s\n%s\n' "$wanted" "$found" | sort -V | head -n1)
[ "$oldest" = "$wanted" ] || fail "rustc $found is too old; Hookgate needs $wanted or newer (run 'rustup update')"

command -v cc >/dev/null 2>&1 || apt_install "which some crates need to compile C code" gcc libc6-dev

# Query rustc instead of rustup, because a distribution's Rust may have the target without rustup.
if [ -d "$(rustc --print target-libdir --target $target)" ]; then
    say "rustc $found and the target $target are already installed"
elif command -v rustup >/dev/null 2>&1; then
    say "adding the target $target to rustc $found"
    try "$target (rustup; see 'Toolchain' in CONTRIBUTING.md for alternatives)" rustup target add "$target"
else
    fail "the Rust target $target is not installed, and rustup is not available to add it; see 'Toolchain' in CONTRIBUTING.md"
fi

# fetch LOCK_FILE ARGUMENTS...: fetches crates for this platform only, since those for other platforms are never built.
fetch() {
    lock=$1
    shift
    set -- ${CI:+--locked} --target "$(rustc -vV | sed -n 's/^host: //p')" "$@"
    if cargo fetch --offline "$@" >/dev/null 2>&1; then return; fi
    say "fetching the crates in $lock"
    try "the crates in $lock (cargo)" cargo fetch "$@"
}
cd "$(dirname "$0")/.."
fetch Cargo.lock
fetch plugins/Cargo.lock --target "$target" --manifest-path plugins/Cargo.toml
fetch plugins/transforms/Cargo.lock --target "$target" --manifest-path plugins/transforms/Cargo.toml
