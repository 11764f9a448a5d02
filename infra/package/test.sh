#!/usr/bin/env bash
# Builds the archive and the Debian package from the debug build, checks their contents, sends a first event to an
# application through the program unpacked in a home folder, and runs the upgrade scripts. machine.sh tests installing
# the package.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install.sh

command -v systemd-analyze >/dev/null 2>&1 || apt_install "which checks the units" systemd
command -v bwrap >/dev/null 2>&1 || apt_install "which isolates the upgrade scripts" bubblewrap
project=$PWD build=$(realpath "${CARGO_TARGET_DIR:-target}")/debug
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
"$project/infra/package/build.sh" "$build" out
(cd out && [ "$(sha256sum --check ./*.sha256 | grep -c ': OK$')" = 2 ]) || wrong "a checksum is wrong or missing"
mkdir -p home/.local
tar --extract --file out/*.tar.gz --strip-components=1 --directory home/.local
prefix=$work/home/.local
for file in bin/hookgate lib/systemd/system/hookgate.service share/man/man1/hookgate{,-check,-relay}.1.gz \
    share/bash-completion/completions/hookgate share/zsh/site-functions/_hookgate \
    share/fish/vendor_completions.d/hookgate.fish share/doc/hookgate/hookgate.{cdx.json,licenses.txt}; do
    [ -s "$prefix/$file" ] || wrong "the archive lacks $file"
done
# completions WORD: prints the commands that bash offers for the word.
completions() {
    bash -c '. "$1"; read -ra how < <(complete -p hookgate); COMP_WORDS=(hookgate "$2") COMP_CWORD=1
        "${how[-2]}" hookgate "$2" hookgate; printf "%s\n" "${COMPREPLY[@]}"' - "$prefix/share/bash-completion/completions/hookgate" "$1" |
        sort | xargs
}
[ "$(completions rep)" = "repair replays" ] && [ "$(completions rel)" = relay ] || wrong "bash does not complete the commands"
ok "checksums match; the program has a unit, manual pages, and completions that bash can use"

dpkg-deb --raw-extract out/*.deb deb
mv deb/usr/share/zsh/{vendor-completions,site-functions}
diff --recursive --exclude copyright deb/usr "$prefix" >said || wrong "archive and package differ" said
[ "$(dpkg-deb --field out/*.deb Version)" = "$("$project/infra/package/version.sh")" ] || wrong "the package has the wrong version"
grep -q '^Depends: libc6 (>= ' deb/DEBIAN/control || wrong "the package does not depend on the C library" deb/DEBIAN/control
ok "the Debian package contains the same files; $(grep ^Depends deb/DEBIAN/control)"

python3 - "$prefix/share/doc/hookgate" <<'PYTHON' || wrong "the SBOM or the list of licences is wrong"
import json, sys

holds = {"wasmtime", "ring", "hookgate-stripe", "wit-bindgen", "hookgate-worker", "tokio-postgres"}
lacks = {"proptest", "cc", "serde_derive"}
sbom = json.load(open(f"{sys.argv[1]}/hookgate.cdx.json"))
names = {part["name"] for part in sbom["components"]}
assert holds <= names and not lacks & names, (holds - names, lacks & names)
licences = open(f"{sys.argv[1]}/hookgate.licenses.txt", encoding="utf-8").read()
for part in sbom["components"]:
    is_listed = f"\n{part['name']} {part['version']}: {part['licenses'][0]['expression']} " in licences
    assert is_listed == ("hashes" in part) != part["name"].startswith("hookgate"), part
assert "Permission is hereby granted" in licences
PYTHON
ok "the SBOM and the licences list the linked crates and no build tools"

# --- The systemd unit. systemd-analyze requires the program to exist, so ExecStart is pointed at the unpacked archive.
sed "s|^ExecStart=|&$prefix/bin/|" "$prefix/lib/systemd/system/hookgate.service" >hookgate.service
systemd-analyze verify --man=no --recursive-errors=no ./hookgate.service >said 2>&1 && ! grep -q hookgate said ||
    wrong "systemd reports a problem in hookgate.service" said
systemd-analyze security --offline=yes --threshold=20 ./hookgate.service >said 2>&1 || wrong "hookgate.service is not sufficiently sandboxed" said
grep -q '^ExecReload=' hookgate.service || wrong "hookgate.service cannot be reloaded"
ok "systemd-analyze verifies hookgate.service; $(grep -o 'exposure level.*: [0-9.]*' said) of 10"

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

# --- Upgrades of a machine that ran the service hookgate-worker. The scripts see their own /etc, /var/lib and /run, and
# a systemctl that records its arguments.
cd "$work"
root=$work/root old=/var/lib/hookgate-worker new=/var/lib/hookgate/parking
mkdir mocks
printf '#!/bin/sh\necho "$*" >>/run/calls\n[ "$1" != is-active ] || echo active\n' >mocks/systemctl
chmod +x mocks/systemctl
# Only root can give files to another user. For anyone else, all users of the sandbox are the same.
if [ "$(id -u)" = 0 ]; then uid=65532 as_root=(--cap-add ALL); else uid=0 as_root=(--unshare-user --uid 0 --gid 0); fi
mounts=()
on_machine() {
    bwrap "${as_root[@]}" --die-with-parent --ro-bind / / --dev /dev --proc /proc --bind "$work" "$work" \
        --bind "$root/etc" /etc --bind "$root/lib" /var/lib --bind "$root/run" /run "${mounts[@]}" \
        --tmpfs /usr/libexec --symlink "$prefix/libexec/hookgate" /usr/libexec/hookgate --setenv PATH "$work/mocks:$PATH" "$@"
}
# old_machine RELEASE [SETTING...]: creates a machine with a parking file of that release. The settings go into
# hookgate.toml, which otherwise has no [parking], as in 0.2.0.
old_machine() {
    fixture=$project/tests/compatibility/$1/file/parking
    shift
    rm -rf "$root"
    mkdir -p "$root"/{etc/hookgate,etc/systemd/system/multi-user.target.wants,lib/hookgate,run/systemd/system}
    printf 'root:x:0:0:::\nhookgate:x:%s:%s:::\n' "$uid" "$uid" >"$root/etc/passwd"
    printf 'root:x:0:\nhookgate:x:%s:\n' "$uid" >"$root/etc/group"
    cp -r "$fixture" "$root/lib/hookgate-worker"
    echo '{}' >"$root/lib/hookgate-worker/DIRECTORY-IDS"
    printf '[parking]\npath = "%s"\n' $old >"$root/etc/hookgate/worker.toml"
    printf '%s\n' 'server = { listen = "127.0.0.1:0", drain_delay = "0s" }' 'admin.listen = "127.0.0.1:0"' \
        'store.path = "/var/lib/hookgate"' 'queue.listen = { address = "127.0.0.1:0", access_keys.worker = "file:github.key" }' \
        'tenants.acme.sources.github = { plugin = "github", secrets.secret = ["file:github.key"] }' "$@" >"$root/etc/hookgate/hookgate.toml"
    cp home/github.key "$root/etc/hookgate"
    touch "$root"/run/hookgate{,-worker}.was-running "$root/etc/systemd/system/multi-user.target.wants/hookgate-worker.service"
}
# upgrade STATUS TEXT: asserts the exit code and the output of postinst, and that it starts the gateway.
upgrade() {
    local status=0
    touch "$root/run/hookgate.was-running"
    on_machine deb/DEBIAN/postinst configure 0.4.0 >said 2>&1 || status=$?
    [ $status = "$1" ] && grep -q -- "$2" said || wrong "the upgrade must exit with $1, not $status, and print: $2" said
    [ "$(tail -n 1 "$root/run/calls")" = "start hookgate.service" ] || wrong "the gateway is not restarted" said
}
# has_file DIRECTORY: asserts that the directory has the old parking file, unchanged.
has_file() { on_machine cmp "$fixture/parking.redb" "$1/parking.redb" || wrong "$1 lacks the old parking file" said; }
# is_adopted [DIRECTORY]: asserts that the store has moved, and that hookgate.toml leads to its keys.
is_adopted() {
    local directory=${1:-$new}
    has_file "$directory"
    has_file $old
    on_machine test -L $old -a -s "$directory/DIRECTORY-IDS" -a ! -e $old.moved -a ! -e "$directory.incomplete" || wrong "the move is incomplete" said
    [ -z "$(on_machine find "$directory" ! -uid $uid)" ] || wrong "the store does not belong to hookgate"
    on_machine hookgate parked list --config /etc/hookgate/hookgate.toml >listed 2>&1 && grep -q 'acme.orders.parked' listed ||
        wrong "the old keys are not listed" listed
}

for release in af32e6d 75e5b73 2cf7a97; do
    old_machine $release
    upgrade 0 'NOTHING IS DELIVERED'
    grep -qx 'stop hookgate-worker.service' "$root/run/calls" && [ -z "$(find "$root" -name 'hookgate-worker.*')" ] ||
        wrong "the old service is not stopped and disabled" "$root/run/calls"
    upgrade 0 'NOTHING IS DELIVERED'
    is_adopted
done
: >served
on_machine hookgate serve --config /etc/hookgate/hookgate.toml >served 2>log &
gateway=$!
await '^ready: .* admin ' served "$gateway" "the upgraded gateway does not become ready"
read -r _ _ url _ <served
on_machine hookgate send --config /etc/hookgate/hookgate.toml --to "$url" >said 2>&1 && grep -q '^202' said ||
    wrong "the upgraded gateway does not accept a delivery" said log
# The gateway is the child of bwrap, which is the child of a subshell.
kill "$(pgrep --parent "$(pgrep --parent "$gateway")")" && wait "$gateway" || wrong "the upgraded gateway does not exit cleanly" log
gateway=
ok "an upgrade stops and disables hookgate-worker, adopts the parking file of each release, and the gateway accepts deliveries"

for path in $new $old /var/lib/hookgate/other; do
    old_machine 2cf7a97 '[parking]' '# path = "unused"' "path = '$path' # a comment"
    upgrade 0 'moved the parking store'
    is_adopted "${path/$old/$new}"
done
ok "the parking file moves to the directory that hookgate.toml names"

# The stub kills the script before its Nth call of a command that changes a file. /var/lib/hookgate is a separate mount,
# so that the files are copied instead of linked.
mkdir interrupting
printf '#!/bin/sh\necho >>/run/steps\n[ "$(wc -l </run/steps)" != "$STEP" ] || exec kill -KILL $PPID\nPATH=${PATH#*:} exec "${0##*/}" "$@"\n' |
    tee interrupting/{chown,cp,ln,mv,rm} >/dev/null
