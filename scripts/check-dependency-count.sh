#!/usr/bin/env bash
# Checks that the number of third-party crates that each package depends on stays within a budget, because every crate must be
# built, reviewed and trusted. If a new dependency needs a higher budget, raise the number here, and give the reason in
# the commit message.
set -euo pipefail
cd "$(dirname "$0")/.."

crates() { cargo tree --locked --edges normal --prefix none --format '{p}' -p "$1" | sed '/^hookgate/d; s/ (.*//' | sort -u; }

is_over=0
while read -r package budget; do
    count=$(crates "$package" | wc -l)
    echo "$package depends on $count crates (budget: $budget)"
    if [ "$count" -gt "$budget" ]; then
        is_over=1
        echo "hint: \`cargo tree --edges normal -p $package --invert CRATE\` shows why CRATE is a dependency"
    fi
done <<'BUDGETS'
hookgate 402
hookgate-consumer 286
hookgate-freshness 107
hookgate-message 25
BUDGETS
exit "$is_over"
