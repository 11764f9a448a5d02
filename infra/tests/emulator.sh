# Starts the AWS emulator at $endpoint, and creates the directory $work. Both are removed when the script exits, and the
# processes in $pids are stopped. Sourced after lib.sh.

ministack="$target/venv/bin/ministack"
[ -x "$ministack" ] || fail "$ministack is missing
hint: make backends"

work=$(mktemp -d "$target/infra-e2e.XXXXXX")
passed=0
pids=()
finish() {
    stop_provider
    for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null || true; done
    wait 2>/dev/null || true
    rm -rf "$work"
}
trap finish EXIT

ok() { passed=$((passed + 1)); say "ok: $*"; }
# wrong WHAT FILE: reports a failed check, prints the file and exits.
wrong() { say "failed: $1" >&2; cat "$2" >&2; printf '%d passed, 1 failed\n' "$passed"; exit 1; }
# until_true WHAT COMMAND...: polls until the command succeeds. The deadline is only reached if something is broken.
until_true() {
    local what=$1 deadline=$((SECONDS + 60))
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || wrong "timed out after 60 s waiting until: $what" "$work/log"
        sleep 0.05
    done
}

emulator_port=$(scripts/free_ports.py 1)
endpoint="http://127.0.0.1:$emulator_port"

# The emulator uses a twelve-digit access key as the account ID.
export AWS_ACCESS_KEY_ID=123456789012 AWS_SECRET_ACCESS_KEY=none AWS_EC2_METADATA_DISABLED=true
unset AWS_PROFILE AWS_SESSION_TOKEN AWS_CA_BUNDLE
# AUTH=true makes the emulator check signatures and IAM policies. By default, it also connects to a Docker daemon, and
# opens fixed ports for SFTP and MQTT.
AUTH=true GATEWAY_PORT=$emulator_port BIND_HOST=127.0.0.1 MINISTACK_HOST=127.0.0.1 LOG_LEVEL=WARNING \
    DOCKER_HOST=unix:///dev/null SFTP_ENABLED=0 IOT_MTLS_ENABLED=0 \
    "$target/venv/bin/python" infra/tests/emulator.py >"$work/log" 2>&1 &
pids+=($!)
until_true "the emulator responds" python3 -c "import urllib.request; urllib.request.urlopen('$endpoint/_ministack/health')"
