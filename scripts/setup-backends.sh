#!/bin/sh
# Installs what the tests need in addition to cargo: the backend servers and the packages that the example consumers
# and the test applications use. Skips anything that is already installed, and prints each step.
set -eu
cd "$(dirname "$0")/.."
. scripts/install.sh

target=${CARGO_TARGET_DIR:-target}
command -v redis-server >/dev/null 2>&1 || apt_install "which the tests use as a claim store" redis-server
ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || command -v initdb >/dev/null 2>&1 ||
    apt_install "which the tests use as a database" postgresql
PATH=$PATH:/usr/sbin command -v pgbouncer >/dev/null 2>&1 || apt_install "which the tests use as a connection pooler" pgbouncer
command -v git >/dev/null 2>&1 || apt_install "which the tests of the CI scripts use" git
command -v curl >/dev/null 2>&1 || apt_install "which the test of the onboarding guide uses" curl
command -v openssl >/dev/null 2>&1 || apt_install "which the test of the onboarding guide uses" openssl
pip_install tests/requirements.txt "$target/venv" "the AWS emulator, DuckDB and the Python example consumer's dependencies"
npm_install docs/guides/consumers "$target/node" "the TypeScript example consumer's dependencies"
pip_install tests/applications/requirements.txt "$target/applications/venv" "the Python test application's libraries"
npm_install tests/applications "$target/applications" "the JavaScript test application's libraries"
pip_install tests/management/requirements.txt "$target/management/venv" "the OpenAPI tools that test the management API"
[ -n "${CHROMIUM:-}" ] || command -v chromium >/dev/null 2>&1 || apt_install "in which the console is tested" chromium
npm_install tests/console "$target/console" "the browser driver and the accessibility checker"