chmod +x interrupting/*
mounts=(--bind "$root/lib/hookgate" /var/lib/hookgate)
for ((step = 1; ; step++)); do
    old_machine 2cf7a97
    on_machine env STEP=$step PATH="$work/interrupting:$work/mocks:$PATH" /usr/libexec/hookgate/setup >said 2>&1 || true
    [ "$(wc -l <"$root/run/steps")" -ge $step ] || break
    on_machine /usr/libexec/hookgate/setup >said 2>&1 || wrong "setup fails after an interruption at step $step" said
    is_adopted
done
mounts=()
[ $step -gt 8 ] || wrong "setup was interrupted only $((step - 1)) times" said
ok "setup completes the move after an interruption at each of its $((step - 1)) steps"

old_machine 2cf7a97
cp -r "$project/tests/compatibility/75e5b73/file/parking" "$root/lib/hookgate"
upgrade 1 'two cannot be merged'
upgrade 1 'two cannot be merged'
has_file $old
cmp "$project/tests/compatibility/75e5b73/file/parking/parking.redb" "$root/lib/hookgate/parking/parking.redb" || wrong "the other file has changed"
mv "$root"/lib/hookgate/parking{,.drained}
upgrade 0 'moved the parking store'
is_adopted
for setting in 'parking = { table = "parking" }' 'queue.database = "main"'; do
    old_machine 2cf7a97 "$setting"
    upgrade 1 'has a shared parking store'
    has_file $old
    [ ! -e "$root/lib/hookgate/parking" ] || wrong "the file was moved to where it would prevent the gateway's start"
done
old_machine 2cf7a97
ln -s $old "$root/lib/hookgate/parking"
upgrade 1 'leads into the same directory'
has_file $old
old_machine 2cf7a97
{ flock 3 && upgrade 1 'a process has it open'; } 3<"$root/lib/hookgate-worker/parking.redb"
has_file $old
old_machine 2cf7a97
mv "$root"/lib/{hookgate-worker,elsewhere}
echo 'parking.path = "/var/lib/elsewhere"' >"$root/etc/hookgate/worker.toml"
upgrade 1 'does not use /var/lib/elsewhere/parking.redb'
has_file /var/lib/elsewhere
echo 'parking.path = "/var/lib/elsewhere"' >>"$root/etc/hookgate/hookgate.toml"
upgrade 0 'NOTHING IS DELIVERED'
ok "a parking file that cannot be adopted is kept, and fails the upgrade until that is resolved; the gateway is restarted"

old_machine 2cf7a97
rm "$root"/lib/hookgate-worker/*
echo 'parking.table = "parking"' >"$root/etc/hookgate/worker.toml"
upgrade 0 'Copy \[parking\] if it names a table'
[ -z "$(find "$root" -name parking -o -name hookgate-worker)" ] || wrong "a worker with a shared store leaves a parking directory"
ok "an empty directory is removed, and no parking file replaces a shared store"

old_machine 2cf7a97
rm "$root"/run/hookgate.was-running "$root/etc/hookgate/hookgate.toml"
touch "$prefix"/{bin/hookgate-worker,lib/systemd/system/hookgate-worker.service}
on_machine deb/DEBIAN/postinst configure 0.4.0 >said 2>&1 && grep -q -- '--role worker' said || wrong "a machine with only a worker is not upgraded" said
! grep '^start' "$root/run/calls" && [ ! -e "$root/etc/hookgate/hookgate.toml" ] || wrong "a machine with only a worker gets a gateway"
[ -z "$(find "$prefix" -name 'hookgate-worker*')" ] || wrong "files of the earlier archive remain"
on_machine /usr/libexec/hookgate/setup >said 2>&1 || wrong "setup fails" said
is_adopted
on_machine deb/DEBIAN/postrm purge >said 2>&1 && [ ! -e "$root/etc/hookgate" ] && [ -s "$root/lib/hookgate/parking/parking.redb" ] ||
    wrong "a purge left the configuration, or deleted the data" said
ok "on a machine with only a worker, the file is adopted and no gateway starts; a purge keeps the file"
printf '%d passed, 0 failed\n' "$passed"
