#!/usr/bin/env bash
# machine.sh PACKAGE.deb ARCHIVE.tar.gz
#
# Boots a minimal Debian container with an isolated network, and runs inside.sh there to test the packages. Requires
# root.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
. "$here/../../scripts/install.sh"

[ $# = 2 ] && [ -f "$1" ] && [ -f "$2" ] || fail "usage: machine.sh PACKAGE.deb ARCHIVE.tar.gz; \`make package\` writes them"
[ "$(id -u)" = 0 ] || fail "this boots a container: run it as root"
command -v debootstrap >/dev/null 2>&1 || apt_install "which installs a minimal Debian system" debootstrap
command -v systemd-nspawn >/dev/null 2>&1 || apt_install "which boots the Debian container" systemd-container

machine=$(mktemp -d /var/tmp/hookgate-machine.XXXXXX)
trap 'rm -rf --one-file-system "$machine"' EXIT
chmod 0755 "$machine"
echo "machine: installing Debian 12 with systemd, certificates and nothing else, which takes a minute"
try "Debian (debootstrap)" debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,ca-certificates bookworm "$machine"

# The Debian installer normally writes this file, but debootstrap does not.
echo '127.0.0.1 localhost' >"$machine/etc/hosts"
install -m 0644 "$1" "$machine/opt/hookgate.deb"
install -m 0644 "$2" "$machine/opt/hookgate.tar.gz"
install -m 0755 "$here/inside.sh" "$machine/opt"
cp -r "$here/../../tests/compatibility/2cf7a97/file/parking" "$machine/opt"
cat >"$machine/etc/systemd/system/inside.service" <<'UNIT'
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff

[Service]
Type=oneshot
TimeoutStartSec=5min
ExecStart=/opt/inside.sh
StandardOutput=append:/opt/said
UNIT
echo "machine: booting the container"
systemd-nspawn --quiet --register=no --keep-unit --private-network --console=pipe --directory "$machine" \
    --boot systemd.unit=inside.service </dev/null >"$machine/opt/console" 2>&1 || true
cat "$machine/opt/said" || fail "the container did not boot: $(tail -n 5 "$machine/opt/console")"
grep -q ' passed, 0 failed$' "$machine/opt/said"
