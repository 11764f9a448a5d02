#!/usr/bin/env bash
# Runs inside the minimal Debian container that machine.sh boots. Tests the package from installation to purge, and then
# the archive.
set -euo pipefail
[ "$(systemd-detect-virt --container)" = systemd-nspawn ] && [ "$0" = /opt/inside.sh ] ||
    { echo "this script installs and purges Hookgate, so run it only through machine.sh" >&2; exit 1; }
cd /tmp

passed=0
now() { echo $((${EPOCHREALTIME/./} / 1000)); }
ok() { passed=$((passed + 1)); echo "machine: ok: $*"; }
wrong() {
    echo "machine: failed: $1"
    cat said
    journalctl --no-pager --lines 30 --unit 'hookgate*'
    echo "$passed passed, 1 failed"
    exit 1
}
# does COMMAND...: asserts that the command succeeds.
does() { "$@" >said 2>&1 || wrong "$*"; }
# within COMMAND...: retries the command until it succeeds, for up to 30 s.
within() {
    local deadline=$((SECONDS + 30))
    until "$@" >said 2>&1; do
        [ $SECONDS -lt $deadline ] || wrong "$*"
        sleep 0.05
    done
}
says() { grep -q -- "$1" said || wrong "the output does not contain: $1"; }
gateway() { hookgate "$@" --config /etc/hookgate/hookgate.toml; }
worker() { hookgate-worker "$@" --config /etc/hookgate/worker.toml; }
is() { [ "$(systemctl is-active hookgate hookgate-worker | xargs)" = "$1" ] || wrong "expected these service states: $1"; }
cannot() { ! runuser -u "$1" -- test "$2" "$3" || wrong "$1 has $2 of $3"; }

# --- Installation.
begun=$(now)
does dpkg --install /opt/hookgate.deb
installed=$(now)
is "inactive inactive"
# Running `check` as root before the first start must not create files that the service cannot open.
does gateway check
does systemctl enable --now hookgate
does gateway send acme/github --id first
says '^202'
ok "installed in $((installed - begun)) ms; checked, started and the first delivery accepted $(($(now) - installed)) ms later"
does dpkg --verify hookgate
does systemd-analyze verify --man=no hookgate.service hookgate-worker.service
[ ! -s said ] || wrong "systemd reports a problem in a unit"
cannot hookgate-worker -r /etc/hookgate/github.key
cannot hookgate-worker -r /var/lib/hookgate
cannot hookgate -r /etc/hookgate/app.key
cannot hookgate -w /etc/hookgate/hookgate.toml
cannot nobody -r /etc/hookgate/worker.key
ok "systemd verifies the units; each service can read only its own secrets"

# --- Configuration. The worker delivers to a second source of the gateway, which verifies the worker's signature.
cat >>/etc/hookgate/hookgate.toml <<'TOML'
[tenants.acme.sources.app]
plugin = "standard-webhooks"
secrets.secret = ["env:APP_SECRET"]
TOML
APP_SECRET=$(cat /etc/hookgate/app.key) && export APP_SECRET
(umask 077 && echo "APP_SECRET=$APP_SECRET" >/etc/hookgate/hookgate.env)
sed -i 's|^drain_delay = .*|drain_delay = "3s"|' /etc/hookgate/hookgate.toml
sed -i 's|http://localhost:3000/hooks|http://localhost:8080/in/acme/app|; s|^to = \["app"\]|source = "github"\n&|' /etc/hookgate/worker.toml
printf '[[routes]]\nsource = "app"\nto = []\n' >>/etc/hookgate/worker.toml
does systemctl restart hookgate
does systemctl reload hookgate
does systemctl enable --now hookgate-worker
# accepted SOURCE: prints the number of deliveries accepted from that source since the gateway started.
accepted() {
    exec 3<>/dev/tcp/127.0.0.1/8081
    printf 'GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3
    sed -n "s/^hookgate_deliveries_total{.*source=\"$1\",outcome=\"accepted\"} //p" <&3
}
has_come() { [ "$(accepted app)" = 1 ]; }
within has_come
is "active active"
ok "the worker delivers the event to its destination, signed"

