#!/usr/bin/env bash
# Runs inside the minimal Debian container that machine.sh boots. Tests the package from installation to purge, the
# upgrade of an installation with the service hookgate-worker, and then the archive.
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
# is STATE [UNIT]
is() { [ "$(systemctl is-active "${2:-hookgate}")" = "$1" ] || wrong "${2:-hookgate} is not $1"; }
cannot() { ! runuser -u "$1" -- test "$2" "$3" || wrong "$1 has $2 of $3"; }
# start_application: starts or restarts the application with the secret in app.key. The application is a separate copy
# of the gateway, which verifies each request's signature.
application=http://localhost:3000/in/shop/hooks
start_application() {
    systemctl stop application 2>/dev/null || true
    install -D -t /opt/application "$(command -v hookgate)" /etc/hookgate/app.key
    cat >/opt/application/hookgate.toml <<'TOML'
server = { listen = "127.0.0.1:3000", drain_delay = "0s" }
admin.listen = "127.0.0.1:3001"
store.kind = "memory"
queue.kind = "memory"
[tenants.shop.sources.hooks]
plugin = "standard-webhooks"
secrets.secret = ["file:app.key"]
TOML
    does systemd-run --collect --unit application --service-type notify --working-directory /opt/application /opt/application/hookgate serve
}
# received COUNT: checks the number of events that the application has accepted since it started.
received() {
    local count
    exec 3<>/dev/tcp/127.0.0.1/3001
    printf 'GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3
    count=$(sed -n 's/^hookgate_deliveries_total{.*source="hooks",outcome="accepted"} //p' <&3)
    [ "${count:-0}" = "$1" ]
}
# add_destination: follows the instructions in the initial hookgate.toml.
add_destination() { sed -i "s/^#\([^ ]\)/\1/; s|http://localhost:3000/hooks|$application|" /etc/hookgate/hookgate.toml; }
# is_parked: checks that the key in the old worker's parking file is parked.
is_parked() { gateway parked list | grep acme.orders.parked; }

