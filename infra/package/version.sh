#!/usr/bin/env bash
# Checks that CHANGELOG.md and Cargo.toml have the same version, and prints the package version. If the changelog has
# unreleased changes, the commit is appended so that each build counts as an upgrade of the previous one.
#
#   version.sh [CHECKOUT]
set -euo pipefail
cd "${1:-$(dirname "$0")/../..}"
fail() { printf 'version: %s\n' "$*" >&2; exit 1; }

changes=$(tr -d '\r' <CHANGELOG.md)
version=$(tr -d '\r' <Cargo.toml | sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"$/\1/p')
# A date may follow the version.
releases=$(awk '$1 == "##" && !(++headings == 1 && tolower($2) == "unreleased") { print $2 }' <<<"$changes")
if odd=$(grep -m1 -vE '^[0-9]+\.[0-9]+\.[0-9]+$' <<<"$releases"); then
    fail "CHANGELOG.md has the heading \"## $odd\": write \"## Unreleased\" first, then versions such as \"## $version\""
fi
[ "$releases" = "$(sort -ruV <<<"$releases")" ] || fail "CHANGELOG.md must list each version once, the newest first"
newest=${releases%%$'\n'*}
[ "$newest" = "$version" ] || fail "Cargo.toml has version $version, but the newest in CHANGELOG.md is $newest: make them equal"

if [ -z "$(awk '$1 == "##" { within = tolower($2) == "unreleased"; next } within && NF' <<<"$changes")" ]; then
    echo "$version"
elif commit=$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd.%h 2>/dev/null); then
    echo "$version+git$commit"
else
    echo "$version+dev"
fi
