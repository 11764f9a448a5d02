#!/usr/bin/env bash
# Records the Terraform states of a release, with the oldest supported provider. See tests/compatibility/README.md.
#
#   record-states.sh RELEASE    RELEASE names a directory in tests/compatibility
set -euo pipefail
cd "$(dirname "$0")/../.."
. infra/tests/lib.sh
[ $# = 1 ] || fail "usage: record-states.sh RELEASE"
. infra/tests/emulator.sh

export AWS_ENDPOINT_URL=$endpoint
use_provider "${providers[0]}"
"$target/venv/bin/python" -B infra/tests/record_states.py "tests/compatibility/$1/terraform" "$work"
