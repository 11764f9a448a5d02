#!/usr/bin/env bash
# How many crates each program stands on, held to a budget: every one is to be built, read and trusted. A new dependency
# that needs more raises the figure here, where the reason is seen beside it.
set -euo pipefail
cd "$(dirname "$0")/.."

crates() { cargo tree --locked --edges normal --prefix none --format '{p}' -p "$1" | sed 's/ (.*//' | sort -u; }

is_over=0
while read -r package budget; do
    count=$(crates "$package" | wc -l)
    echo "$package stands on $((count - 1)) crates (budget: $budget)"
    if [ "$((count - 1))" -gt "$budget" ]; then
        is_over=1
        echo "hint: \`cargo tree --edges normal -p $package --invert CRATE\` tells what brings a crate in"
    fi
done <<'BUDGETS'
hookgate 318
hookgate-consumer 209
hookgate-freshness 107
hookgate-message 25
BUDGETS
exit "$is_over"
