#!/usr/bin/env bash
# Builds the archive and the Debian package from the debug build, checks their contents, and sends a first event to an
# application through the program unpacked in a home folder. machine.sh tests installing the package.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install.sh

command -v systemd-analyze >/dev/null 2>&1 || apt_install "which checks the units" systemd
project=$PWD programs=$(realpath "${CARGO_TARGET_DIR:-target}")/debug
work=$(mktemp -d "${TMPDIR:-/tmp}/hookgate-package.XXXXXX")
passed=0 gateway='' application=''
finish() {
    if [ -n "$gateway" ]; then kill -KILL "$gateway" 2>/dev/null || true; fi
    if [ -n "$application" ]; then kill "$application" 2>/dev/null || true; fi
    rm -rf "$work"
}
trap finish EXIT
ok() { passed=$((passed + 1)); echo "package: ok: $*"; }
wrong() { echo "package: failed: $1" >&2; shift; [ $# = 0 ] || cat "$@" >&2; printf '%d passed, 1 failed\n' "$passed"; exit 1; }
cd "$work"

# --- Version check.
# told VERSION CHANGELOG PATTERN: asserts that the output of version.sh matches the pattern.
told() {
    printf '[workspace.package]\nversion = "%s"\n' "$1" >Cargo.toml
    printf '%b' "$2" >CHANGELOG.md
    GIT_CEILING_DIRECTORIES=$(dirname "$work") "$project/infra/package/version.sh" . >said 2>&1 || echo refused >>said
    # shellcheck disable=SC2053 # The right side is a glob pattern.
    [[ $(cat said) == $3 ]] || wrong "for version $1, the output does not match: $3" CHANGELOG.md said
}
told 0.10.0 '## Unreleased\r\n\r\n## 0.10.0 (2027-01-04)\r\n- a\r\n## 0.9.0\r\n' 0.10.0
told 0.1.0 '## Unreleased\n- a\n## 0.1.0\n' 0.1.0+dev
told 0.2.0 '## Unreleased\n- a\n## 0.1.0\n' '*has version 0.2.0, but the newest in CHANGELOG.md is 0.1.0*refused'
told 0.1.0 '## 0.2.0\n## 0.1.0\n' '*has version 0.1.0, but the newest in CHANGELOG.md is 0.2.0*refused'
told 0.1.0 '## 0.1.0\n## 0.2.0\n' '*the newest first*refused'
told 0.1.0 '## 0.1.0\n## Unreleased\n' '*has the heading "## Unreleased"*refused'
ok "a version that does not match the changelog is rejected"

# --- Package contents.
"$project/infra/package/build.sh" "$programs" out
(cd out && [ "$(sha256sum --check ./*.sha256 | grep -c ': OK$')" = 2 ]) || wrong "a checksum is wrong or missing"
mkdir -p home/.local
tar --extract --file out/*.tar.gz --strip-components=1 --directory home/.local
prefix=$work/home/.local
for name in hookgate hookgate-worker; do
    for file in "bin/$name" "lib/systemd/system/$name.service" "share/man/man1/$name"{,-check}.1.gz \
        "share/bash-completion/completions/$name" "share/zsh/site-functions/_$name" \
        "share/fish/vendor_completions.d/$name.fish" "share/doc/hookgate/$name".{cdx.json,licenses.txt}; do
        [ -s "$prefix/$file" ] || wrong "the archive lacks $file"
    done
    completion=$prefix/share/bash-completion/completions/$name
    expected=replay
    [ "$name" = hookgate-worker ] || expected="repair replays"
    [ "$(bash -c '. "$1"; read -ra how < <(complete -p "$2"); COMP_WORDS=("$2" rep) COMP_CWORD=1
        "${how[-2]}" "$2" rep "$2"; printf "%s\n" "${COMPREPLY[@]}"' - "$completion" "$name" | sort | xargs)" = "$expected" ] ||
        wrong "bash does not complete \"$name rep\""
done
ok "checksums match; each program has a unit, manual pages, and completions that bash can use"

dpkg-deb --raw-extract out/*.deb deb
mv deb/usr/share/zsh/{vendor-completions,site-functions}
diff --recursive --exclude copyright deb/usr "$prefix" >said || wrong "archive and package differ" said
[ "$(dpkg-deb --field out/*.deb Version)" = "$("$project/infra/package/version.sh")" ] || wrong "the package has the wrong version"
grep -q '^Depends: libc6 (>= ' deb/DEBIAN/control || wrong "the package does not depend on the C library" deb/DEBIAN/control
ok "the Debian package contains the same files; $(grep ^Depends deb/DEBIAN/control)"

python3 - "$prefix/share/doc/hookgate" <<'PYTHON' || wrong "an SBOM or a list of licences is wrong"
import json, sys

for program, holds, lacks in [
    ("hookgate", {"wasmtime", "ring", "hookgate-stripe", "wit-bindgen", "hookgate-worker", "tokio-postgres"}, {"proptest", "cc", "serde_derive"}),
    ("hookgate-worker", {"tokio-postgres", "ring"}, {"wasmtime", "hookgate-stripe", "proptest", "cc"}),
]:
    sbom = json.load(open(f"{sys.argv[1]}/{program}.cdx.json"))
    names = {part["name"] for part in sbom["components"]}
    assert holds <= names and not lacks & names, (program, holds - names, lacks & names)
    licences = open(f"{sys.argv[1]}/{program}.licenses.txt", encoding="utf-8").read()
    for part in sbom["components"]:
        is_listed = f"\n{part['name']} {part['version']}: {part['licenses'][0]['expression']} " in licences
        assert is_listed == ("hashes" in part) != part["name"].startswith("hookgate"), part
    assert "Permission is hereby granted" in licences
PYTHON
ok "SBOMs and licences list the linked crates and no build tools"

# --- The systemd units. systemd-analyze requires the programs to exist, so ExecStart is pointed at the unpacked
# archive.
for name in hookgate hookgate-worker; do
    sed "s|^ExecStart=|&$prefix/bin/|" "$prefix/lib/systemd/system/$name.service" >"$name.service"
    systemd-analyze verify --man=no --recursive-errors=no "./$name.service" >said 2>&1 && ! grep -q hookgate said ||
        wrong "systemd reports a problem in $name.service" said
    systemd-analyze security --offline=yes --threshold=20 "./$name.service" >said 2>&1 || wrong "$name.service is not sufficiently sandboxed" said
    grep -q '^ExecReload=' "$name.service" || wrong "$name.service cannot be reloaded"
    ok "systemd-analyze verifies $name.service; $(grep -o 'exposure level.*: [0-9.]*' said) of 10"
done

# --- First event from a home folder.
cd home
export PATH=$prefix/bin:$PATH
touch served log
# await PATTERN FILE PROCESS FAILURE: waits until the running process has written a matching line to the file.
await() {
    local deadline=$((SECONDS + 60))
    until grep -qs "$1" "$2"; do
        [ $SECONDS -lt $deadline ] && kill -0 "$3" || wrong "$4" log received
        sleep 0.05
    done
}
python3 "$project/infra/package/application.py" port app.key >received 2>&1 &
application=$!
await . port "$application" "the application does not start"
hookgate init --to "http://127.0.0.1:$(cat port)/hooks" >/dev/null
sed -i 's/:\(8080\|8081\|8082\)"/:0"/' hookgate.toml
hookgate serve >served 2>log &
gateway=$!
await '^ready: .* admin ' served "$gateway" "the gateway does not become ready"
read -r _ _ url _ <served
hookgate send --to "$url" >said 2>&1 && grep -q '^202' said || wrong "the first delivery is not accepted" said log
await '^got /acme/github$' received "$gateway" "the event does not reach the application"
kill "$gateway" && wait "$gateway" || wrong "the gateway does not exit cleanly" log
gateway=
ok "from the archive in a home folder, the first event reaches the application, signed"
printf '%d passed, 0 failed\n' "$passed"
