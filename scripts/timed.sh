#!/usr/bin/env bash
# Runs a build command. First prints what is being built, and how long that took last time or may take.
#
#   scripts/timed.sh WHAT TYPICAL COMMAND...
set -euo pipefail

what=$1 typical=$2
shift 2
times=${CARGO_TARGET_DIR:-target}/times
mkdir -p "$times"
file=$times/${what// /-}
if [ -s "$file" ]; then
    echo "building $what (the previous build took $(cat "$file"))"
else
    echo "building $what (the first build takes $typical on two cores)"
fi
. "$(dirname "$0")/huge-pages.sh"
begun=$SECONDS
"$@" || {
    code=$?
    # Check for a full disk here, because compilers and linkers report it in many different ways or not at all.
    free=$(df -Pk "${file%/times/*}" 2>/dev/null | awk 'NR == 2 { print int($4 / 1024) }')
    if [ "${free:-1000}" -lt 1000 ]; then
        echo "building $what failed: the disk has only $free MB free; a full build needs 15 GB (\`make clean\` deletes the previous build)" >&2
    fi
    exit "$code"
}
took=$((SECONDS - begun))
# Do not record very short runs. An up-to-date build says nothing about how long a real build takes.
[ "$took" -lt 5 ] || printf '%d min %02d s\n' $((took / 60)) $((took % 60)) >"$file"
