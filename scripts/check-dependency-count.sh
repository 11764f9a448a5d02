#!/usr/bin/env bash
# Checks that the number of third-party crates that each package depends on stays within a budget, because every crate must be
# built, reviewed and trusted. If a new dependency needs a higher budget, raise the number here and note the reason.
set -euo pipefail
cd "$(dirname "$0")/.."

crates() { cargo tree --locked --edges normal --prefix none --format '{p}' -p "$1" | sed '/^hookgate/d; s/ (.*//' | sort -u; }

# Forward proxies need hyper-util's matcher, which brings ipnet and base64.
# Profiles with SSO need aws-sdk-sso, aws-sdk-ssooidc and sha1. In the consumer, sha1 also brings five small crates of an
# older RustCrypto release, which the gateway already links.
# The history adds lz4_flex, and rusqlite with six dependencies. In the consumer it also adds zstd with two
# dependencies, which the gateway already links.
# The management API adds axum, utoipa and their dependencies. rpds is in the consumer too.
# The console adds maud with two dependencies for its macro.
# S3 adds object_store, with chrono, quick-xml and parking_lot. Reading certificates adds x509-parser, with nom and its ASN.1 crates.
# Tracing adds the OpenTelemetry SDK and exporter, with prost, rand and gzip. The gateway adds instant-acme, rcgen and proxy-header.
# Templates add MiniJinja, and Kafka adds kafka-protocol. For templates, the consumer also gets the gateway's Brotli and multipart decoders.
# Methods and dates in templates add minijinja-contrib, jiff and jiff-core, and their compiled code adds self_cell.
# The program uses mimalloc.
# The `hookgate` program includes the worker, and therefore its PostgreSQL client.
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
