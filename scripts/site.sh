#!/bin/sh
# Builds the manual as a searchable site with mdBook.
set -eu
cd "$(dirname "$0")/.."
. scripts/install.sh

target=${CARGO_TARGET_DIR:-target}
conda_install mdbook 0.5.2 hb17b654_0 2657d098213214b835a905e8fadb4e07420e74743462e3fa8951c5b7cc6e1947 \
    "$target/mdbook" mdbook "which builds the manual's site"

rm -rf "$target/manual"
scripts/stage_site.py "$target/manual/src"
cp docs/book.toml "$target/manual"
PATH=$target/mdbook/bin:$PATH mdbook build "$target/manual"
echo "open $target/manual/site/index.html"
