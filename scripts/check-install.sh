#!/usr/bin/env bash
# Installs Hookgate as a user would, with `cargo install --git`, from a repository created from this checkout's files.
# Then deletes that repository and, starting in an empty directory, delivers an event to an application: first with one
# process, and then with a gateway and a separate worker.
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d "${TMPDIR:-/tmp}/hookgate-installed-XXXXXX")
name=$(basename "$work")
repository=$work/$name
started=()
forget_sources() { rm -rf "$repository" "${CARGO_HOME:-$HOME/.cargo}"/git/{db,checkouts}/"$name"-*; }
finish() {
    [ ${#started[@]} = 0 ] || kill -KILL "${started[@]}" 2>/dev/null || true
    forget_sources
    rm -rf "$work"
}
trap finish EXIT
fail() { printf 'install-check: %s\n' "$1" >&2; tail -n 20 ./*.log >&2; exit 1; }
# await WORDS FILE
await() {
    local deadline=$((SECONDS + 60))
    until grep -qs "$1" "$2"; do
        [ $SECONDS -lt $deadline ] || fail "timed out waiting for \"$1\" in $2"
        sleep 0.05
    done
}

git init --quiet --initial-branch main "$repository"
git ls-files -z --cached --others --exclude-standard | tar --create --null --ignore-failed-read --files-from - |
    tar --extract --directory "$repository"
git -C "$repository" add --all --force
git -C "$repository" -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --quiet --message all

# Reuse the dependencies that are already built with the same features. Build the others without optimization, because
# this check compiles only one plugin, once. The program goes to a separate directory, so that it does not overwrite the
# binary that the tests use.
unoptimised=()
for crate in aws-smithy-json aws-smithy-types cranelift-codegen cranelift-frontend hyper libmimalloc-sys redb regalloc2 ring tokio \
    wasmtime wasmtime-environ wasmtime-internal-cranelift zstd-sys; do
    unoptimised+=(--config "profile.dev.package.$crate.opt-level=0")
done
export CARGO_BUILD_BUILD_DIR=$target CARGO_INCREMENTAL=0
# Cargo assumes that files in its git checkouts never change, and would reuse the output of an earlier run. A new
# wrapper path forces it to rebuild the workspace's crates, and deleting the plugins forces it to rebuild those.
ln -s "$(command -v env)" "$work/env"
export RUSTC_WORKSPACE_WRAPPER=$work/env
rm -rf "$target/debug/build/plugins/wasm32-unknown-unknown"
# Build at low priority so that concurrent tests are not slowed. The installed program runs at normal priority, because
# it has deadlines.
install=(nice -n 19 cargo install --locked --debug "${unoptimised[@]}" --target-dir "$target/installed" --root "$work/prefix"
    --git "file://$repository")

# Simulate a toolchain without the WebAssembly target: its rustc finds no library for it, and its cargo builds nothing.
mkdir -p "$work/toolchain/bin"
printf '#!/bin/sh\necho /nowhere\n' >"$work/toolchain/bin/rustc"
printf '#!/bin/sh\n[ "$1" != build ] && unset RUSTC && exec "%s" "$@"\n' "$(command -v cargo)" >"$work/toolchain/bin/cargo"
chmod +x "$work"/toolchain/bin/*
if HOOKGATE_PLUGIN_TOOLCHAIN=$work/toolchain "${install[@]}" hookgate 2>"$work/lacking.log" ||
    ! grep -q '^error: .*: run `rustup target add wasm32-unknown-unknown`$' "$work/lacking.log"; then
    cd "$work" && fail "a build without the WebAssembly target did not fail with instructions for adding the target"
fi
grep '^error: .*rustup' "$work/lacking.log"
scripts/timed.sh "the installed program" "5 minutes" "${install[@]}" hookgate
forget_sources

read -r ingress admin queue of_worker app < <(scripts/free_ports.py 5)
mkdir "$work/empty"
cd "$work/empty"
export PATH=$work/prefix/bin:$PATH

python3 -u - "$app" >app.log 2>&1 <<'PYTHON' &
import http.server, sys


class App(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(204)
        self.end_headers()
        print("got", self.headers["ce-source"], self.headers["webhook-signature"])


server = http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), App)
print("ready")
server.serve_forever()
PYTHON
started+=($!)
await '^ready' app.log

# serve OPTION...: starts `hookgate serve` with the configuration in the current directory, and sends it a webhook.
serve() {
    sed -i "/listen = /{s/:8080\b/:$ingress/; s/:8081\b/:$admin/; s/:8082\b/:0/}" hookgate.toml
    hookgate serve "$@" >gateway.log 2>&1 &
    started+=($!)
    await '^ready' gateway.log
    hookgate send | tee send.log
    grep -q '^202' send.log || fail "the gateway did not accept the webhook"
}
# stop NAME: stops the process that was started last.
stop() {
    kill "${started[-1]}" && wait "${started[-1]}" || fail "$1 did not shut down cleanly"
    unset 'started[-1]'
}

hookgate init --tenant single --to "http://127.0.0.1:$app/hooks"
serve
await '^got /single/github v1,' app.log
stop hookgate

mkdir separate
cd separate
hookgate init --to "http://127.0.0.1:$app/hooks"
# The limits of the API's tenants would need a parking store that both processes can read.
sed -i '/^\[api\]$/,/^$/d' hookgate.toml
python3 -c 'import secrets; print(secrets.token_hex())' >worker.key
cat >>hookgate.toml <<TOML

[queue.listen]
address = "127.0.0.1:$queue"
access_keys.worker = "file:worker.key"

[worker]
admin_listen = "127.0.0.1:$of_worker"
TOML
serve --role gateway
hookgate check --role worker 2>&1 | tee check.log
[ "$(tail -n 1 check.log)" = "no problems in hookgate.toml" ] || fail "the worker's configuration has problems"
hookgate serve --role worker >worker.log 2>&1 &
started+=($!)
await '^got /acme/github v1,' ../app.log
stop "the worker"
stop "the gateway"

kill "${started[0]}"
started=()
echo "install-check: the events from 'hookgate send' reached the application as signed requests, with one process and with two"
