#!/usr/bin/env bash
# Tests the image's root filesystem. Assembles it as the Dockerfile does and starts it as a container engine would: as
# an unprivileged user, with a read-only root and no capabilities, sharing only the network with the host.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=$(realpath "${CARGO_TARGET_DIR:-target}")
binary=${HOOKGATE:-$target/debug/hookgate}
say() { printf 'image: %s\n' "$*"; }
fail() { printf 'image: %s\n' "$*" >&2; exit 1; }

command -v bwrap >/dev/null 2>&1 || fail "bwrap is missing; it is needed to start the image without a container engine
hint: apt-get install bubblewrap"

work=$(mktemp -d "${TMPDIR:-/tmp}/hookgate-image.XXXXXX")
passed=0 gateway='' application=''
finish() {
    if [ -n "$gateway" ]; then kill -KILL "$gateway" 2>/dev/null || true; fi
    if [ -n "$application" ]; then kill "$application" 2>/dev/null || true; fi
    chmod -R u+w "$work" && rm -rf "$work"
}
trap finish EXIT
ok() { passed=$((passed + 1)); say "ok: $*"; }
wrong() { say "failed: $1" >&2; shift; [ $# = 0 ] || cat "$@" >&2; printf '%d passed, 1 failed\n' "$passed"; exit 1; }

image=$work/image
infra/package/tree.sh "$(dirname "$binary")" "$work/tree"
# Any certificate can replace the bundle of Amazon RDS, because this test connects to no database.
rds_bundle=tests/fixtures/sns.pem
infra/image/root.sh "$work/tree" "$image" "$rds_bundle"
chmod 0755 "$work"

# When this script runs as root, use user 65532 outside the user namespace too.
as_user=()
if [ "$(id -u)" = 0 ]; then as_user=(setpriv --reuid 65532 --regid 65532 --clear-groups); fi
secret="a secret of the image's test"
# run CONFIGURATION ARGUMENTS...: runs the program inside the image.
run() {
    local config=$1
    shift
    "${as_user[@]}" bwrap --unshare-user --unshare-pid --unshare-ipc --unshare-uts --uid 65532 --gid 65532 \
        --cap-drop ALL --die-with-parent --ro-bind "$image" / --proc /proc --dev /dev --chdir / \
        --clearenv --setenv HOOKGATE_CONFIG "$config" --setenv GITHUB_WEBHOOK_SECRET "$secret" \
        "${mounts[@]}" \
        /hookgate "$@"
}
mkdir "$work"/{gateway-secrets,worker-secrets,tls,data}
printf '%s' "$secret" >"$work/gateway-secrets/GITHUB_WEBHOOK_SECRET"
printf 'whsec_%s' "$(openssl rand -base64 32)" >"$work/worker-secrets/ORDERS_SIGNING_SECRET"
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=hooks.example.com \
    -keyout "$work/tls/tls.key" -out "$work/tls/tls.crt" 2>/dev/null
chmod -R a+rX "$work"/*-secrets "$work/tls"
[ "$(id -u)" != 0 ] || chown 65532:65532 "$work/data"
mounts=()

# --- Contents of the image.
[ -z "$(find "$image" -perm /0222)" ] || wrong "the image has writable files: $(find "$image" -perm /0222 | head -3)"
[ -z "$(find "$image" -perm /6000)" ] || wrong "a file has a set-user-id bit"
[ "$(find "$image" -type f -perm /0111 -not -path '*/lib*' | wc -l)" = 1 ] || wrong "the image contains a program other than the gateway"
[ "$(run "" providers --plugins /plugins | wc -l)" -gt 200 ] || wrong "providers are missing"
ok "the image contains only the program, its providers and its libraries; nothing is writable; $(du -sh --apparent-size "$image" | cut -f1) with the $(basename "$(dirname "$binary")") build"

cmp "$image/hookgate" "$work/tree/bin/hookgate" || wrong "hookgate differs from the packaged program"
for file in LICENSE hookgate.licenses.txt hookgate.cdx.json; do
    cmp "$image/usr/share/doc/hookgate/$file" "$work/tree/share/doc/hookgate/$file" || wrong "$file differs from the packaged file"
done
ok "the program, the licences and the SBOM match the packages"

bundle_path=$(sed -n 's/^  ca_source = .* : "\(.*\)"$/\1/p' infra/modules/history/main.tf)
cmp "$image/$bundle_path" "$rds_bundle" || wrong "the bundle of Amazon RDS is not where Terraform expects it"
ok "the image has the bundle of Amazon RDS at /$bundle_path"

infra/image/root.sh "$work/tree" "$work/without-bundle"
[ "$(diff -rq "$image" "$work/without-bundle")" = "Only in $image: $bundle_path" ] ||
    wrong "an image without the bundle of Amazon RDS differs in more or less than that file"
ok "an image can be assembled without the bundle of Amazon RDS"

grep -q '^COPY --from=build /image /$' Dockerfile && grep -q 'infra/image/root.sh /tree /image\( .*\)\?$' Dockerfile ||
    wrong "the Dockerfile does not copy the output of root.sh from /image"
[ "$(sed -n '/^FROM scratch/,$p' Dockerfile | grep -E '^(COPY|ADD|RUN)' | grep -vcE ' (/config-cache|/var/lib/hookgate|/run/hookgate) \1$')" = 1 ] ||
    wrong "the Dockerfile's final stage contains more than the output of root.sh"
ok "the Dockerfile's final stage contains only the output of root.sh"

[[ $(sed -n 's/^ARG RUST_VERSION=//p' Dockerfile) == "$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)"* ]] ||
    wrong "the Dockerfile uses a different Rust version than Cargo.toml"
ok "the Dockerfile builds with Rust $(sed -n 's/^ARG RUST_VERSION=//p' Dockerfile), as Cargo.toml states"

! grep -o -- '--mount=type=cache[^ ]*' Dockerfile | grep -v ',id=[^,]*${TARGETARCH}' ||
    wrong "builds for different architectures share a cache of the Dockerfile"
ok "each architecture has its own build caches"

# --- Startup.
run "" --version >"$work/said" 2>&1 || wrong "the gateway does not start" "$work/said"
ok "$(cat "$work/said")"

# The Dockerfile adds this mount point.
chmod u+w "$image/var/lib"
mkdir "$image/var/lib/hookgate"
mounts=(--bind "$work/data" /var/lib/hookgate --ro-bind "$work/worker-secrets" /secrets)
python3 infra/package/application.py "$work/port" "$work/worker-secrets/ORDERS_SIGNING_SECRET" >"$work/received" 2>&1 &
application=$!
# await PATTERN FILE FAILURE: waits until the application has written a matching line to the file.
await() {
    local deadline=$((SECONDS + 60))
    until grep -qs "$1" "$2"; do
        [ $SECONDS -lt $deadline ] || wrong "$3" "$work/received" "$work/log"
        sleep 0.05
    done
}
touch "$work/log"
await . "$work/port" "the application does not start"

read -r port admin < <(scripts/free_ports.py 2)
config="
[server]
listen = \"127.0.0.1:$port\"
drain_delay = \"0s\"
[admin]
listen = \"0.0.0.0:$admin\"
[plugins]
directory = \"/plugins\"
[store]
path = \"/var/lib/hookgate\"
[parking]
path = \"/var/lib/hookgate/parking\"
[payloads]
directory = \"/var/lib/hookgate/payloads\"
[tenants.acme.sources.github]
plugin = \"github\"
secrets.secret = [\"env:GITHUB_WEBHOOK_SECRET\"]
[tenants.acme.destinations.app]
url = \"http://127.0.0.1:$(cat "$work/port")/\"
secrets = [\"file:/secrets/ORDERS_SIGNING_SECRET\"]
allow_private = true
[[tenants.acme.routes]]
to = [\"app\"]
"
if run "$config" health --config env:HOOKGATE_CONFIG >"$work/said" 2>&1; then wrong "the health check passes although no gateway is running" "$work/said"; fi
run "$config" --log-format json serve --config env:HOOKGATE_CONFIG >"$work/served" 2>"$work/log" &
gateway=$!
deadline=$((SECONDS + 60))
until run "$config" health --config env:HOOKGATE_CONFIG >"$work/said" 2>&1; do
    [ $SECONDS -lt $deadline ] || wrong "the gateway does not become ready" "$work/log" "$work/said"
    kill -0 "$gateway" || wrong "the gateway has exited" "$work/log"
done
[ "$(cat "$work/said")" = ready ] || wrong "the health check did not print 'ready'" "$work/said"
ok "the health check prints: $(cat "$work/said")"

# --- Privileges of the running gateway, which is found by its executable.
inside=
for pid in $(ps -e -o pid= -o comm= | awk '$2 == "hookgate" { print $1 }'); do
    if [ "/proc/$pid/exe" -ef "$image/hookgate" ]; then inside=$pid; fi
done
[ -n "$inside" ] || wrong "the gateway's process is not found"
field() { awk -v name="$1:" '$1 == name { print $2 }' "/proc/$inside/status"; }
if [ "$(id -u)" = 0 ]; then
    [ "$(field Uid)" = 65532 ] || wrong "the gateway runs as user $(field Uid)"
fi
[ "$(field Uid)" != 0 ] || wrong "the gateway runs as root"
[ "$(field CapEff)" = 0000000000000000 ] || wrong "the gateway has capabilities: $(field CapEff)"
[ "$(field NoNewPrivs)" = 1 ] || wrong "the gateway can gain privileges"
awk '$5 == "/" { print $6 }' "/proc/$inside/mountinfo" | grep -qE '(^|,)ro(,|$)' || wrong "the root filesystem is writable" "/proc/$inside/mountinfo"
ok "user $(field Uid), no capabilities, no new privileges, read-only root"

# --- Serving deliveries.
run "$config" send acme/github --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 || wrong "a delivery was rejected" "$work/said" "$work/log"
grep -q '^202' "$work/said" || wrong "expected 202 for a new delivery" "$work/said"
run "$config" providers --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 || wrong "the gateway lists no providers" "$work/said"
ok "a delivery is accepted; the gateway lists $(($(wc -l <"$work/said") - 1)) providers"
await '^got /acme/github$' "$work/received" "the event does not reach the application"
run "$config" parked list --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 || wrong "the parked events cannot be listed" "$work/said"
[ -s "$work/data/segments/CHECKPOINT" ] && [ -s "$work/data/parking/parking.redb" ] || wrong "the queue or the parking store is not on the volume"
printf '{"note": "%2000000s"}' '' >"$work/data/large.json"
chmod a+r "$work/data/large.json"
run "$config" send acme/github --config env:HOOKGATE_CONFIG --body /var/lib/hookgate/large.json >"$work/said" 2>&1 ||
    wrong "a large delivery was rejected" "$work/said" "$work/log"
[ -d "$work/data/payloads/large" ] || wrong "the payload store is not on the volume"
ok "the same process delivers the event to the application, signed; the queue, the parking store and the payload store are on the volume"
# With the default `store.path`, the gateway must fail to start, because that path is on the root filesystem.
code=0
run "$(grep -v '^path = ' <<<"$config")" serve --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 || code=$?
[ "$code" != 0 ] && grep -qi 'read-only' "$work/said" || wrong "the gateway can write to its root filesystem" "$work/said"
ok "the gateway cannot write: $(grep -i -m1 'read-only' "$work/said")"

# --- Shutdown.
kill -TERM "$inside"
code=0
wait "$gateway" || code=$?
gateway=
[ "$code" = 0 ] || wrong "the gateway exited with code $code" "$work/log"
grep -q '"stopped"' "$work/log" || wrong "the gateway did not drain" "$work/log"
ok "the gateway exits with code 0 after SIGTERM"

# --- The configurations in the Kubernetes manifests and in compose.yaml must be valid.
# is_valid NAME CONFIGURATION ROLE
is_valid() {
    run "$2" check --offline --role "$3" --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 || wrong "check rejects the configuration of $1" "$work/said"
    # Notes are informational. Any other output is a problem.
    [ "$(grep -Ev '^env:HOOKGATE_CONFIG(:[0-9]+)?: note: ' "$work/said")" = "no problems in env:HOOKGATE_CONFIG" ] ||
        wrong "the configuration of $1 has problems" "$work/said"
    ok "$1, role $3: $(tail -n1 "$work/said")"
}
is_valid compose.yaml "$(python3 infra/image/config_of.py infra/image/compose.yaml HOOKGATE_CONFIG)" all
# Each role gets only the secrets that its pods mount.
config=$(python3 infra/image/config_of.py infra/kubernetes/config.yaml hookgate.toml)
mounts=(--ro-bind "$work/gateway-secrets" /secrets --ro-bind "$work/tls" /tls)
is_valid config.yaml "$config" gateway
mounts=(--ro-bind "$work/worker-secrets" /secrets)
# The variants with one worker have a parking file beside SQS.
run "$config" check --offline --role worker --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 &&
    grep -q '^1 problem in ' "$work/said" && grep -q 'warning: parking: the parking store is on this machine' "$work/said" ||
    wrong "check must warn of the parking file of config.yaml, and of nothing else" "$work/said"
ok "config.yaml, role worker: check warns only of the parking file"
is_valid "config.yaml with a parking table" "$(sed '/^path = "\/parking"$/d; s/^# \(table\|region\) = /\1 = /' <<<"$config")" worker

run '
[queue]
kind = "sqs"
[queue.sqs]
url = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"
[parking]
path = "/parking"
[destinations.orders]
url = "https://orders.example.com/events"
secrets = ["file:/secrets/ORDERS_SIGNING_SECRET"]
[[routes]]
to = ["orders"]
' check --offline --role worker --config env:HOOKGATE_CONFIG >"$work/said" 2>&1 &&
    grep -q '^1 problem in ' "$work/said" && grep -q 'warning: parking: the parking store is on this machine' "$work/said" ||
    wrong "check must accept a worker's configuration without sources, and warn only of its parking file" "$work/said"
ok "a worker's configuration without sources: check warns only of the parking file"
printf '%d passed, 0 failed\n' "$passed"
