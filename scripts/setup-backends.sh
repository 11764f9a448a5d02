#!/bin/sh
# Installs what the tests need in addition to cargo: the backend servers and the packages that the example consumers
# and the test applications use. Skips anything that is already installed, and prints each step.
set -eu
cd "$(dirname "$0")/.."
. scripts/install.sh

target=${CARGO_TARGET_DIR:-target}

command -v redis-server >/dev/null 2>&1 || apt_install "which the tests use as a claim store" redis-server
postgres_install "which the tests use as a database"
PATH=$PATH:/usr/sbin command -v pgbouncer >/dev/null 2>&1 || apt_install "which the tests use as a connection pooler" pgbouncer
PATH=$PATH:/usr/sbin command -v nginx >/dev/null 2>&1 || apt_install "which the tests use as a reverse proxy" nginx-light
PATH=$PATH:/usr/sbin command -v haproxy >/dev/null 2>&1 || apt_install "which the tests use as a load balancer" haproxy
command -v pebble-challtestsrv >/dev/null 2>&1 || apt_install "which the tests use as an ACME server" pebble
command -v kcat >/dev/null 2>&1 || apt_install "whose library has the mock Kafka cluster of the tests" kcat
command -v git >/dev/null 2>&1 || apt_install "which the tests of the CI scripts use" git
command -v curl >/dev/null 2>&1 || apt_install "which the tests of S3 and of the onboarding guide use" curl
command -v openssl >/dev/null 2>&1 || apt_install "which the test of the onboarding guide uses" openssl
pip_install tests/requirements.txt "$target/venv" "the AWS emulator, DuckDB, the OTLP definitions and the Python example consumer's dependencies"
npm_install docs/guides/consumers "$target/node" "the TypeScript example consumer's dependencies"
pip_install tests/applications/requirements.txt "$target/applications/venv" "the Python test application's libraries"
npm_install tests/applications "$target/applications" "the JavaScript test application's libraries"
pip_install tests/management/requirements.txt "$target/management/venv" "the OpenAPI tools that test the management API"
if [ -z "${CHROMIUM:-}" ] && ! command -v chromium-headless-shell >/dev/null 2>&1; then
    # Not every distribution has the headless shell. The whole browser works too, but more slowly.
    (apt_install "in which the console is tested" chromium-headless-shell) || command -v chromium >/dev/null 2>&1
fi
npm_install tests/console "$target/console" "the browser driver and the accessibility checker"
# SeaweedFS checks the signatures of requests. Debian has no package of it.
conda_install seaweedfs 4.18 hfc2019e_0 9267bfd6eaa3b3c0fd8278f28cca98b8f63c8593b1ab02b309aad26043445288 \
    "$target/seaweedfs" weed "which the tests use as an S3 server"
