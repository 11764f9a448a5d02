#!/usr/bin/env bash
# Runs all fuzz targets, or the named ones, for FUZZ_SECONDS each (default 60). Requires nightly Rust, and installs
# cargo-fuzz if it is missing. Inputs that reach new code are kept in target/fuzz/corpus. An input that crashes a target
# is printed with the command that reproduces the crash.
#
# No sanitizer is used by default. The gateway has no unsafe code, so the bugs to find are panics and failed assertions,
# and AddressSanitizer would double wasmtime's build time. Set `SANITIZER=address` to enable it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install.sh

seconds=${FUZZ_SECONDS:-60} sanitizer=${SANITIZER:-none}
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")/fuzz
targets=("$@")
[ $# -gt 0 ] || targets=(ingress config component json verdict)

cargo +nightly --version >/dev/null 2>&1 ||
    fail "nightly Rust is missing: rustup toolchain install nightly --profile minimal"
command -v c++ >/dev/null || apt_install "which libFuzzer is built with" g++
cargo_install cargo-fuzz 0.13.2 "which builds and runs the targets"

# Build the gateway's embedded plugins with the default toolchain, because nightly may lack the WebAssembly target.
scripts/setup-build.sh
HOOKGATE_PLUGIN_TOOLCHAIN=$(rustc --print sysroot)
export HOOKGATE_PLUGIN_TOOLCHAIN

fuzz() { # COMMAND TARGET ARGUMENTS...
    cargo +nightly fuzz "$1" --fuzz-dir tests/fuzz/targets --target-dir "$target" --sanitizer "$sanitizer" "${@:2}"
}

for name in "${targets[@]}"; do
    fuzz build "$name"
done
for name in "${targets[@]}"; do
    mkdir -p "$target/corpus/$name"
    # Every target must handle an input within 10 s. Using more than 2 GiB of memory also fails the run.
    fuzz run "$name" "$target/corpus/$name" "tests/fuzz/seeds/$name" -- -max_total_time="$seconds" -timeout=10 \
        -max_len=16384 -verbosity=0 -print_final_stats=1
done
