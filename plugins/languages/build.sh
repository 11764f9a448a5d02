#!/bin/sh
# Builds the JavaScript and Python plugins, runs their test vectors through the real host, and benchmarks them against a
# Rust plugin. CI skips the JavaScript and Python benchmarks.
set -eu
cd "$(dirname "$0")/../.."

say() { printf 'languages: %s\n' "$*"; }
fail() { printf 'languages: %s\n' "$*" >&2; exit 1; }

target=${CARGO_TARGET_DIR:-target}
hookgate=$target/debug/hookgate
out=$target/languages

[ -x "$hookgate" ] || fail "$hookgate is missing: make build"
plugins/languages/setup.sh

say "linear.js"
# Copies the script next to the installed packages so that Node.js can resolve its imports.
cp plugins/languages/javascript/build.mjs "$out/build.mjs"
node "$out/build.mjs" plugins/languages/javascript/linear.js wit "$out/linear-js.wasm"
say "typeform.py"
PYTHONDONTWRITEBYTECODE=1 "$out/venv/bin/componentize-py" -d wit -w provider componentize -p plugins/languages/python typeform -o "$out/typeform-py.wasm"

"$hookgate" plugin test --runtimes "$out/linear-js.wasm" --vectors plugins/languages/javascript/vectors.json
"$hookgate" plugin test --runtimes "$out/typeform-py.wasm" --vectors plugins/languages/python/vectors.json
"$hookgate" plugin bench "$target/plugins/github.wasm"

# Skipped in CI: compiling a component with its runtime takes most of a minute, and timings on a busy machine are
# unreliable.
[ -z "${CI:-}" ] || exit 0
"$hookgate" plugin bench --runtimes "$out/linear-js.wasm" --vectors plugins/languages/javascript/vectors.json
"$hookgate" plugin bench --runtimes "$out/typeform-py.wasm" --vectors plugins/languages/python/vectors.json
