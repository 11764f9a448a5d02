#!/bin/sh
# Installs what makes components of plugins in JavaScript and Python. Does nothing that is done already.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install.sh

out=${CARGO_TARGET_DIR:-target}/languages
npm_install plugins/languages/javascript "$out" componentize-js
pip_install plugins/languages/python/requirements.txt "$out/venv" componentize-py
