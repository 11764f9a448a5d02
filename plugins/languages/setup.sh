#!/bin/sh
# Installs the tools that build components from JavaScript and Python plugins. Skips anything that is already installed.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install.sh

out=${CARGO_TARGET_DIR:-target}/languages
npm_install plugins/languages/javascript "$out" componentize-js
pip_install plugins/languages/python/requirements.txt "$out/venv" componentize-py
