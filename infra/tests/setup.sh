#!/bin/sh
# Installs the tools, other than Terraform, that the checks of infra/ need. The policy scanner and the Kubernetes
# schemas go into a virtual environment in Cargo's target directory. The tools that start and inspect the image come
# from apt. Anything that is already installed is skipped.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install.sh

command -v bwrap >/dev/null 2>&1 || apt_install "which starts the image without a container engine" bubblewrap
command -v openssl >/dev/null 2>&1 || apt_install "which creates a certificate for the image's test" openssl
command -v ps >/dev/null 2>&1 || apt_install "which finds the image's process" procps
# Skips bytecode compilation, which would take most of the time although little of the scanner is ever imported.
pip_install infra/tests/requirements.txt "${CARGO_TARGET_DIR:-target}/infra" "the policy scanner and the schemas of Kubernetes" \
    --no-compile

# Unpacks promtool without installing its package, which would set up a Prometheus server.
promtool=${CARGO_TARGET_DIR:-target}/promtool
if ! command -v promtool >/dev/null 2>&1 && [ ! -x "$promtool/usr/bin/promtool" ]; then
    command -v apt-get >/dev/null 2>&1 || fail "install promtool, which is part of Prometheus, then try again"
    say "installing promtool, which checks the alert rules and the dashboard's queries"
    rm -rf "$promtool"
    mkdir -p "$promtool"
    cd "$promtool"
    as_root true
    try "promtool (apt-get)" as_root apt-get update -qq
    # Newer releases of Debian have a separate package.
    try "promtool (apt-get)" sh -c 'apt-get download promtool || apt-get download prometheus'
    dpkg-deb --fsys-tarfile ./*.deb | tar -x ./usr/bin/promtool
    rm ./*.deb
fi
