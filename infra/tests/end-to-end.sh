#!/usr/bin/env bash
# Queue, claims, secrets and worker applied to a stand-in for AWS; gateway and workers run on exactly what was made, with
# the configurations and policies that came of it; the runbook typed; no drift after that; destroyed.
set -euo pipefail
cd "$(dirname "$0")/../.."
. infra/tests/lib.sh

hookgate="$target/debug/hookgate"
[ -x "$hookgate" ] || fail "$hookgate is missing
hint: make plugins"
[ -f "$target/plugins/stripe.wasm" ] || fail "$target/plugins has no plugins
hint: make plugins"

. infra/tests/emulator.sh
at_stand_in() { "$target/venv/bin/python" infra/tests/stand_in.py "$endpoint" "$@"; }
read -r port admin_port redis_port credentials_port < <(scripts/free_ports.py 4)

redis_password=$(python3 -c 'import secrets; print(secrets.token_hex(32))')
redis-server --port "$redis_port" --bind 127.0.0.1 --dir "$work" --appendonly yes --save '' --maxmemory-policy noeviction \
    --requirepass "$redis_password" >"$work/redis.log" 2>&1 &
pids+=($!)

# --- Applied.
export TF_DATA_DIR="$work/terraform"
export TF_VAR_endpoint=$endpoint TF_VAR_redis="redis://127.0.0.1:$redis_port"
export TF_VAR_port=$port TF_VAR_admin_port=$admin_port TF_VAR_plugin_directory="$work/plugins"
# Those that its sources use: every command here compiles what is in the directory.
mkdir "$work/plugins"
cp "$target"/plugins/{github,stripe,hmac}.wasm "$work/plugins"
tf() { terraform -chdir=infra/tests/end-to-end "$@" -no-color; }
# Whichever service the provider asks, it asks the stand-in.
AWS_ENDPOINT_URL=$endpoint use_provider "${providers[0]}"
tf_init infra/tests/end-to-end
tf apply -auto-approve -state="$work/state" >"$work/log" 2>&1 || wrong "apply" "$work/log"
ok "$(grep '^Apply complete' "$work/log")"

# --- A secret's value is put by hand, and is in no state.
secret=$(python3 -c 'import secrets; print(secrets.token_hex(32))')
# By name: the environment variable and the secret's ARN.
tf output -json -state="$work/state" secret_arns | python3 -c 'import json, sys
for name, arn in json.load(sys.stdin).items(): print(name, arn)' >"$work/arns"
while read -r name arn; do
    case $name in STRIPE_*) value="whsec_$secret" ;; *) value=$secret ;; esac
    at_stand_in put "$arn" "$value"
done <"$work/arns"
if grep -q "$secret" "$work/state"; then wrong "a secret stands in the state" "$work/state"; fi
ok "the secrets have values, and the state has none"

# --- What ECS does: each secret into the environment, the configuration too.
while read -r name arn; do
    value=$(at_stand_in get "$arn")
    export "$name=$value"