# --- Installation.
begun=$(now)
does dpkg --install /opt/hookgate.deb
installed=$(now)
is inactive
# Running `check` as root before the first start must not create files that the service cannot open.
does gateway check
does systemctl enable --now hookgate
does gateway send acme/github --id first
says '^202'
ok "installed in $((installed - begun)) ms; checked, started and the first delivery accepted $(($(now) - installed)) ms later"
does dpkg --verify hookgate
does systemd-analyze verify --man=no hookgate.service
[ ! -s said ] || wrong "systemd reports a problem in the unit"
[ "$(echo /etc/hookgate/*)" = "$(echo /etc/hookgate/{app.key,github.key,hookgate.toml})" ] || wrong "the initial files are not as documented"
for file in /etc/hookgate/* /var/lib/hookgate; do cannot nobody -r "$file"; done
for file in /etc/hookgate/*; do cannot hookgate -w "$file"; done
ok "systemd verifies the unit; only the service can read its files, and it cannot change them"

# --- Configuration.
does gateway status
says '^Queue: *1 waiting'
says 'delivers no events'
start_application
add_destination
sed -i 's|file:app.key|env:APP_SECRET|; s|^drain_delay = .*|drain_delay = "3s"|' /etc/hookgate/hookgate.toml
APP_SECRET=$(cat /etc/hookgate/app.key) && export APP_SECRET
(umask 077 && echo "APP_SECRET=$APP_SECRET" >/etc/hookgate/hookgate.env)
does gateway check
does systemctl restart hookgate
does systemctl reload hookgate
within received 1
is active
[ "$(stat -c %U /var/lib/hookgate/parking/parking.redb)" = hookgate ] || wrong "the parking store is not in the state directory"
[ "$(stat -c %U /var/lib/hookgate/history/catalog.sqlite)" = hookgate ] || wrong "the history is not in the state directory"
grep -qx 'directory = "/var/lib/hookgate/payloads"' /etc/hookgate/hookgate.toml || wrong "the payload store is not in the state directory"
ok "the event waits until a destination is added, and the service then delivers it, signed"

# --- Upgrade.
dpkg-deb --raw-extract /opt/hookgate.deb next
sed -i 's/^Version: .*/&.1/' next/DEBIAN/control
dpkg-deb -Znone --build next next.deb >/dev/null
before=$(sha256sum /etc/hookgate/*) program=$(stat -c %i /usr/bin/hookgate)
dpkg --install next.deb >upgrade 2>&1 &
is_draining() { ! gateway health && [ "$(systemctl is-active hookgate)" = deactivating ]; }
within is_draining
does gateway send acme/github --id during
[ "$(stat -c %i /usr/bin/hookgate)" = "$program" ] || wrong "the program was replaced before the gateway had drained"
wait $! || { cp upgrade said; wrong "the upgrade fails"; }
is active
[ "$(sha256sum /etc/hookgate/*)" = "$before" ] || wrong "the configuration has changed"
does gateway send acme/github --id first
says '^200'
within received 2
ok "an upgrade drains first, keeps the configuration, the claims and an event received during the drain, and restarts the service"

# --- Removal.
does dpkg --remove hookgate
is inactive
[ "$(sha256sum /etc/hookgate/*)" = "$before" ] || wrong "a removal changes the configuration"
rm /etc/hookgate/hookgate.env
does dpkg --purge hookgate
says "kept /var/lib/hookgate:"
[ ! -e /etc/hookgate ] && [ -s /var/lib/hookgate/segments/CHECKPOINT ] || wrong "a purge left the configuration, or deleted the data"
ok "a removal keeps the configuration; a purge keeps the data"

# --- An installation with the service hookgate-worker, with the files that the package of 0.2.0 wrote.
does dpkg --install /opt/hookgate.deb
rm /etc/hookgate/*
does gateway init
sed -i -e 's|^path = "data"$|path = "/var/lib/hookgate"|' -e '/^cache = /d' /etc/hookgate/hookgate.toml
sed -i -e '/^\[api\]$/,/^$/d' -e '/^\[payloads\]$/,/^$/d' -e '/^\[history\]$/,/^$/d' /etc/hookgate/hookgate.toml
rm /etc/hookgate/{admin,encryption}.key
echo "$APP_SECRET" >/etc/hookgate/app.key
printf '[parking]\npath = "/var/lib/hookgate-worker"\n' >/etc/hookgate/worker.toml
useradd --system --user-group hookgate-worker
while read -r file owner mode; do
    chown "$owner" "/etc/hookgate/$file"
    chmod "$mode" "/etc/hookgate/$file"
done <<'FILES'
github.key root:hookgate 0640
worker.key hookgate:hookgate-worker 0440
hookgate.toml root:root 0644
app.key root:hookgate-worker 0640
worker.toml root:hookgate-worker 0640
FILES
rm -r /var/lib/hookgate/parking
does runuser -u hookgate -- hookgate stores accept-loss parking --config /etc/hookgate/hookgate.toml
# Like the old worker, this service locks its parking file.
cp -r /opt/parking /var/lib/hookgate-worker
chown -R hookgate-worker: /var/lib/hookgate-worker
cat >/usr/lib/systemd/system/hookgate-worker.service <<'UNIT'
[Service]
User=hookgate-worker
StateDirectory=hookgate-worker
StateDirectoryMode=0700
ExecStart=flock /var/lib/hookgate-worker/parking.redb sleep infinity
SuccessExitStatus=143

[Install]
WantedBy=multi-user.target
UNIT
start_application
does systemctl enable --now hookgate hookgate-worker

before=$(sha256sum /etc/hookgate/*.* && stat -c '%U:%G %a' /etc/hookgate/*.*) begun=$(now)
does dpkg --install next.deb
took=$(($(now) - begun))
says 'NOTHING IS DELIVERED'
is active
is inactive hookgate-worker
! systemctl is-enabled hookgate-worker >said 2>&1 || wrong "hookgate-worker is still enabled"
does /usr/libexec/hookgate/setup
[ "$(sha256sum /etc/hookgate/*.* && stat -c '%U:%G %a' /etc/hookgate/*.*)" = "$before" ] || wrong "the configuration has changed"
does gateway send acme/github --id waiting
says '^202'
does is_parked
ok "an upgrade removes the service hookgate-worker, adopts its parked events, restarts the gateway, and took $took ms"

echo 'nonsense' >>/etc/hookgate/hookgate.toml
! dpkg --install next.deb >said 2>&1 || wrong "the upgrade succeeded although the service failed to start"
says "hookgate failed to start"
is failed
sed -i '$d' /etc/hookgate/hookgate.toml
does dpkg --configure hookgate
is active
ok "a service that fails to restart is reported, and is started after the fix"

# --- Moving the worker's sections, as in docs/operations/upgrading.md.
does chown root:hookgate /etc/hookgate/{hookgate.toml,app.key}
does chmod 0640 /etc/hookgate/{hookgate.toml,app.key}
sed -i '/^\[queue\.listen\]/,/^access_keys/d' /etc/hookgate/hookgate.toml
cat /etc/hookgate/worker.toml - >>/etc/hookgate/hookgate.toml <<TOML
[destinations.mailer]
url = "$application"
secrets = ["file:app.key"]
allow_private = true
[[routes]]
to = ["mailer"]
TOML
does gateway check
does systemctl restart hookgate
within received 1
does is_parked
does gateway parked retry --wait --all
within received 3
does dpkg --purge hookgate
[ ! -e /etc/hookgate ] && [ -s /var/lib/hookgate/parking/parking.redb ] || wrong "a purge left the configuration, or deleted the data"
ok "with the worker's sections, the service delivers the waiting event, and retries those that hookgate-worker parked"

# --- The archive, installed system-wide.
hash -r
does tar --extract --file /opt/hookgate.tar.gz --strip-components=1 --directory /usr/local --keep-directory-symlink --no-overwrite-dir
does /usr/local/libexec/hookgate/setup
does systemctl daemon-reload
start_application
add_destination
does systemctl enable --now hookgate
does gateway send acme/github --id from-the-archive
says '^202'
within received 1
mkdir /etc/systemd/system/hookgate.service.d
printf '[Service]\n%s=CAP_NET_BIND_SERVICE\n' AmbientCapabilities CapabilityBoundingSet >/etc/systemd/system/hookgate.service.d/port.conf
sed -i 's/:8080"/:443"/' /etc/hookgate/hookgate.toml
does systemctl daemon-reload
does systemctl restart hookgate
does gateway send
says '^POST http://127.0.0.1:443/'
does systemctl disable --now hookgate
ok "the archive in /usr/local delivers with the same unit and the existing data, and can bind port 443 when given the capability"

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
