#!/bin/sh
# Installs what the checks of infra/ need beside terraform: a policy scanner and the schemas of Kubernetes, in a virtual
# environment beside what cargo builds; and what starts the image and looks at it. Does nothing that is done already.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install.sh

command -v bwrap >/dev/null 2>&1 || apt_install "which starts the image without a container engine" bubblewrap
command -v openssl >/dev/null 2>&1 || apt_install "which makes a certificate for the image's test" openssl
command -v ps >/dev/null 2>&1 || apt_install "which finds the image's process" procps
# Little of the scanner is ever imported, and compiling all of it takes most of the time.
pip_install infra/tests/requirements.txt "${CARGO_TARGET_DIR:-target}/infra" "the policy scanner and the schemas of Kubernetes" \
    --no-compile