done <"$work/arns"
HOOKGATE_CONFIG=$(tf output -raw -state="$work/state" configuration)
export HOOKGATE_CONFIG
# And the role's credentials, from an address that the task is told.
export AWS_CONTAINER_AUTHORIZATION_TOKEN=token-of-the-task
policy=$(tf output -raw -state="$work/state" task_policy)
# Not by way of a function: its own process is what is ended.
"$target/venv/bin/python" "$root/infra/tests/stand_in.py" "$endpoint" credentials "$credentials_port" "$policy" >/dev/null 2>&1 &
pids+=($!)
until_true "credentials are handed out" python3 -c "import socket; socket.create_connection(('127.0.0.1', $credentials_port))"
as_task=(env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:$credentials_port/")
config=(--config env:HOOKGATE_CONFIG)
cd "$work"

"${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 || wrong "check refuses what Terraform made" check
# Notes tell how something works; anything else is a problem.
is_clean() { [ "$(grep -v '^env:HOOKGATE_CONFIG:[0-9]*: note: ' check)" = "no problems in env:HOOKGATE_CONFIG" ]; }
is_clean || wrong "check is not clean" check
ok "check, with credentials as Fargate gives them: $(tail -n1 check)"
AWS_CONTAINER_AUTHORIZATION_TOKEN=wrong "${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 &&
    wrong "check needs no credentials" check

with_redis=$(cd "$root" && tf output -raw -state="$work/state" toml_redis)
HOOKGATE_CONFIG=$with_redis REDIS_PASSWORD=$redis_password "$hookgate" check "${config[@]}" >check 2>&1 ||
    wrong "check refuses the configuration with Redis" check
is_clean || wrong "check with Redis is not clean" check
HOOKGATE_CONFIG=$with_redis REDIS_PASSWORD=wrong "$hookgate" check "${config[@]}" >check 2>&1 &&
    wrong "check never asked Redis" check
ok "with claims in Redis too"

if "$hookgate" health "${config[@]}" >health 2>&1; then wrong "there is health without a gateway" health; fi
"${as_task[@]}" "$hookgate" serve "${config[@]}" >served 2>log &
gateway=$!
pids+=("$gateway")
until_true "the gateway is ready" "$hookgate" health "${config[@]}"
ok "the gateway is ready by its health check"

"$hookgate" send acme/github "${config[@]}" --id one --count 3 >sent 2>&1 || wrong "deliveries are refused" sent
[ "$(grep -c '^202' sent) $(grep -c '^200' sent)" = "1 2" ] || wrong "one copy is accepted, two are duplicates" sent
for number in 1 2 3 4 5; do
    "$hookgate" send acme/stripe "${config[@]}" --id "event-$number" >sent 2>&1 || wrong "a delivery is refused" sent
    grep -q '^202' sent || wrong "it is accepted" sent
done
GITHUB_WEBHOOK_SECRET=another-secret-of-some-length "$hookgate" send acme/github "${config[@]}" --id forged >sent 2>&1 &&
    wrong "a forgery is taken" sent
grep -q '^401' sent || wrong "a forgery is answered 401" sent
ok "deliveries: 6 accepted, 2 duplicates, 1 forgery refused"
"$hookgate" rejects list --admin "127.0.0.1:$admin_port" >rejects 2>&1 || wrong "rejects fails in the task's environment" rejects
grep -q acme/github rejects || wrong "rejects does not show the forgery" rejects
ok "what the manual runs by execute-command shows the forgery"

at_stand_in() { "$target/venv/bin/python" "$root/infra/tests/stand_in.py" "$endpoint" "$@"; }
(cd "$root" && terraform -chdir=infra/tests/end-to-end output -raw -state="$work/state" queue_url) >url
at_stand_in messages "$(cat url)" >messages
# Where a provider's retries carry the same bytes, an event's id ends in `~` and the body's digest.
[ "$(awk '{ sub("~.*", "", $2); print $2 }' messages | sort | tr '\n' ' ')" = "event-1 event-2 event-3 event-4 event-5 one " ] ||
    wrong "each event is in the queue exactly once" messages
[ "$(awk '$2 ~ /^event-/ { print $1 }' messages | sort -u | wc -l)" = 1 ] || wrong "a source in order is one group" messages
"$hookgate" claims show "acme/github/$(awk '$2 ~ /^one/ { print $2 }' messages)" "${config[@]}" >claim 2>&1 ||
    wrong "the claim is not there" claim
grep -q 'accepted: its message' claim || wrong "the claim is accepted" claim
ok "6 messages in the queue, each event once; 5 of one source in one group"

# --- The workers, through each trouble of their runbook.
mkdir runbook
while read -r shown; do ok "$shown"; done < <(
    cd runbook && "$target/venv/bin/python" -B "$root/infra/tests/runbook.py" "$endpoint" "$target" "$work/state" 2>said &&
        rm said
)
[ ! -e runbook/said ] || wrong "the runbook" runbook/said

# --- The metrics that alarms, dashboard and autoscaling are made of are those that it tells.
python3 -c "import urllib.request; print(urllib.request.urlopen('http://127.0.0.1:$admin_port/metrics').read().decode())" >metrics
python3 "$root/infra/tests/names.py" metrics >names 2>&1 || wrong "infra names metrics that the gateway does not tell" names
ok "$(tail -1 names)"

# --- It ends when it is told to, with the drain delay that the module sets.
kill -TERM "$gateway"
until_true "the gateway drains" grep -q draining log
if "$hookgate" health "${config[@]}" >health 2>&1; then wrong "a gateway that drains is healthy" health; fi
wait "$gateway" || wrong "the gateway ends badly" log
ok "SIGTERM: it drains, is unhealthy meanwhile, and ends with 0"

# --- From S3 and by reference: one process takes a new tenant and a rotated secret.
export AWS_ENDPOINT_URL=$endpoint AWS_REGION=eu-central-1
output() { (cd "$root" && tf output -raw -state="$work/state" "$1"); }
since() { echo "$(((${EPOCHREALTIME/[.,]/} - ${1/[.,]/}) / 1000)) ms"; }
from_s3=(--config "$(output configuration_url)")
of_task="$(output sections_digest) $policy"
"${as_task[@]}" "$hookgate" serve "${from_s3[@]}" >served 2>log &
gateway=$!
pids+=("$gateway")
until_true "the gateway is ready on the object" "$hookgate" health --admin "127.0.0.1:$admin_port"

at_stand_in parameter /hookgate/sources/globex "$secret"
export TF_VAR_more_tenants='["globex"]'
(cd "$root" && tf apply -auto-approve -state="$work/state" -target=module.fetched) >applied 2>&1 || wrong "apply" applied
begun=$EPOCHREALTIME
until_true "the tenant is taken" grep -q 'were taken' log
took=$(since "$begun")
"$hookgate" send globex/github "${from_s3[@]}" >sent 2>&1 || wrong "the new tenant is refused" sent
[ "$(output sections_digest) $(output task_policy)" = "$of_task" ] || wrong "a tenant changes the task or its role" applied
ok "a tenant is served $took after the apply, without a new task"

at_stand_in put hookgate/GITHUB_WEBHOOK_SECRET "rotated-$secret"
begun=$EPOCHREALTIME
until_true "the secret is taken" grep -q '/acme/github takes a new secret' log
took=$(since "$begun")
"$hookgate" send acme/github "${from_s3[@]}" >sent 2>&1 || wrong "the new secret is refused" sent
"$hookgate" send acme/github "${config[@]}" >sent 2>&1 || true
grep -q '^401' sent || wrong "the old secret is still taken" sent
ok "a rotated secret is in force after $took, read every 2 s"
kill -TERM "$gateway"
wait "$gateway" || wrong "the gateway ends badly" log

at_stand_in parameter /elsewhere "$secret"
sed 's|GITHUB_WEBHOOK_SECRET"|SHOP_SIGNING_SECRET", "ssm:/elsewhere"|' config-cache/*.toml >outside.toml
"${as_task[@]}" "$hookgate" check --config outside.toml >check 2>&1 || true
[ "$(grep -c 'error: tenants.acme.*AccessDenied' check) $(grep -c 'error: ' check)" = "2 2" ] ||
    wrong "exactly the two secrets outside the paths are denied" check
ok "the role reads no secret outside its paths"

# --- No drift, also from a state that has the parking table at its former address.
cd "$root"
terraform -chdir=infra/tests/end-to-end state mv -state="$work/state" \
    module.worker.module.parking.aws_dynamodb_table.this module.worker.aws_dynamodb_table.parking >"$work/log" 2>&1 ||
    wrong "the parking table is not in the state" "$work/log"
tf plan -state="$work/state" >"$work/log" 2>&1 || wrong "plan" "$work/log"
grep -q 'aws_dynamodb_table.parking has moved to' "$work/log" || wrong "the parking table is not moved" "$work/log"
# Of all lines that show a change, only those may stand that the stand-in causes by forgetting these attributes.
forgotten='actions_enabled|alarm_description|treat_missing_data|availability_zone_rebalancing'
if grep -E '^ *[-+~][-+/]* ' "$work/log" |
    grep -Ev "^  ~ (update in-place|resource \"aws_(cloudwatch_metric_alarm|ecs_service)\")|^      [+~] ($forgotten) " >"$work/drift"; then
    wrong "plan finds a drift" "$work/drift"
fi
ok "plan: no drift but of what the stand-in forgets; the parking table of an older state is kept"

# --- The rule on claims, with its numbers, against what is live: nothing is changed by it.
if TF_VAR_claim_ttl_seconds=1641600 tf plan -state="$work/state" >"$work/log" 2>&1; then
    wrong "a claim TTL of the retentions and a day is taken" "$work/log"
fi
said=$(tr -s '\n│ ' ' ' <"$work/log")
for words in "A claim TTL of 1641600 s is too short" "345600 s" "1209600 s more" "needs more than 1641600 s" "1728000 s"; do
    [[ $said == *"$words"* ]] || wrong "the refusal does not say: $words" "$work/log"
done
ok "a claim TTL that is too short is refused with the numbers"
# And so does the gateway, of the same text with the lower number.
code=0
HOOKGATE_CONFIG=${HOOKGATE_CONFIG/1728000s/1641600s} "$hookgate" check "${config[@]}" >"$work/check" 2>&1 || code=$?
[ "$code" = 78 ] || wrong "the gateway takes what Terraform refuses" "$work/check"
ok "the gateway refuses the same"

# --- Destroyed.
tf destroy -auto-approve -state="$work/state" >"$work/log" 2>&1 || wrong "destroy" "$work/log"
ok "$(grep '^Destroy complete' "$work/log")"

printf '%d passed, 0 failed\n' "$passed"
