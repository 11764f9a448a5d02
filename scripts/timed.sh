#!/usr/bin/env bash
# Runs a command that builds something, and says what, how long that took last time, or takes typically.
#
#   scripts/timed.sh WHAT TYPICAL COMMAND...
set -euo pipefail

what=$1 typical=$2
shift 2
times=${CARGO_TARGET_DIR:-target}/times
mkdir -p "$times"
file=$times/${what// /-}
if [ -s "$file" ]; then
    echo "building $what (last time: $(cat "$file"))"
else
    echo "building $what (typically $typical on two cores, the first time)"
fi
begun=$SECONDS
"$@" || {
    code=$?
    # Compilers and linkers say this in many ways, or die without a word.
    free=$(df -Pk "${file%/times/*}" 2>/dev/null | awk 'NR == 2 { print int($4 / 1024) }')
    if [ "${free:-1000}" -lt 1000 ]; then
        echo "building $what failed: its disk has $free MB left; a whole build takes 15 GB (\`make clean\` frees an old one)" >&2
    fi
    exit "$code"
}
took=$((SECONDS - begun))
# What was built before says nothing of how long building takes.
[ "$took" -lt 5 ] || printf '%d min %02d s\n' $((took / 60)) $((took % 60)) >"$file"
