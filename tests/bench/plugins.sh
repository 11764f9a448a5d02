#!/usr/bin/env bash
# Prints the size, compile time and cost per delivery of every plugin as Markdown. Uses an optimized build. The delivery
# for each plugin is its sample or its first valid test vector.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=${CARGO_TARGET_DIR:-target}
programs=$target/${BENCH_PROFILE:-release}
hookgate=$(realpath -m "$programs/hookgate")
plugins=$target/plugins
[ -x "$hookgate" ] || { echo "$hookgate is missing: run make bench" >&2; exit 1; }

echo "| plugin | size | compiled in | a delivery, median | p99 | fuel | HMAC-SHA256 of the same body alone |"
echo "|---|---|---|---|---|---|---|"
for file in "$plugins"/*.wasm; do
    name=$(basename "$file" .wasm)
    flags=(--vectors "plugins/$name/vectors.json")
    [ ! -f "plugins/$name/options.json" ] || flags+=(--options "plugins/$name/options.json")
    RUST_LOG=warn "$hookgate" plugin bench "$file" "${flags[@]}" | awk -v name="$name" '
        /^component/ { size = $2 " " $3; compiled = $6; sub(",", "", size) }
        /^delivery/ { fuel = $(NF - 3) }
        /^sandbox / { median = $2; p99 = $5 }
        /^native/ { native = $2 }
        END { sub(",", "", size); printf "| `%s` | %s | %s | %s us | %s us | %s | %s us |\n", name, size, compiled, median, p99, fuel, native }'
done
