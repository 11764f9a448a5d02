#!/usr/bin/env bash
# Runs ruff on the Python files that ruff.toml does not exclude, and mypy on those of them that are not tests.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/install.sh

tools=${CARGO_TARGET_DIR:-target}/python-lint
pip_install scripts/requirements.txt "$tools" "ruff and mypy" --no-compile

"$tools/bin/ruff" format --check
"$tools/bin/ruff" check
mapfile -t typed < <("$tools/bin/ruff" check --show-files | sed "s|^$(pwd -P)/||" | grep -vE '(^|/)tests/')
"$tools/bin/mypy" --strict --python-version 3.11 --cache-dir "$tools/cache" "${typed[@]}"
