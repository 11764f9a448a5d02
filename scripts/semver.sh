#!/usr/bin/env bash
# Checks that the library crates keep the public API of the latest release, with cargo-semver-checks.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/install.sh

release=75e5b733
crates=(hookgate-consumer hookgate-freshness hookgate-message)
work=$(realpath -m "${CARGO_TARGET_DIR:-target}")/semver

git cat-file -e "$release^{commit}" 2>/dev/null ||
    fail "commit $release is not in this clone; run \`git fetch --unshallow\`"
cargo_install cargo-semver-checks 0.51.0 "which compares public APIs"

rm -rf "$work/released" "$work/json"
mkdir -p "$work/released" "$work/json"
git archive "$release" | tar --extract --directory "$work/released"
# Only checkouts with the same profiles can share compiled dependencies.
sed -i '/^\[profile\./,/^\[workspace\./{/^\[workspace\./!d}' "$work/released/Cargo.toml"
sed -n '/^\[profile\./,/^\[workspace\./{/^\[workspace\./!p}' Cargo.toml >>"$work/released/Cargo.toml"

# Rustdoc's JSON output is unstable. Only rustdoc gets RUSTC_BOOTSTRAP, because build scripts change their output for it.
cat >"$work/rustdoc" <<'RUSTDOC'
#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --document-private-items \
    --document-hidden-items --cap-lints allow
RUSTDOC
chmod +x "$work/rustdoc"

# document CHECKOUT NAME CRATE...: generates rustdoc JSON. cargo-semver-checks could do this, but it ignores Cargo.lock.
document() {
    local packages=("${@:3}")
    # Both checkouts share the compiled dependencies. Remove the workspace crates' fingerprints, or cargo would reuse
    # one checkout's crates for the other.
    rm -rf "$work"/debug/.fingerprint/hookgate-* "$work/doc"
    CARGO_INCREMENTAL=0 RUSTDOC=$work/rustdoc cargo doc --quiet --locked --no-deps --lib --manifest-path "$1/Cargo.toml" \
        --target-dir "$work" "${packages[@]/#/--package=}"
    mv "$work/doc" "$work/json/$2"
}
echo "semver: extracting the public APIs of $release and of this checkout"
document "$work/released" released "${crates[@]}"
# hookgate-consumer re-exports items of these crates, which cargo-semver-checks sees only in one merged file.
mapfile -t reexported < <(sed -n '/^\[dependencies/,/^$/s/^\(hookgate-[a-z-]*\).*/\1/p' consumer/Cargo.toml)
document . current "${crates[@]}" "${reexported[@]}"
files=()
for crate in hookgate-consumer "${reexported[@]}"; do files+=("$work/json/current/${crate//-/_}.json"); done
scripts/merge_rustdoc.py "${files[@]}" >"$work/json/merged.json"
mv "$work/json/merged.json" "${files[0]}"

for crate in "${crates[@]}"; do
    echo "semver: checking $crate"
    # Without --release-type, the step from 0.1 to 0.2 would permit any change.
    cargo semver-checks --release-type minor \
        --baseline-rustdoc "$work/json/released/${crate//-/_}.json" --current-rustdoc "$work/json/current/${crate//-/_}.json"
done
