#!/bin/sh
# Installs what the tests need in addition to cargo: the backend servers and the packages that the example consumers
# use. Skips anything that is already installed, and prints each step.
set -eu
cd "$(dirname "$0")/.."
. scripts/install.sh

target=${CARGO_TARGET_DIR:-target}
command -v redis-server >/dev/null 2>&1 || apt_install "the claim store that tests run against" redis-server
ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || command -v initdb >/dev/null 2>&1 ||
    apt_install "the database that tests run against" postgresql
PATH=$PATH:/usr/sbin command -v pgbouncer >/dev/null 2>&1 || apt_install "the pooler that tests run through" pgbouncer
command -v git >/dev/null 2>&1 || apt_install "which the tests of the CI scripts use" git
pip_install tests/requirements.txt "$target/venv" "the stand-in for AWS, DuckDB, and what consumers in Python use"
npm_install docs/guides/consumers "$target/node" "what consumers in TypeScript use"