# --- Upgrade.
dpkg-deb --raw-extract /opt/hookgate.deb next
sed -i 's/^Version: .*/&.1/' next/DEBIAN/control
dpkg-deb -Znone --build next next.deb >/dev/null
before=$(sha256sum /etc/hookgate/*) program=$(stat -c %i /usr/bin/hookgate)
systemctl stop hookgate-worker
dpkg --install next.deb >upgrade 2>&1 &
is_draining() { ! gateway health && [ "$(systemctl is-active hookgate)" = deactivating ]; }
within is_draining
does gateway send acme/github --id during
[ "$(stat -c %i /usr/bin/hookgate)" = "$program" ] || wrong "the program was replaced before the gateway had drained"
wait $! || { cp upgrade said; wrong "the upgrade fails"; }
is "active inactive"
[ "$(sha256sum /etc/hookgate/*)" = "$before" ] || wrong "the configuration has changed"
does gateway send acme/github --id first
says '^200'
does systemctl start hookgate-worker
within has_come
ok "an upgrade drains first, keeps the configuration, the claims and an event received during the drain, and restarts only the services that were running"

begun=$(now)
does dpkg --install next.deb
is "active active"
ok "both services are running after another upgrade, which took $(($(now) - begun)) ms with 3 s of drain_delay"

echo 'nonsense' >>/etc/hookgate/worker.toml
! dpkg --install next.deb >said 2>&1 || wrong "the upgrade succeeded although the worker failed to start"
says "hookgate-worker failed to start"
is "active failed"
sed -i '$d' /etc/hookgate/worker.toml
does dpkg --configure hookgate
is "active active"
ok "a service that fails to restart is reported, and is started after the fix"

# --- Removal.
does dpkg --remove hookgate
is "inactive inactive"
[ "$(sha256sum /etc/hookgate/*)" = "$before" ] || wrong "a removal changes the configuration"
rm /etc/hookgate/hookgate.env
does dpkg --purge hookgate
says "kept /var/lib/hookgate:"
[ ! -e /etc/hookgate ] && [ -s /var/lib/hookgate/hookgate.redb ] || wrong "a purge left the configuration, or deleted the data"
ok "a removal keeps the configuration; a purge keeps the data"

# --- The archive, installed system-wide.
hash -r
does tar --extract --file /opt/hookgate.tar.gz --strip-components=1 --directory /usr/local --keep-directory-symlink --no-overwrite-dir
does /usr/local/libexec/hookgate/setup
does systemctl daemon-reload
does systemctl enable --now hookgate hookgate-worker
does gateway send acme/github --id from-the-archive
says '^202'
does worker health
mkdir /etc/systemd/system/hookgate.service.d
printf '[Service]\n%s=CAP_NET_BIND_SERVICE\n' AmbientCapabilities CapabilityBoundingSet >/etc/systemd/system/hookgate.service.d/port.conf
sed -i 's/:8080"/:443"/' /etc/hookgate/hookgate.toml
does systemctl daemon-reload
does systemctl restart hookgate
does gateway send
says '^POST http://127.0.0.1:443/'
does systemctl disable --now hookgate hookgate-worker
ok "the archive in /usr/local works with the same units and the existing data, and can bind port 443 when given the capability"

# --- The archive, installed for one user.
useradd --create-home someone
begun=$(now)
does runuser --login someone --command 'set -e
    mkdir .local hooks && tar --extract --file /opt/hookgate.tar.gz --strip-components=1 --directory .local --keep-directory-symlink --no-overwrite-dir
    cd hooks && PATH=~/.local/bin && hookgate init
    hookgate serve & trap "kill $!" EXIT
    until hookgate health; do kill -0 $!; done
    hookgate send'
says '^202'
ok "in a home folder, from unpacking to the first accepted delivery: $(($(now) - begun)) ms"
echo "$passed passed, 0 failed"
