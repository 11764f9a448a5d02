#!/bin/sh
# Checks the GitHub Actions workflows with actionlint.
set -eu
cd "$(dirname "$0")/.."
. scripts/install.sh

tools=${CARGO_TARGET_DIR:-target}/actionlint
conda_install actionlint 1.7.12 h8bc977c_0 1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209 \
    "$tools" actionlint "which checks the workflows"

# actionlint would also run shellcheck and pyflakes where they are installed, so its result would depend on the machine.
PATH=$tools/bin:$PATH actionlint -shellcheck= -pyflakes= .github/workflows/*.yml
echo "the workflows are valid"
